package config

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The text of K3s.Registries and K3s.Config may contain passwords, so the errors in this file quote keys and line
// numbers, never values.

// managedK3sKeys are the keys of k3s's config.yaml on which Antler's choice of cluster and its health checks depend.
var managedK3sKeys = []string{
	"server", "token", "token-file", "cluster-init", "cluster-reset", "cluster-reset-restore-path", "data-dir",
	"node-name", "write-kubeconfig", "disable-agent", "disable-apiserver", "disable-etcd",
}

// appendedK3sKeys are the lists to which Antler adds values. Without the "+" suffix, a later file would replace them.
var appendedK3sKeys = []string{"kubelet-arg", "tls-san"}

var (
	k3sFlagName    = regexp.MustCompile(`^[a-z][a-z0-9-]*\+?$`)
	syntaxErrorPos = regexp.MustCompile(`^yaml: line (\d+):`)
)

// Settings returns the values of each key of Config. The keys have no "+" suffix.
func (k K3s) Settings() (map[string][]string, error) {
	mapping, err := parseMapping(k.Config)
	if err != nil {
		return nil, err
	}

	settings := map[string][]string{}

	for pair := range slices.Chunk(mapping.Content, 2) {
		key, items := pair[0], []*yaml.Node{pair[1]}
		name := strings.TrimSuffix(key.Value, "+")

		switch {
		case !k3sFlagName.MatchString(key.Value):
			return nil, fmt.Errorf("line %d of the text does not start with the name of a k3s flag", key.Line)
		case slices.Contains(managedK3sKeys, name):
			return nil, fmt.Errorf("sets %s, which Antler manages", name)
		case settings[name] != nil:
			return nil, fmt.Errorf("sets %s twice", name)
		case pair[1].Kind == yaml.SequenceNode:
			items = pair[1].Content
		}

		settings[name] = []string{}

		for _, item := range items {
			if item.Kind != yaml.ScalarNode || item.ShortTag() == "!!null" {
				return nil, fmt.Errorf("%s needs a value or a list of values", name)
			}

			settings[name] = append(settings[name], item.Value)
		}
	}

	return settings, nil
}

// DropIn returns Config as a file that k3s reads after Antler's own. It returns nil if Config sets nothing.
func (k K3s) DropIn() ([]byte, error) {
	mapping, err := parseMapping(k.Config)
	if err != nil || len(mapping.Content) == 0 {
		return nil, err
	}

	for pair := range slices.Chunk(mapping.Content, 2) {
		if slices.Contains(appendedK3sKeys, pair[0].Value) {
			pair[0].Value += "+"
		}
	}

	return yaml.Marshal(mapping)
}

func (k K3s) validateFiles(p *Problems, path string) {
	_, err := k.Settings()
	if err != nil {
		p.add(path+".config", err.Error(), "use one `flag: value` per line, without dashes, such as `disable: [traefik]`")
	}

	err = checkRegistries(k.Registries)
	if err != nil {
		p.add(path+".registries", err.Error(), "use the text of a k3s registries.yaml, which has the keys mirrors and configs")
	}
}

// checkRegistries checks the outline of a registries.yaml. k3s ignores unknown keys, so a typo would go unnoticed.
func checkRegistries(text string) error {
	mapping, err := parseMapping(text)
	if err != nil {
		return err
	}

	for pair := range slices.Chunk(mapping.Content, 2) {
		if !slices.Contains([]string{"mirrors", "configs", "auths"}, pair[0].Value) {
			return fmt.Errorf("line %d of the text has an unknown key", pair[0].Line)
		}

		if pair[1].Kind != yaml.MappingNode {
			return fmt.Errorf("%s needs an indented entry for each registry", pair[0].Value)
		}
	}

	return nil
}

// parseMapping parses a single YAML document that is a mapping or is empty.
func parseMapping(text string) (*yaml.Node, error) {
	var doc yaml.Node

	decoder := yaml.NewDecoder(strings.NewReader(text))

	err := decoder.Decode(&doc)

	switch {
	case errors.Is(err, io.EOF):
		return &yaml.Node{Kind: yaml.MappingNode}, nil
	case err != nil:
		if match := syntaxErrorPos.FindStringSubmatch(err.Error()); match != nil {
			return nil, fmt.Errorf("is not valid YAML near line %s of the text", match[1])
		}

		return nil, errors.New("is not valid YAML")
	case len(doc.Content) != 1 || doc.Content[0].Kind != yaml.MappingNode:
		return nil, errors.New("does not consist of `key: value` lines")
	case !errors.Is(decoder.Decode(&yaml.Node{}), io.EOF):
		return nil, errors.New("continues after the end of the first YAML document")
	}

	return doc.Content[0], nil
}
