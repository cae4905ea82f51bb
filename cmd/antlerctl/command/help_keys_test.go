package command

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

var (
	// dottedKey matches a key path that starts with a section of the cluster file or of a node's file.
	dottedKey = regexp.MustCompile(`(?:^|[\s("])((?:cluster|node|storage|metadata|kubernetes|network|replica|k3s|debug)(?:\.\w+)+)`)
	fileName  = regexp.MustCompile(`\.(yaml|json|mfs)\b`)
)

// TestHelpNamesKeysOfTheClusterFile checks the keys in every paragraph that mentions the cluster file. A node's file
// has the same keys below "cluster" and "node", which makes it easy to name the wrong one.
func TestHelpNamesKeysOfTheClusterFile(t *testing.T) {
	var checked []string

	for queue := []*cobra.Command{New(Environment{})}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		cmd := queue[0]

		for paragraph := range strings.SplitSeq(cmd.Long+"\n\n"+cmd.LocalFlags().FlagUsages(), "\n\n") {
			paragraph = strings.Join(strings.Fields(paragraph), " ")

			for _, match := range dottedKey.FindAllStringSubmatch(paragraph, -1) {
				if key := match[1]; strings.Contains(paragraph, "cluster file") && !fileName.MatchString(key) {
					require.True(t, hasKey(reflect.TypeFor[gen.ClusterFile](), key) || hasKey(reflect.TypeFor[gen.Node](), key),
						"%s: the cluster file has no key %s", cmd.CommandPath(), key)

					checked = append(checked, key)
				}
			}
		}
	}

	require.Contains(t, checked, "kubernetes.deadNode")
}

func hasKey(section reflect.Type, path string) bool {
	for section.Kind() == reflect.Pointer || section.Kind() == reflect.Slice {
		section = section.Elem()
	}

	if section.Kind() != reflect.Struct {
		return false
	}

	first, rest, nested := strings.Cut(path, ".")

	for field := range section.Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); name == first {
			return !nested || hasKey(field.Type, rest)
		}
	}

	return false
}
