package config_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
)

var libraryWording = regexp.MustCompile(`yaml:|unmarshal|!!|netip\.|strconv\.|config\.[A-Z]|did not find`)

// requireReadable checks that an error is fit for a terminal.
func requireReadable(t *testing.T, raw []byte, err error) {
	t.Helper()

	text := err.Error()
	require.True(t, utf8.ValidString(text), "%q", text)
	require.False(t, strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\n' }), "%q", text)
	require.LessOrEqual(t, strings.Count(text, "\n"), config.MaxProblems)

	if word := libraryWording.FindString(text); word != "" {
		// An error may quote the file.
		require.Contains(t, strings.ReplaceAll(string(raw), "\x00", ""), word, text)
	}
}

func addFile(f *testing.F, path string) {
	f.Helper()

	raw, err := os.ReadFile(path)
	require.NoError(f, err)
	f.Add(raw)
}

func FuzzClusterFile(f *testing.F) {
	addFile(f, "gen/testdata/v1/cluster.yaml")
	f.Add([]byte(clusterFile))

	secrets, err := gen.NewSecrets("home", now())
	require.NoError(f, err)

	f.Fuzz(func(t *testing.T, raw []byte) {
		var files *gen.Files

		file, err := gen.ParseClusterFile(raw)
		if err == nil {
			file.Warnings()
			files, err = gen.Generate(file, secrets, now())
		}

		if err != nil {
			requireReadable(t, raw, err)

			return
		}

		// Every node must accept what is generated for it.
		for _, node := range files.Nodes {
			written, err := yaml.Marshal(node)
			require.NoError(t, err)

			loaded := &config.Config{}
			require.NoError(t, config.Decode(written, loaded))
			require.True(t, node.Equal(loaded))
		}
	})
}

func FuzzNodeFile(f *testing.F) {
	addFile(f, "testdata/v1/n1.yaml")
	f.Add([]byte("version: 1\nnode: &a {name: n1, network: {<<: {dhcp: on}, mac: 5254.0012.3456}}\ncluster: {storage: {trashTime: 7d}}"))

	f.Fuzz(func(t *testing.T, raw []byte) {
		cfg, err := config.Load(raw)
		if err == nil {
			err = cfg.ValidateForImage(raw, nil, now())
		}

		if err != nil {
			requireReadable(t, raw, err)

			return
		}

		// The node stores the configuration in this form, and must start with it.
		stored, err := yaml.Marshal(cfg)
		require.NoError(t, err)

		loaded, err := config.Load(stored)
		require.NoError(t, err)
		require.True(t, cfg.Equal(loaded))
	})
}

func FuzzClientFile(f *testing.F) {
	addFile(f, "testdata/v1/admin.yaml")
	f.Add([]byte("cluster: c\nendpoints: [{node: n1, address: 'vsock:3'}, {node: n2, address: 10.0.0.2}]"))

	f.Fuzz(func(t *testing.T, raw []byte) {
		client, err := config.ParseClient(raw)
		if err != nil {
			requireReadable(t, raw, err)

			return
		}

		require.NotEmpty(t, client.Endpoints)

		for _, endpoint := range client.Endpoints {
			require.False(t, strings.ContainsFunc(endpoint.Node+endpoint.Address, unicode.IsControl), "%q", endpoint)
		}
	})
}
