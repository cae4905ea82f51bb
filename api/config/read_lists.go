package config

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// list reads a list. A single entry needs no brackets, and empty entries are skipped.
func (r *reader) list(node *yaml.Node, out reflect.Value, at place) {
	element := out.Type().Elem()

	items := node.Content
	if node.Kind != yaml.SequenceNode {
		items = []*yaml.Node{node}
	}

	if node.Kind == yaml.MappingNode && !hasKnownKey(node, element) {
		r.fail(at, "must be a list", "start each entry with a dash and a space: - "+example(element, at.form))

		return
	}

	if at.form == formWord || isWord(element) {
		if !r.budget.spendTree(node) {
			return
		}

		items = splitWords(items)
	}

	if limit := ListLimit(at.form); len(items) > limit && !r.lenient {
		r.fail(at, fmt.Sprintf("has %d entries", len(items)), fmt.Sprintf("the limit is %d", limit))

		return
	}

	out.Set(reflect.MakeSlice(out.Type(), 0, len(items)))

	for _, item := range items {
		if !r.budget.spend(0) || isNull(resolve(item)) {
			continue
		}

		value := reflect.New(element).Elem()
		r.value(item, value, place{path: index(at.path, out.Len()), line: item.Line, form: at.form, parent: at.parent})
		out.Set(reflect.Append(out, value))
	}
}

// word matches one entry of a list that is written as text. A netmask stays with its address.
var word = regexp.MustCompile(`[^\s,;/]+(\s*/\s*[^\s,;]*|\s+255\.[\d.]+)?|/[^\s,;]*`)

// splitWords splits entries such as `metadata, client` at commas, semicolons and spaces.
func splitWords(items []*yaml.Node) []*yaml.Node {
	var out []*yaml.Node

	for _, item := range items {
		text := resolve(item)
		if text.Kind != yaml.ScalarNode || !strings.ContainsAny(text.Value, ",; \t\n") {
			out = append(out, item)

			continue
		}

		for _, value := range word.FindAllString(text.Value, -1) {
			out = append(out, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Line: item.Line})
		}
	}

	return out
}
