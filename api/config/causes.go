package config

import (
	"regexp"
	"slices"
	"strings"
)

// settingPath splits the path of a problem in a node's file or in a cluster file into the node, if any, and the key.
var settingPath = regexp.MustCompile(`^(?:cluster\.)?(nodes\[\d+\]\.|node\.)?([\w.]*)`)

// consequences lists, for a key, the keys whose checks depend on it. A leading dot means a key of the same node.
var consequences = map[string][]string{
	".name":              {".replica.device", ".chunks", ".network.addresses", "pki.cert"},
	".roles":             {".replica.device", ".replica.path", ".chunks", "nodes", "storage.copies", "kubernetes"},
	".address":           {".network.addresses", "floating", "pki.cert"},
	".replica.device":    {"nodes"},
	".replica.path":      {"nodes"},
	".chunks":            {"storage.copies"},
	".network.addresses": {".network.gateway", "floating"},
}

// Causes returns the problems without those that probably follow from another one, so that one mistake gives one
// error. It keeps the first problem of each path.
func (p Problems) Causes() Problems {
	split := func(problem Problem) (node, key string) {
		match := settingPath.FindStringSubmatch(problem.Path)

		return match[1], match[2]
	}

	hidden := map[string]bool{}

	for _, problem := range p {
		node, key := split(problem)
		if node == "" {
			continue
		}

		for _, dependent := range consequences["."+key] {
			if own, isOwn := strings.CutPrefix(dependent, "."); isOwn {
				dependent = node + own
			}

			hidden[dependent] = true
		}
	}

	seen := map[string]bool{}

	return slices.DeleteFunc(slices.Clone(p), func(problem Problem) bool {
		node, key := split(problem)
		repeated := seen[problem.Path]
		seen[problem.Path] = true

		return repeated || hidden[node+key]
	})
}
