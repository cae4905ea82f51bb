package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
)

// typeIndex holds Go declarations by qualified name, such as "config.Cluster". It reads source code because
// reflection does not see comments.
type typeIndex struct {
	types map[string]ast.Expr
	// values lists the string constants of each named type.
	values map[string][]string
}

// scalars names the types that are written as one YAML value.
var scalars = map[string]string{
	"netip.Addr": "IP address", "netip.Prefix": "CIDR", "time.Duration": "duration", "time.Time": "timestamp",
	"bool": "boolean", "float64": "number",
	"int": "integer", "int64": "integer", "uint32": "integer", "uint64": "integer",
}

func parseTypes(root string, dirs ...string) (*typeIndex, error) {
	index := &typeIndex{types: map[string]ast.Expr{}, values: map[string][]string{}}

	for _, dir := range dirs {
		names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		if err != nil {
			return nil, err
		}

		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}

			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
			if err != nil {
				return nil, err
			}

			index.add(file)
		}
	}

	return index, nil
}

func (x *typeIndex) add(file *ast.File) {
	for _, decl := range file.Decls {
		group, ok := decl.(*ast.GenDecl)
		if !ok {
			continue
		}

		for _, spec := range group.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				x.types[qualify(file.Name.Name, spec.Name)] = spec.Type
			case *ast.ValueSpec:
				if spec.Type == nil || len(spec.Values) != 1 {
					continue
				}

				if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING && literal.Value != `""` {
					name := qualify(file.Name.Name, spec.Type)
					x.values[name] = append(x.values[name], strings.Trim(literal.Value, `"`))
				}
			}
		}
	}
}

func qualify(pkg string, expr ast.Expr) string {
	if ident, ok := expr.(*ast.Ident); ok {
		return pkg + "." + ident.Name
	}

	return types.ExprString(expr)
}

// keys returns a row of key, type and description for each YAML key of a struct and of the structs nested in it.
func (x *typeIndex) keys(name, prefix string) [][]string {
	declared, ok := x.types[name].(*ast.StructType)
	if !ok {
		return nil
	}

	pkg, _, _ := strings.Cut(name, ".")

	var rows [][]string

	for _, field := range declared.Fields.List {
		for _, ident := range field.Names {
			key := yamlKey(ident, field.Tag)
			if !ident.IsExported() || key == "-" {
				continue
			}

			kind, nested, path := x.describe(pkg, field.Type)
			rows = append(rows, []string{code(prefix + key), kind, fieldComment(declared, field, ident.Name)})
			rows = append(rows, x.keys(nested, prefix+key+path+".")...)
		}
	}

	return rows
}

func yamlKey(field *ast.Ident, tag *ast.BasicLit) string {
	key := ""
	if tag != nil {
		key, _, _ = strings.Cut(reflect.StructTag(strings.Trim(tag.Value, "`")).Get("yaml"), ",")
	}

	return cmp.Or(key, strings.ToLower(field.Name))
}

// fieldComment returns a field's comment. A field without one shares the comment of an earlier field that names it,
// as in "CA, Cert and Key are PEM blocks".
func fieldComment(in *ast.StructType, field *ast.Field, name string) string {
	if own := field.Doc.Text() + field.Comment.Text(); own != "" {
		return own
	}

	for _, earlier := range slices.Backward(in.Fields.List[:slices.Index(in.Fields.List, field)]) {
		if text := earlier.Doc.Text(); text != "" {
			if slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \n,.:;", r) }), name) {
				return text
			}

			break
		}
	}

	return ""
}

// describe returns a type's description, the name of its element type, and the path from the key to one element.
func (x *typeIndex) describe(pkg string, expr ast.Expr) (kind, element, path string) {
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return x.describe(pkg, expr.X)
	case *ast.ArrayType:
		kind, element, path = x.describe(pkg, expr.Elt)

		return "list of " + kind, element, "[]" + path
	case *ast.MapType:
		kind, element, path = x.describe(pkg, expr.Value)

		return "map of " + kind, element, ".*" + path
	case *ast.StructType:
		return "object", "", ""
	}

	name := qualify(pkg, expr)
	if values := x.values[name]; len(values) > 0 {
		return codeList(values), "", ""
	}

	if underlying, ok := x.types[name]; ok {
		kind, _, _ = x.describe(pkg, underlying)

		return kind, name, ""
	}

	return cmp.Or(scalars[types.ExprString(expr)], types.ExprString(expr)), "", ""
}
