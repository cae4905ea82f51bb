package config

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Source records where the settings of a file are.
type Source struct {
	// Warnings lists the values that were read in a way that the author may not expect.
	Warnings Problems

	lines map[string]int
}

// Locate returns the problems with the line of each one's key, or of the closest enclosing key that the file has. A nil
// Source knows no lines.
func (s *Source) Locate(problems Problems) Problems {
	var located Problems

	for _, problem := range problems {
		for path := problem.Path; s != nil && problem.Line == 0 && path != ""; path = path[:max(0, strings.LastIndexAny(path, ".["))] {
			problem.Line = s.lines[path]
		}

		located = append(located, problem)
	}

	return located
}

// Read decodes a configuration file of any kind into the struct that into points to. It accepts the usual encodings
// and spellings. It rejects unknown keys, and values that it would have to guess or round. The error is ErrEmpty,
// ErrTooLarge or Problems.
//
// A field's type selects how its value is read. The struct tag `form` refines that: see the form constants.
func Read(raw []byte, into any) (*Source, error) { return read(raw, into, false) }

// Decode is Read for callers that need no Source.
func Decode(raw []byte, into any) error {
	_, err := Read(raw, into)

	return err
}

func read(raw []byte, into any, lenient bool) (*Source, error) {
	text, guessed, err := toText(raw)
	if err != nil {
		return nil, err
	}

	r := &reader{source: &Source{lines: map[string]int{}}, lenient: lenient, guessedEncoding: guessed}

	document, err := parse(text)
	if err == nil {
		root := document.Content[0]
		r.value(root, reflect.ValueOf(into).Elem(), place{line: root.Line})
		err = r.problems.err()
	}

	if r.budget.exceeded {
		return nil, Problems{{Reason: "the file has too many values, or nests them too deeply, once its aliases (*name) are expanded", Hint: "remove aliases that repeat other aliases"}}
	}

	if err == nil || errors.Is(err, ErrEmpty) {
		return r.source, err
	}

	// An invisible character changes the structure, so the other problems would only be its consequences.
	if invisible := findCharacter(text, false, isInvisible); invisible != nil {
		return nil, invisible
	}

	return nil, err
}

// reader fills a struct from a parsed document.
type reader struct {
	source   *Source
	problems Problems
	budget   budget
	// lenient also accepts the values that only release 3c1fa3d accepted, and reads them as it did.
	lenient bool
	// guessedEncoding is true if characters outside ASCII may have been misread.
	guessedEncoding bool
}

// place is the position of a value in the file.
type place struct {
	path string
	line int
	// form is the field's `form` tag.
	form string
	// parent is the type of the section that contains the value, or nil at the top.
	parent reflect.Type
}

func (p place) child(key string, line int) place {
	return place{path: strings.TrimPrefix(p.path+"."+key, "."), line: line}
}

func (r *reader) fail(at place, reason, hint string) {
	if !r.full() {
		r.problems = append(r.problems, Problem{Line: at.line, Path: at.path, Reason: reason, Hint: hint})
	}
}

func (r *reader) full() bool { return len(r.problems) > MaxProblems || r.budget.exceeded }

// value reads node into out. An empty value leaves out as it is, with its default.
func (r *reader) value(node *yaml.Node, out reflect.Value, at place) {
	defer r.budget.descend()()

	node = resolve(node)
	if !r.budget.spend(len(at.path)+len(node.Value)) || r.full() {
		return
	}

	r.source.lines[at.path] = at.line

	if isNull(node) {
		return
	}

	if tag := node.ShortTag(); !r.lenient && !strings.HasPrefix(tag, "!!") {
		r.fail(at, "starts with !, which YAML reads as a tag", "remove the tag, or "+quoteHint)

		return
	}

	_, isText := out.Addr().Interface().(encoding.TextUnmarshaler)
	_, isCustom := out.Addr().Interface().(yaml.Unmarshaler)

	switch kind := out.Kind(); {
	case isCustom:
		r.custom(node, out, at)
	case isText:
		r.scalar(node, out, at)
	case kind == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		r.value(node, out.Elem(), at)
	case kind == reflect.Struct:
		r.section(node, out, at)
	case kind == reflect.Slice:
		r.list(node, out, at)
	case kind == reflect.Map:
		r.mapping(node, out, at)
	case kind == reflect.Interface:
		r.untyped(node, out, at)
	default:
		r.scalar(node, out, at)
	}
}

// custom reads a type that decodes itself.
func (r *reader) custom(node *yaml.Node, out reflect.Value, at place) {
	if !r.budget.spendTree(node) {
		return
	}

	var typeErr *yaml.TypeError

	switch err := node.Decode(out.Addr().Interface()); {
	case errors.As(err, &typeErr):
		r.fail(at, "has the wrong form", referenceHint)
	case err != nil:
		r.fail(at, strings.TrimPrefix(err.Error(), "yaml: "), "")
	}
}

func (r *reader) section(node *yaml.Node, out reflect.Value, at place) {
	if node.Kind != yaml.MappingNode {
		r.fail(explainNotSection(node, out.Type(), at))

		return
	}

	before := len(r.problems)

	entries, fields := r.entries(node, at), Fields(out.Type())
	if len(r.problems) > before {
		return
	}

	if at.path == "" {
		if marker, kind := otherKindOfFile(entries, fields); kind != "" {
			r.fail(place{line: marker.line}, fmt.Sprintf("unknown key %q", marker.key), "this file looks like "+kind+", which is not what is needed here")

			return
		}
	}

	for _, e := range entries {
		if r.full() {
			return
		}

		field, known := findField(fields, e.key)
		if !known {
			r.fail(place{path: at.path, line: e.line}, "unknown key "+quote(e.key), unknownKeyHint(e, node, out.Type(), at.parent))

			continue
		}

		child := at.child(e.key, e.line)
		child.form, child.parent = field.Form, out.Type()
		r.value(e.value, out.FieldByIndex(field.Index), child)
	}
}

func (r *reader) mapping(node *yaml.Node, out reflect.Value, at place) {
	if node.Kind != yaml.MappingNode {
		r.fail(at, "must be a section of keys", "write it as {key: value}")

		return
	}

	out.Set(reflect.MakeMap(out.Type()))

	for _, e := range r.entries(node, at) {
		if r.full() {
			return
		}

		key, value := reflect.New(out.Type().Key()).Elem(), reflect.New(out.Type().Elem()).Elem()
		r.scalar(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: e.key}, key, place{path: at.path, line: e.line})
		r.value(e.value, value, at.child(e.key, e.line))
		out.SetMapIndex(key, value)
	}
}

// untyped reads a value that Antler passes on to another program.
func (r *reader) untyped(node *yaml.Node, out reflect.Value, at place) {
	var typed reflect.Value

	switch {
	case node.Kind == yaml.MappingNode:
		typed = reflect.New(reflect.TypeFor[map[string]any]()).Elem()
	case node.Kind == yaml.SequenceNode:
		typed = reflect.New(reflect.TypeFor[[]any]()).Elem()
	case node.ShortTag() == "!!str":
		typed = reflect.New(reflect.TypeFor[string]()).Elem()
	default:
		r.custom(node, out, at)

		return
	}

	r.value(node, typed, at)
	out.Set(typed)
}

// entry is a key with its value.
type entry struct {
	key   string
	line  int
	value *yaml.Node
}

// entries returns the keys of a mapping, followed by those that it merges (`<<: *name`) and does not override. It stops
// at the first duplicate key, because one missing dash makes duplicates of all keys of a list entry.
func (r *reader) entries(node *yaml.Node, at place) []entry {
	defer r.budget.descend()()

	var own, merged []entry

	seen := map[string]int{}

	for i := 0; i+1 < len(node.Content); i += 2 {
		key, value := resolve(node.Content[i]), resolve(node.Content[i+1])
		name, here := key.Value, place{path: at.path, line: node.Content[i].Line}

		if !r.budget.spend(len(name)) {
			return nil
		}

		if key.Kind != yaml.ScalarNode {
			r.fail(here, "has brackets in the place of a key", "remove the extra brackets, or fill in the template's {{ }}")

			return nil
		}

		if first, duplicate := seen[name]; duplicate {
			r.fail(here, fmt.Sprintf("the key %s is already set on line %d", quote(name), first), "remove one, or start a new list entry with a dash")

			break
		}

		seen[name] = here.line

		if key.ShortTag() == "!!merge" {
			merged = r.mergedEntries(value, here)
		} else {
			own = append(own, entry{key: name, line: here.line, value: value})
		}
	}

	for _, e := range merged {
		if _, overridden := seen[e.key]; !overridden {
			seen[e.key] = e.line
			own = append(own, e)
		}
	}

	return own
}

func (r *reader) mergedEntries(value *yaml.Node, at place) []entry {
	sections := []*yaml.Node{value}
	if value.Kind == yaml.SequenceNode {
		sections = value.Content
	}

	var merged []entry

	for _, section := range sections {
		if !r.budget.spend(0) {
			return nil
		}

		if section = resolve(section); section.Kind != yaml.MappingNode {
			r.fail(at, "<< must refer to a section", "write <<: *name")

			return nil
		}

		merged = append(merged, r.entries(section, at)...)
	}

	return merged
}
