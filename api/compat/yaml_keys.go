package compat

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// YAMLKeys returns the path of every YAML key of the value's type, such as "cluster.nodes[].name". It follows the
// rules of go.yaml.in/yaml/v3 for tags, untagged fields and ",inline". A map's keys appear as "*".
func YAMLKeys(value any) []string { return yamlKeys(reflect.TypeOf(value), "") }

func yamlKeys(t reflect.Type, path string) []string {
	switch t.Kind() {
	case reflect.Pointer:
		return yamlKeys(t.Elem(), path)
	case reflect.Slice, reflect.Array:
		return yamlKeys(t.Elem(), path+"[]")
	case reflect.Map:
		return yamlKeys(t.Elem(), path+".*")
	case reflect.Struct:
		return structKeys(t, path)
	default:
		return nil
	}
}

func structKeys(t reflect.Type, path string) []string {
	var keys []string

	for field := range t.Fields() {
		tag := strings.Split(field.Tag.Get("yaml"), ",")

		switch {
		case !field.IsExported() && !field.Anonymous, tag[0] == "-":
		case slices.Contains(tag[1:], "inline"):
			keys = append(keys, yamlKeys(field.Type, path)...)
		default:
			key := strings.TrimPrefix(path+"."+cmp.Or(tag[0], strings.ToLower(field.Name)), ".")
			keys = append(append(keys, key), yamlKeys(field.Type, key)...)
		}
	}

	return keys
}
