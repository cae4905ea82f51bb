package devicetree

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

// flat encodes a flattened device tree. A string begins a node, nil ends it, and a [2]string is a property's name and
// value.
func flat(parts ...any) []byte {
	var structure, names []byte
	cell := func(n int) { structure = binary.BigEndian.AppendUint32(structure, uint32(n)) }
	text := func(s string) { structure = append(structure, (s + "\x00\x00\x00\x00")[:len(s)/4*4+4]...) }
	for _, part := range parts {
		switch part := part.(type) {
		case string:
			cell(beginNode)
			text(part)
		case [2]string:
			cell(property)
			cell(len(part[1]))
			cell(len(names))
			structure = append(structure, (part[1] + "\x00\x00\x00")[:(len(part[1])+3)/4*4]...)
			names = append(names, part[0]+"\x00"...)
		default:
			cell(endNode)
		}
	}
	cell(nop)
	cell(end)
	header := make([]byte, 16)
	for i, n := range []int{magic, 0, len(header), len(header) + len(structure)} {
		binary.BigEndian.PutUint32(header[4*i:], uint32(n))
	}
	return append(append(header, structure...), names...)
}

var board = flat("",
	"soc", [2]string{"compatible", "simple-bus\x00"},
	"mmc@1", [2]string{"compatible", "new\x00old\x00"}, [2]string{"clocks", "\x00\x00\x00\x01\x00\x00\x00\x02"},
	[2]string{"vmmc-supply", "\x00\x00\x00\x03"}, [2]string{"reg", "\x00\x00\x00\x04"}, nil, nil,
	"clock", [2]string{"phandle", "\x00\x00\x00\x01"}, [2]string{"#clock-cells", "\x00\x00\x00\x01"}, [2]string{"clocks", "\x00\x00\x00\x02"}, nil,
	"screen", [2]string{"phandle", "\x00\x00\x00\x02"}, [2]string{"status", "disabled\x00"}, nil,
	"power", [2]string{"phandle", "\x00\x00\x00\x03"}, [2]string{"gpios", "\x00\x00\x00\x05\x00\x00\x00\x02"}, nil,
	"other", [2]string{"phandle", "\x00\x00\x00\x04"}, nil,
	"pins", [2]string{"phandle", "\x00\x00\x00\x05"}, [2]string{"#gpio-cells", "\x00\x00\x00\x01"}, [2]string{"odd", ""}, nil,
	nil)

func TestParse(t *testing.T) {
	tree, err := Parse(board)
	require.NoError(t, err)
	require.Len(t, tree, 8)
	require.Equal(t, "mmc@1", tree[2].Name)
	require.Same(t, tree[1], tree[2].Parent)
	require.Equal(t, []string{"new", "old"}, tree[2].Strings("compatible"))
	require.Empty(t, tree[2].Strings("status"))
	require.True(t, tree[4].Disabled())
	require.False(t, tree[2].Disabled())
}

func TestDependencies(t *testing.T) {
	tree, err := Parse(board)
	require.NoError(t, err)
	var names []string
	for _, n := range tree.Dependencies(tree[2]) {
		names = append(names, n.Name)
	}
	require.Equal(t, []string{"mmc@1", "clock", "power", "soc", "", "pins"}, names, "specifier cells and disabled devices are not dependencies")
}

func TestParseRejectsCorruptTree(t *testing.T) {
	for size := range len(board) {
		_, err := Parse(board[:size])
		require.Error(t, err, size)
	}
	_, err := Parse(make([]byte, 64))
	require.Error(t, err)
}

func FuzzParse(f *testing.F) {
	f.Add(board)
	f.Fuzz(func(_ *testing.T, data []byte) {
		tree, _ := Parse(data)
		for _, n := range tree {
			tree.Dependencies(n)
		}
	})
}
