package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const root = "../../"

func read(t *testing.T, path string) string {
	t.Helper()

	text, err := os.ReadFile(root + path)
	require.NoError(t, err)

	return string(text)
}

func TestPublishedSchemaIsCurrent(t *testing.T) {
	text, err := generate(root)
	require.NoError(t, err)
	require.Equal(t, string(text), read(t, "docs/reference/cluster.schema.json"), "run `make generate`")
}

func TestSchemaChecksClusterFiles(t *testing.T) {
	text, err := generate(root)
	require.NoError(t, err)

	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	require.NoError(t, err)

	compiler := jsonschema.NewCompiler()
	require.NoError(t, compiler.AddResource("cluster.schema.json", document))

	compiled, err := compiler.Compile("cluster.schema.json")
	require.NoError(t, err)

	validate := func(text string) error {
		var file any

		require.NoError(t, yaml.Unmarshal([]byte(text), &file))

		return compiled.Validate(file)
	}

	for _, name := range []string{"v1/minimal", "v1/cluster", "mistakes/clean", "mistakes/trash-7d", "mistakes/floating-scalar"} {
		require.NoError(t, validate(read(t, "api/config/gen/testdata/"+name+".yaml")), name)
	}

	for old, mistake := range map[string]string{
		"copies: 3": "copies: 1.9", "floating:": "floatign:", "witness": "witnes", "every: 1h": "every: 60", "10.5.0.250/24": "10.5.0.250", "name: home": "",
	} {
		require.Error(t, validate(strings.Replace(read(t, "api/config/gen/testdata/v1/cluster.yaml"), old, mistake, 1)), old)
	}
}
