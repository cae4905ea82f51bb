package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Hidden stands for the value of a secret, a key or a certificate in a Change.
const Hidden = "(hidden)"

// Change is a setting that differs between two configurations.
type Change struct {
	// Path is the setting's key. A named list entry has its name in brackets, as in cluster.nodes[n2].address.
	Path string
	// From and To are the two values, or Hidden. A value is "" if the setting is unset.
	From, To string
}

// Diff returns the settings that next changes, sorted by path.
func (c *Config) Diff(next *Config) ([]Change, error) {
	from, err := c.settings()
	if err != nil {
		return nil, err
	}

	to, err := next.settings()
	if err != nil {
		return nil, err
	}

	secrets := slices.Concat(c.Secrets(), next.Secrets())
	show := func(path, value string) string {
		secret := slices.ContainsFunc(secrets, func(s Secret) bool {
			return s.Path == path || *s.Value != "" && strings.Contains(value, *s.Value)
		})
		if value != "" && (secret || strings.HasPrefix(path, "pki.") || strings.Contains(value, "\n")) {
			return Hidden
		}

		return value
	}

	all := maps.Clone(from)
	maps.Copy(all, to)

	var changes []Change

	for _, path := range slices.Sorted(maps.Keys(all)) {
		if from[path] != to[path] {
			changes = append(changes, Change{Path: path, From: show(path, from[path]), To: show(path, to[path])})
		}
	}

	return changes, nil
}

// settings returns the value of every setting by its path.
func (c *Config) settings() (map[string]string, error) {
	var root yaml.Node

	err := root.Encode(c)
	if err != nil {
		return nil, fmt.Errorf("encode the configuration: %w", err)
	}

	settings := map[string]string{}
	flattenSettings(settings, "", &root)

	return settings, nil
}

func flattenSettings(into map[string]string, path string, node *yaml.Node) {
	switch node.Kind {
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			flattenSettings(into, strings.TrimPrefix(path+"."+pair[0].Value, "."), pair[1])
		}
	case yaml.SequenceNode:
		// The list itself is a setting too, so that a new order is a change.
		var items []string

		for i, item := range node.Content {
			switch {
			case item.Kind == yaml.ScalarNode:
				items = append(items, item.Value)
			case item.Kind == yaml.MappingNode && len(item.Content) > 1 && item.Content[0].Value == "name":
				name := item.Content[1].Value
				items = append(items, name)
				flattenSettings(into, path+"["+name+"]", &yaml.Node{Kind: yaml.MappingNode, Content: item.Content[2:]})
			default:
				flattenSettings(into, fmt.Sprintf("%s[%d]", path, i), item)
			}
		}

		into[path] = strings.Join(items, ", ")
	default:
		into[path] = node.Value
	}
}
