package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

const referenceHint = "see docs/reference/configuration.md"

// Field is a struct field that a file can set.
type Field struct {
	reflect.StructField

	// Key is the field's name in the file.
	Key string
	// Form is the field's `form` tag.
	Form string
}

// Fields returns the keys of a section. It returns nil if t is not a struct.
func Fields(t reflect.Type) []Field {
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}

	var fields []Field

	for _, field := range reflect.VisibleFields(t) {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); field.IsExported() && key != "" && key != "-" {
			fields = append(fields, Field{StructField: field, Key: key, Form: field.Tag.Get("form")})
		}
	}

	return fields
}

func findField(fields []Field, key string) (Field, bool) {
	i := slices.IndexFunc(fields, func(field Field) bool { return field.Key == key })
	if i < 0 {
		return Field{}, false
	}

	return fields[i], true
}

func keysOf(t reflect.Type) []string {
	var keys []string

	for _, field := range Fields(t) {
		keys = append(keys, field.Key)
	}

	return keys
}

// hasKnownKey reports whether a mapping can be meant as a value of type t.
func hasKnownKey(node *yaml.Node, t reflect.Type) bool {
	keys := keysOf(t)

	for i := 0; i < len(node.Content); i += 2 {
		if closest(node.Content[i].Value, keys) != "" {
			return true
		}
	}

	return false
}

// otherKindOfFile recognizes by its top-level keys a file that was given in the place of another kind.
func otherKindOfFile(entries []entry, fields []Field) (marker entry, kind string) {
	for _, file := range []struct{ key, kind string }{
		{"caKey", "a cluster's secrets (ca.yaml)"},
		{"pki", "a node's configuration"},
		{"endpoints", "a client configuration"},
		{"floating", "a cluster file, the input of `antlerctl gen config`"},
	} {
		i := slices.IndexFunc(entries, func(e entry) bool { return e.key == file.key })
		if i < 0 {
			continue
		}

		if _, known := findField(fields, file.key); known {
			break
		}

		return entries[i], file.kind
	}

	return entry{}, ""
}

const (
	wifiHint    = "the image has no Wi-Fi drivers: use a wired port"
	virtualHint = "the image creates no VLANs, bonds, bridges or tunnels: use one wired port, with the VLAN untagged on the switch"
)

// absentFeatures explains keys that operators expect from other systems.
var absentFeatures = []struct {
	key  *regexp.Regexp
	hint string
}{
	{regexp.MustCompile(`(?i)^(ssh.*|authorized_?keys)$`), "nodes have no SSH server by design: remove the key and use antlerctl, or set the node's debug.consoleShell for a root shell on the console"},
	{regexp.MustCompile(`(?i)^(wi-?fis?|wlan|wireless|ssid|psk)$`), wifiHint},
	{regexp.MustCompile(`(?i)^(vlans?|vlan_?id|bonds?|bonding|bridges?)$`), virtualHint},
	{regexp.MustCompile(`(?i)^(netmask|subnet|prefix)$`), "write the prefix length after the address, as in 192.168.1.11/24"},
}

// synonyms maps the words of other systems to Antler's keys and values.
var synonyms = map[string]string{
	"vip": "floating", "ip": "address", "hostname": "name", "nameservers": "dns", "goal": "copies", "replicas": "copies",
	"master": "metadata", "arbiter": "witness", "worker": "agent", "disk": "device", "disks": "chunks", "interval": "every",
	"engine": "replication", "directory": "path", "dir": "path",
}

func unknownKeyHint(e entry, section *yaml.Node, t, parent reflect.Type) string {
	for _, feature := range absentFeatures {
		if feature.key.MatchString(e.key) {
			return feature.hint
		}
	}

	switch {
	case isNull(e.value) && strings.ContainsAny(e.key, ":="):
		return "write `key: value`, with a colon and a space"
	case isNull(e.value) && section.Style&yaml.FlowStyle != 0:
		return "a comma ends a value inside { }: put a list in [ ], and write a number without commas"
	}

	for _, field := range Fields(t) {
		if slices.Contains(keysOf(field.Type), e.key) {
			return fmt.Sprintf("it belongs in the section %s: indent it below that key", field.Key)
		}
	}

	if key := closest(e.key, keysOf(t)); key != "" {
		return fmt.Sprintf("did you mean %q?", key)
	}

	if slices.Contains(keysOf(parent), e.key) {
		return "it belongs to the enclosing section: indent it less"
	}

	return "the keys here are " + strings.Join(keysOf(t), ", ")
}

func explainNotSection(node *yaml.Node, t reflect.Type, at place) (where place, reason, hint string) {
	switch {
	case at.path == "":
		return at, "the file does not consist of keys", "write `key: value` lines, with a space after each colon"
	case t == reflect.TypeFor[Network]() && node.Kind == yaml.SequenceNode:
		return at, "is a list, but only one port can be configured", "describe the port of the node's address, without a dash; other wired ports use DHCP"
	}

	return at, "must be a section of keys", fmt.Sprintf("write, for example, %s; its keys are %s", example(t, ""), strings.Join(keysOf(t), ", "))
}

// simplify removes the differences of case and of word separators.
func simplify(text string) string {
	return strings.ToLower(separators.Replace(text))
}

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// closest returns the candidate that text most likely means, or "" if none is close.
func closest(text string, candidates []string) string {
	if len(text) > maxQuoted {
		return ""
	}

	text = simplify(text)
	if slices.Contains(candidates, synonyms[text]) {
		return synonyms[text]
	}

	best, limit := "", 2+len(text)/5

	for _, candidate := range candidates {
		simple := simplify(candidate)

		distance := editDistance(text, simple)
		if min(len(text), len(simple)) >= 3 && (strings.HasPrefix(simple, text) || strings.HasPrefix(text, simple)) {
			distance = min(distance, 1)
		}

		if distance < limit {
			best, limit = candidate, distance
		}
	}

	return best
}

// editDistance counts the insertions, deletions, substitutions and swaps of neighbours that turn a into b.
func editDistance(a, b string) int {
	d := make([][]int, len(a)+1)

	for i := range d {
		d[i] = make([]int, len(b)+1)

		for j := range d[i] {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			case i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1]:
				d[i][j] = 1 + min(d[i-2][j-2], d[i-1][j], d[i][j-1])
			default:
				d[i][j] = 1 + min(d[i-1][j-1], d[i-1][j], d[i][j-1])
			}
		}
	}

	return d[len(a)][len(b)]
}

// maxQuoted is the number of characters of a key or value that an error repeats.
const maxQuoted = 48

func quote(text string) string {
	if runes := []rune(text); len(runes) > maxQuoted {
		text = string(runes[:maxQuoted]) + "..."
	}

	return strconv.Quote(text)
}
