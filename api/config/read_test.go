package config_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"antler/api/config"
)

// sample has a key of every kind.
type sample struct {
	Name    string              `yaml:"name"`
	Count   int                 `yaml:"count"`
	Seconds int                 `yaml:"seconds" form:"seconds"`
	Every   time.Duration       `yaml:"every"`
	Enabled bool                `yaml:"enabled"`
	Roles   []config.Role       `yaml:"roles"`
	Network config.Network      `yaml:"network"`
	Chunks  []config.ChunkStore `yaml:"chunks"`
	Extra   map[string]any      `yaml:"extra"`
}

func inUTF16(text string, order binary.AppendByteOrder) string {
	var raw []byte

	for _, unit := range utf16.Encode([]rune(text)) {
		raw = order.AppendUint16(raw, unit)
	}

	return string(raw)
}

func TestReadAcceptsOrdinarySpellings(t *testing.T) {
	const name = "name: home\n"

	for _, tc := range []struct {
		want  sample
		texts []string
	}{
		{sample{Name: "home"}, []string{
			"\ufeff" + name, "name: home\r\n", "name: home\rcount:\r", name + "\x1a", "# K\xfcche\n" + name, "name: \x93home\x94", "“name”: ‘home’",
			inUTF16("\ufeff"+name, binary.LittleEndian), inUTF16("\ufeff"+name, binary.BigEndian), inUTF16(name, binary.LittleEndian),
			"---\n" + name + "---\n", "---\n---\n" + name + "...\n", name + "---\n# end\n", "name:\thome # a\u00a0b", `{"name": "home"}`,
			"```yaml\n" + name + "```\n",
		}},
		{sample{Count: 16}, []string{"count: 16", `count: "16"`, "count: +16", "count: 16.0", "count: 1_6", "count: 0x10", "count: 1.6e1"}},
		{sample{Count: 2}, []string{"count: 02"}},
		{sample{Seconds: 604800}, []string{"seconds: 604800", "seconds: 7d", "seconds: 7 Days", "seconds: 1w", "seconds: 168h", "seconds: 6d 24h"}},
		{sample{Every: 36 * time.Hour}, []string{"every: 36h", "every: 1.5d", "every: 1d12h", "every: 36H", "every: 2160 min"}},
		{sample{Every: 24 * time.Hour}, []string{"every: daily"}},
		{sample{Enabled: true}, []string{"enabled: true", "enabled: Yes", "enabled: ON", `enabled: "true"`, "enabled: 1"}},
		{sample{}, []string{"enabled: no", "enabled: 0", "count:", "count: ~", `network: {gateway: ""}`}},
		{sample{Roles: []config.Role{config.RoleChunkserver, config.RoleClient}}, []string{
			"roles: [Chunkserver, CLIENT]", "roles: chunkserver, client", "roles: chunk-server client", "roles: [chunkserver; client]", "roles:\n- chunkserver\n-\n- client",
		}},
		{sample{Network: config.Network{MAC: "52:54:00:0a:34:56"}}, []string{
			"network: {mac: 52:54:00:0A:34:56}", "network: {mac: 52-54-00-0A-34-56}", "network: {mac: 5254.000a.3456}", "network: {mac: 5254000A3456}", "network: {mac: 52:54:0:a:34:56}",
		}},
		{sample{Network: config.Network{Addresses: prefixes("10.0.0.1/24")}}, []string{
			"network: {addresses: 10.0.0.1/24}", "network: {addresses: 10.0.0.1 / 24}", "network: {addresses: [10.0.0.1/255.255.255.0]}", "network: {addresses: 10.0.0.1 255.255.255.0}",
		}},
		{sample{Network: config.Network{DNS: []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")}, NTP: []string{"a", "b"}}}, []string{
			"network:\n  dns: 10.0.0.1, fd00::1\n  ntp: a b",
		}},
		{sample{Chunks: []config.ChunkStore{{Path: "/srv/a"}}}, []string{"chunks: {path: /srv/a}", "chunks: [{path: /srv//a/}]"}},
		{sample{Chunks: []config.ChunkStore{{Path: "/a"}, {Path: "/a"}, {Path: "/b"}}}, []string{"chunks: [&a {path: /a}, {<<: *a}, {path: /b, <<: [*a]}]"}},
		{sample{Extra: map[string]any{"a": []any{1, "x, y", map[string]any{"b": true}}}}, []string{`extra: {a: [1, "x, y", {b: true}]}`}},
	} {
		for _, text := range tc.texts {
			var got sample

			require.NoError(t, config.Decode([]byte(text), &got), "%q", text)
			require.Equal(t, tc.want, got, "%q", text)
		}
	}
}

func TestReadExplainsEachMistakeOnce(t *testing.T) {
	for text, want := range map[string]string{
		"count: 1.9":                    `line 1: count: "1.9" is not a whole number: write digits only`,
		"count: two":                    `line 1: count: "two" is not a whole number`,
		"count: .inf":                   `line 1: count: ".inf" is not a whole number`,
		"count: 010":                    `line 1: count: "010" has a leading zero`,
		"count: 1,000":                  `line 1: count: "1,000" has a separator`,
		"count: 1.000":                  `line 1: count: "1.000" has a separator`,
		"{count: 1,000}":                `line 1: unknown key "000": a comma ends a value inside { }`,
		"count: 18446744073709551617":   `line 1: count: "18446744073709551617" is out of range`,
		"count: [1]":                    `line 1: count: must be a single value: write, for example, 2`,
		"seconds: 1500ms":               `line 1: seconds: "1500ms" is not a whole number of seconds`,
		"seconds: 999999999w":           `line 1: seconds: "999999999w" is out of range`,
		"every: 60":                     `line 1: every: "60" has no unit: write, for example, 60s, 60m or 60h`,
		"every: 1M":                     `line 1: every: "1M" could mean minutes or months`,
		"every: 1,5h":                   `line 1: every: "1,5h" is not a duration: write a number with the unit`,
		"enabled: maybe":                `line 1: enabled: "maybe" is neither true nor false`,
		"roles: [client, witnes]":       `line 1: roles[1]: "witnes" is unknown: did you mean "witness"?`,
		"roles: [x]":                    `line 1: roles[0]: "x" is unknown: use one of metadata, witness`,
		"\nnaem: x":                     `line 2: unknown key "naem": did you mean "name"?`,
		"Role: x":                       `line 1: unknown key "Role": did you mean "roles"?`,
		"dhcp: true":                    `line 1: unknown key "dhcp": it belongs in the section network`,
		"network:\n  count: 1":          `line 2: network: unknown key "count": it belongs to the enclosing section`,
		"network: {dhcp:true}":          `line 1: network: unknown key "dhcp:true": write ` + "`key: value`",
		"sshKeys: [x]":                  `line 1: unknown key "sshKeys": nodes have no SSH server by design`,
		"network: {vlan: 10}":           `line 1: network: unknown key "vlan": the image creates no VLANs`,
		"network: {ssid: x}":            `line 1: network: unknown key "ssid": the image has no Wi-Fi`,
		"network: [{dhcp: true}]":       `line 1: network: is a list, but only one port can be configured`,
		"network: dhcp":                 `line 1: network: must be a section of keys: write, for example, {dhcp: true}`,
		"network: {mac: 52:54:00}":      `line 1: network.mac: "52:54:00" is not a MAC address`,
		"network: {dns: 10.0.0.300}":    `line 1: network.dns[0]: "10.0.0.300" is not an IP address`,
		"network: {dns: 10.0.0.010}":    `line 1: network.dns[0]: "10.0.0.010" has a number with a leading zero`,
		"network: {dns: 10.0.0.1/24}":   `line 1: network.dns[0]: "10.0.0.1/24" must not have a prefix length: write 10.0.0.1`,
		`network: {gateway: "::1%\nx"}`: `line 1: network.gateway: "::1%\nx" is not an IP address`,
		"network: {addresses: 1.0.0.1}": `line 1: network.addresses[0]: "1.0.0.1" has no prefix length: add that of its network, for example 1.0.0.1/24`,
		"chunks: [/dev/sda]":            `line 1: chunks[0]: must be a section of keys: write, for example, {device: /dev/disk/by-id/...}`,
		"chunks: {a: 1, b: 2}":          `line 1: chunks: must be a list`,
		"chunks: {device: /dev/a–b}":    `line 1: chunks[0].device: contains the typographic character – (U+2013): type a plain -`,
		"chunks: {path: /K\xfcche}":     `line 1: chunks[0].path: contains a character outside ASCII, and the file is not in UTF-8`,
		"name: !secret x":               `line 1: name: starts with !`,
		`name: "\e[31m"`:                `line 1: name: contains a control character (U+001B)`,
		`"\e[31m": 1`:                   `line 1: unknown key "\x1b[31m"`,
		"name: ho\u200bme":              `line 1: column 9 contains an invisible character (U+200B)`,
		"network:\n\u00a0 dhcp: true":   `line 2: column 1 contains an invisible no-break space (U+00A0)`,
		"name: x\n\x00":                 `line 2: column 1 contains a NUL byte`,
		"name: x\nnetwork:\n\tdhcp: 1":  `line 3: the line is indented with a tab`,
		"name: x\nroles: [a\ncount: 1":  `line 2: a list in [ ] is not closed`,
		"name: x\ncount: 'a\n\n":        `line 2: a quotation mark is not closed`,
		"name: x\ncount 1\nevery: 1h":   "line 2: the line is not of the form `key: value`",
		"name: x\n\ncount: *a\n":        `line 3: a value starts with *`,
		"name: x\n---\nname: y":         `line 2: the file has more than one YAML document`,
		"name:x":                        `line 1: the file does not consist of keys`,
		"pki: {}\nversion: 1":           `line 1: unknown key "pki": this file looks like a node's configuration`,
		`{\rtf1\ansi name: x}`:          `the file is a Rich Text (RTF) document: save it as plain text`,
		"PK\x03\x04\x14\x00":            `the file is a word processor document (DOCX`,
		"extra: &a {b: *a}":             `the file has too many values, or nests them too deeply`,

		"name: x\nnetwork:\n    dhcp: true\n    mac: ''\n  ntp: a\ncount: 1": `line 5: the line is indented wrongly`,
		strings.Repeat("name: x\n", 100_000):                                 `line 2: the key "name" is already set on line 1`,
		"roles: [" + strings.Repeat("client,", 1001) + "]":                   `line 1: roles: has 1001 entries: the limit is 1000`,
	} {
		got := problems(t, config.Decode([]byte(text), &sample{}))
		if len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%.80q:\n got %q\nwant %q", text, got, want)
		}
	}
}

func TestReadWarnsOfOtherNotations(t *testing.T) {
	source, err := config.Read([]byte("count: 0x10\nseconds: 1e3"), &sample{})
	require.NoError(t, err)
	require.Equal(t, []string{
		`line 1: count: "0x10" is read as 16: write it in decimal digits`,
		`line 2: seconds: "1e3" is read as 1000: write it in decimal digits`,
	}, problems(t, source.Warnings))
}

func TestReadRejectsEmptyFile(t *testing.T) {
	for _, text := range []string{"", "\ufeff", "# nothing\n", "---\n"} {
		require.ErrorIs(t, config.Decode([]byte(text), &sample{}), config.ErrEmpty)
	}
}

func TestReadLimitsAliases(t *testing.T) {
	text := "extra:\n  a0: &a0 [x, x]\n"
	for i := 1; i < 12; i++ {
		text += fmt.Sprintf("  a%d: &a%[1]d [%s]\n", i, strings.Repeat(fmt.Sprintf("*a%d,", i-1), 10))
	}

	require.ErrorContains(t, config.Decode([]byte(text), &sample{}), "too many values")
}

func TestErrorListsLimitedProblems(t *testing.T) {
	var text strings.Builder

	for i := range 5000 {
		fmt.Fprintf(&text, "key%d: 1\n", i)
	}

	lines := strings.Split(config.Decode([]byte(text.String()), &sample{}).Error(), "\n")
	require.Equal(t, "refused for more than 20 reasons, of which the first 20 are:", lines[0])
	require.Len(t, lines, 1+config.MaxProblems)
}

func TestLargeFileIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sparse.yaml")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	// More than any test machine could load.
	require.NoError(t, os.Truncate(path, 1<<40))

	_, err := config.LoadFile(path, now())
	require.ErrorIs(t, err, config.ErrTooLarge)

	_, err = config.LoadClient(path)
	require.ErrorIs(t, err, config.ErrTooLarge)

	_, err = config.Load(make([]byte, config.MaxFileSize+1))
	require.ErrorIs(t, err, config.ErrTooLarge)
}

func TestClientEndpoints(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:9440", "fd00::1": "[fd00::1]:9440", "n1.lan": "n1.lan:9440", "n1:77": "n1:77", "unix:/run/a": "unix:/run/a",
	} {
		client, err := config.ParseClient([]byte("endpoints: {node: n1, address: '" + address + "'}"))
		require.NoError(t, err)
		require.Equal(t, want, client.Endpoints[0].Address)
	}

	_, err := config.ParseClient([]byte("endpoints:\n- node: n1\n  address: https://n1:9440"))
	require.EqualError(t, err, `refused: line 3: endpoints[0].address: "https://n1:9440" is not HOST:PORT: write, for example, 192.168.1.11:9440`)
}
