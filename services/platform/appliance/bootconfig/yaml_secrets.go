package bootconfig

import (
	"bytes"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
)

// minSecretLength is the length, in bytes, from which a line of a secret is distinguishable from ordinary text.
const minSecretLength = 8

// checkComments returns an error if a YAML comment contains a secret. Comments belong to the operator and are never
// edited.
func checkComments(text []byte, cfg *config.Config) error {
	var doc yaml.Node

	err := yaml.Unmarshal(text, &doc)
	if err != nil {
		return err
	}

	allComments, paths := comments(&doc), []string(nil)

	for _, secret := range cfg.Secrets() {
		var longest string

		for line := range strings.Lines(*secret.Value) {
			if line = strings.TrimSpace(line); len(line) > len(longest) {
				longest = line
			}
		}

		if len(longest) >= minSecretLength && strings.Contains(allComments, longest) {
			paths = append(paths, secret.Path)
		}
	}

	if paths == nil {
		return nil
	}

	return fmt.Errorf("a comment in %s still contains the value of %s: remove it from the comment", File, strings.Join(paths, ", "))
}

// comments returns the comments of node and its descendants.
func comments(node *yaml.Node) string {
	all := node.HeadComment + "\n" + node.LineComment + "\n" + node.FootComment + "\n"
	for _, child := range node.Content {
		all += comments(child)
	}

	return all
}

// stripSecrets replaces each secret with SecretPlaceholder and reports whether it found any. Comments are preserved.
func stripSecrets(raw []byte) ([]byte, bool, error) {
	doc, err := config.ParseDocument(raw)
	if err != nil {
		return nil, false, err
	}

	found := false

	for _, secret := range (&config.Config{}).Secrets() {
		node := find(doc, strings.Split(secret.Path, "."))
		if node == nil || node.Value == SecretPlaceholder || node.Value == "" || node.ShortTag() == "!!null" {
			continue
		}

		node.SetString(SecretPlaceholder)

		node.Style, found = yaml.DoubleQuotedStyle, true
	}

	var out bytes.Buffer

	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)

	err = encoder.Encode(doc)

	return out.Bytes(), found, err
}

// mergeKey is YAML's merge key: a mapping inherits the entries of its value, which is a mapping or a list of mappings.
const mergeKey = "<<"

// find returns the value at the path of keys, or nil.
func find(node *yaml.Node, path []string) *yaml.Node {
	if node.Kind == yaml.DocumentNode && len(node.Content) > 0 {
		node = node.Content[0]
	}

	for _, key := range path {
		node = lookupKey(node, key, map[*yaml.Node]bool{})
		if node == nil {
			return nil
		}
	}

	if node.Kind == yaml.AliasNode {
		return node.Alias
	}

	return node
}

// lookupKey returns the value of key in a mapping, or nil. It resolves aliases and merge keys: the mapping's own entry
// wins, then the first merged one. seen holds the visited nodes, because aliases can form a cycle.
func lookupKey(node *yaml.Node, key string, seen map[*yaml.Node]bool) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}

	if seen[node] {
		return nil
	}

	seen[node] = true

	var merged []*yaml.Node

	for i := 0; i+1 < len(node.Content) && node.Kind == yaml.MappingNode; i += 2 {
		switch node.Content[i].Value {
		case key:
			return node.Content[i+1]
		case mergeKey:
			merged = append(merged, node.Content[i+1])
		}
	}

	if node.Kind == yaml.SequenceNode {
		merged = node.Content
	}

	for _, from := range merged {
		if found := lookupKey(from, key, seen); found != nil {
			return found
		}
	}

	return nil
}
