package gen_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
)

func fixture(t testing.TB, name string) string {
	t.Helper()

	raw, err := os.ReadFile(filepath.Join("testdata", "mistakes", name+".yaml"))
	require.NoError(t, err)

	return string(raw)
}

// fromText reads a cluster file and generates its configurations.
func fromText(t testing.TB, text string) (*gen.Files, config.Problems, error) {
	t.Helper()

	file, err := gen.ParseClusterFile([]byte(text))
	if err != nil {
		return nil, nil, err
	}

	secrets, err := gen.NewSecrets("home", now())
	require.NoError(t, err)

	files, err := gen.Generate(file, secrets, now())

	return files, file.Warnings(), err
}

func requireOneProblem(t *testing.T, text, want string) {
	t.Helper()

	_, _, err := fromText(t, text)
	require.ErrorContains(t, err, "refused: "+want)
}

func TestCommonSpellingsGiveCleanResult(t *testing.T) {
	clean, warnings, err := fromText(t, fixture(t, "clean"))
	require.NoError(t, err)
	require.Empty(t, warnings)

	// Most fixtures have no network settings.
	for name, differences := range map[string]func(*config.Config){
		"floating-scalar": func(c *config.Config) { c.Node.Network = config.Network{} },
		"trailing-dashes": func(c *config.Config) { c.Node.Network = config.Network{} },
		"windows-1252":    func(c *config.Config) { c.Node.Network = config.Network{} },
		"role-case":       func(c *config.Config) { c.Node.Network = config.Network{} },
		"trash-7d":        func(c *config.Config) { c.Node.Network, c.Cluster.Storage.TrashTime = config.Network{}, 7*86400 },

		"interface-smart-quotes": func(c *config.Config) { c.Node.Network.Interface = "end0" },
	} {
		t.Run(name, func(t *testing.T) {
			files, warnings, err := fromText(t, fixture(t, name))
			require.NoError(t, err)
			require.Empty(t, warnings)

			want, got := *clean.Nodes[0], files.Nodes[0]
			differences(&want)

			got.PKI, got.Cluster.ID = want.PKI, want.Cluster.ID
			for i, secret := range got.Secrets() {
				*secret.Value = *want.Secrets()[i].Value
			}

			require.Equal(t, &want, got)
		})
	}
}

func TestMistakesAreRefused(t *testing.T) {
	for name, want := range map[string]string{
		"tabs":                  "line 4: the line is indented with a tab",
		"copies-fraction":       `line 11: storage.copies: "1.9" is not a whole number`,
		"backup-in-tmp":         "line 10: metadata.backup.directory: /tmp is in memory",
		"chunks-device-as-path": "line 5: nodes[0].chunks[0].path: /dev/disk/by-id/usb-A-part2 names a device",
		"floating-as-static":    "line 7: nodes[0].network.addresses[1]: 192.168.1.10 is the floating address",
		"interface-cr":          "line 7: nodes[0].network.interface: contains a control character (U+000D)",
		"name-escape":           "line 4: nodes[0].name: contains a control character (U+001B)",
	} {
		t.Run(name, func(t *testing.T) { requireOneProblem(t, fixture(t, name), want) })
	}

	requireOneProblem(t, strings.Repeat("name: a\n", 2000), `line 2: the key "name" is already set on line 1`)
	requireOneProblem(t, strings.Repeat("a: 1\n", 2000), `line 2: the key "a" is already set on line 1`)
}

func TestOneMistakeGivesOneError(t *testing.T) {
	for _, tc := range []struct{ old, replacement, want string }{
		{"[metadata,", "[metdata,", `line 6: nodes[0].roles[0]: "metdata" is unknown: did you mean "metadata"?`},
		{"[metadata, ", "[", "line 8: nodes[0].replica.device: n1 does not have the role metadata"},
		{"    roles: [metadata, chunkserver, metalogger, client]\n", "", "line 4: nodes[0].roles: n1 has no roles"},
		{"name: n1", "name: N1", `line 4: nodes[0].name: "N1" is not a valid name`},
		{"name: n1", `name: "n\n1"`, `line 4: nodes[0].name: "n\n1" is not a valid name`},
		{"name: n1", "name: Küche", `line 4: nodes[0].name: "Küche" is not a valid name`},
		{"name: n3", "name: n1", `line 16: nodes[2].name: "n1" is already the name of nodes[0]`},
		{"  - name: n2", "    name: n2", `line 10: nodes[0]: the key "name" is already set on line 4`},
		{"address: 192.168.1.11", "address: 192.168.2.11", "line 7: nodes[0].network.addresses: does not include"},
		{"address: 192.168.1.11", "address: fd00::11", "line 5: nodes[0].address: fd00::11 is an IPv6 address, but MooseFS supports only IPv4"},
		{"    address: 192.168.1.11\n", "", "line 4: nodes[0].address: is missing"},
		{"name: home", "name:", "line 1: name: is missing"},
		{"gateway: 192.168.1.1", "gateway: 192.168.0.1", "line 7: nodes[0].network.gateway: 192.168.0.1 is outside"},
		{"192.168.1.10/24", "192.168.1.1/24", "line 2: floating[0]: 192.168.1.1 is the gateway"},
	} {
		t.Run(tc.want, func(t *testing.T) {
			requireOneProblem(t, strings.Replace(fixture(t, "clean"), tc.old, tc.replacement, 1), tc.want)
		})
	}
}

func TestWidePrefixWarns(t *testing.T) {
	_, warnings, err := fromText(t, fixture(t, "floating-prefix-2"))
	require.NoError(t, err)
	require.Len(t, warnings, 1)
	require.Equal(t, "line 2: floating[0]: 192.168.1.10/2 lets every host from 192.0.0.0 to 255.255.255.255 mount the file system, if it has the password: "+
		"correct the prefix length, or list the networks that may mount in the key networks", warnings[0].String())

	_, warnings, err = fromText(t, fixture(t, "clean")+"networks: 0.0.0.0/0\n")
	require.NoError(t, err)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0].String(), "networks[0]: 0.0.0.0/0 lets every host from 0.0.0.0 to 255.255.255.255 mount")
}

func manyNodes(t testing.TB, count int) string {
	t.Helper()

	var text strings.Builder

	text.WriteString(strings.ReplaceAll(fixture(t, "clean"), "/24", "/16"))

	for i := 4; i <= count; i++ {
		fmt.Fprintf(&text, "  - {name: c%062d, address: 192.168.%d.%d, roles: [chunkserver, metalogger, client], chunks: [{path: /var/lib/antler/chunks}]}\n",
			i, 2+i/200, 1+i%200)
	}

	return text.String()
}

func TestNodeLimit(t *testing.T) {
	files, _, err := fromText(t, manyNodes(t, config.MaxNodes))
	require.NoError(t, err)

	// The largest cluster's node files are within the limits too.
	raw, err := yaml.Marshal(files.Nodes[0])
	require.NoError(t, err)
	require.NoError(t, files.Nodes[0].ValidateForImage(raw, nil, now()))

	requireOneProblem(t, manyNodes(t, config.MaxNodes+1), "line 3: nodes: has 501 entries: the limit is 500")
}

// BenchmarkGenerate reports the cost per node file. Each file lists all nodes, so it must at most double when the
// number of nodes does.
func BenchmarkGenerate(b *testing.B) {
	for _, count := range []int{125, 250, 500} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			text := manyNodes(b, count)

			b.ReportAllocs()

			for b.Loop() {
				files, _, err := fromText(b, text)
				require.NoError(b, err)

				_, err = files.Write(b.TempDir())
				require.NoError(b, err)
			}

			b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N*count), "ms/file")
		})
	}
}
