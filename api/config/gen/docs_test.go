package gen_test

import (
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config/gen"
)

// TestDocumentedClusterFilesAreValid generates a configuration from each example that users copy.
func TestDocumentedClusterFilesAreValid(t *testing.T) {
	for _, page := range []string{"docs/install/engines.md", "docs/install/raspberry-pi.md", "docs/install/talos.md"} {
		t.Run(page, func(t *testing.T) {
			tried := 0

			for _, block := range yamlBlocks(t, page) {
				if strings.Contains(block, "floating:") {
					tried++

					files, err := generate(t, t.TempDir(), block)
					require.NoError(t, err, "%s", block)

					if strings.Contains(page, "talos") {
						require.NoError(t, files.CheckTalos(gen.TalosDRBD9))
					}
				}
			}

			require.Positive(t, tried)
		})
	}
}

// TestK3sGuideExtendsRaspberryPiGuide follows both pages, and leaves the token's placeholder in place.
func TestK3sGuideExtendsRaspberryPiGuide(t *testing.T) {
	var base, extra struct {
		Nodes []map[string]any `yaml:"nodes"`
		Rest  map[string]any   `yaml:",inline"`
	}

	require.NoError(t, yaml.Unmarshal([]byte(yamlBlocks(t, "docs/install/raspberry-pi.md")[0]), &base))
	require.NoError(t, yaml.Unmarshal([]byte(yamlBlocks(t, "docs/install/k3s.md")[0]), &extra))
	maps.Copy(base.Rest, extra.Rest)

	for i, node := range extra.Nodes {
		maps.Copy(base.Nodes[i], node)
	}

	text, err := yaml.Marshal(base)
	require.NoError(t, err)

	files, warnings, err := fromText(t, string(text))
	require.NoError(t, err)
	require.Len(t, warnings, len(files.Nodes))

	for i, node := range files.Nodes {
		require.Contains(t, warnings[i].String(), "k3s.token: is the guide's placeholder")

		for _, store := range node.Node.Chunks {
			require.Empty(t, store.Path, "%s stores chunks on its card", node.Node.Name)
		}
	}
}

// TestDocumentedTalosPatchesApply applies the example patches, which no command generates.
func TestDocumentedTalosPatchesApply(t *testing.T) {
	tried := 0

	for _, block := range yamlBlocks(t, "docs/install/talos.md") {
		if !strings.Contains(block, "floating:") {
			tried++

			applied(t, talosConfig(t, machine.TypeControlPlane), []byte(block))
		}
	}

	require.Positive(t, tried)
}

// yamlBlocks returns the fenced YAML blocks of a page, without their indentation.
func yamlBlocks(t *testing.T, page string) (blocks []string) {
	t.Helper()

	text, err := os.ReadFile("../../../" + page)
	require.NoError(t, err)

	for _, block := range regexp.MustCompile("(?ms)^( *)```yaml\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, strings.ReplaceAll("\n"+block[2], "\n"+block[1], "\n"))
	}

	return blocks
}
