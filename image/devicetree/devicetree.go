// Package devicetree parses the flattened device tree that describes a board to the kernel. See
// https://github.com/devicetree-org/devicetree-specification, chapter 5.
package devicetree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
)

// Tree lists all nodes of a board, each after its parent.
type Tree []*Node

// Node is a device, or a part of one.
type Node struct {
	Name       string
	Parent     *Node // nil for the root node
	Properties map[string][]byte
}

const magic = 0xd00dfeed

// Tokens of the structure block.
const (
	beginNode = 1
	endNode   = 2
	property  = 3
	nop       = 4
	end       = 9
)

// Parse reads a .dtb file.
func Parse(data []byte) (Tree, error) {
	damaged := errors.New("invalid or truncated device tree")
	header := reader{rest: data}
	if header.cell() != magic {
		return nil, damaged
	}
	header.cell() // total size
	structure, names := int(header.cell()), int(header.cell())
	if header.short || structure > len(data) || names > len(data) {
		return nil, damaged
	}

	var tree Tree
	var in *Node
	for r := (reader{rest: data[structure:]}); !r.short; {
		switch token := r.cell(); {
		case token == nop:
		case token == beginNode:
			in = &Node{Name: r.text(), Parent: in, Properties: map[string][]byte{}}
			r.skip(-(len(in.Name) + 1) & 3)
			tree = append(tree, in)
		case token == end && in == nil:
			return tree, nil
		case token == endNode && in != nil:
			in = in.Parent
		case token == property && in != nil:
			size, name := int(r.cell()), reader{rest: data[names:]}
			name.skip(int(r.cell()))
			in.Properties[name.text()] = r.take(size)
			r.short = r.short || name.short
		default:
			return nil, damaged
		}
	}
	return nil, damaged
}

// reader consumes a byte slice. If the data runs out, it sets short and returns zero values.
type reader struct {
	rest  []byte
	short bool
}

func (r *reader) skip(size int) []byte {
	if size > len(r.rest) {
		r.rest, r.short = nil, true
		return nil
	}
	taken := r.rest[:size]
	r.rest = r.rest[size:]
	return taken
}

// take returns size bytes and skips the padding to the next 4-byte boundary.
func (r *reader) take(size int) []byte {
	taken := r.skip(size)
	r.skip(-size & 3)
	return taken
}

func (r *reader) cell() uint32 {
	var cell [4]byte
	copy(cell[:], r.take(len(cell)))
	return binary.BigEndian.Uint32(cell[:])
}

// text reads a NUL-terminated string.
func (r *reader) text() string {
	text, _, _ := bytes.Cut(r.rest, []byte{0})
	r.skip(len(text) + 1)
	return string(text)
}

// Strings returns the value of a string list property.
func (n *Node) Strings(name string) []string {
	text := strings.TrimSuffix(string(n.Properties[name]), "\x00")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\x00")
}

// Disabled reports whether the device is disabled on this board.
func (n *Node) Disabled() bool {
	status := n.Strings("status")
	return len(status) == 1 && status[0] != "okay" && status[0] != "ok"
}

// cells returns the 32-bit cells of a property.
func (n *Node) cells(name string) []uint32 {
	r := reader{rest: n.Properties[name]}
	var cells []uint32
	for len(r.rest) >= 4 {
		cells = append(cells, r.cell())
	}
	return cells
}
