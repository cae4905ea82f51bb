package csidriver

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/volume"
)

func TestTemplateRendersAndTruncatesNames(t *testing.T) {
	const (
		pv   = "pvc-4f0b6e0a-7a3b-4a44-9d1e-0f8d5a3f6a11"
		long = "prometheus-kube-prometheus-stack-prometheus-db-prometheus-kube-prometheus-stack-prometheus-0"
	)

	for _, c := range []struct{ template, namespace, claim, want string }{
		{"${pvc.namespace}-${pvc.name}-${pv.name}", "default", "data-postgres-0", "default-data-postgres-0-" + pv},
		{"${pvc.namespace}-${pvc.name}-${pv.name}", "monitoring", long, "monitoring-heus-kube-prometheus-stack-prometheus-0-" + pv},
		{"${pvc.name}-${pv.name}", "monitoring", "a" + strings.Repeat("-", 100) + "b", "b-" + pv},
		{"${pvc.namespace}-${pvc.name}-${pv.name}", strings.Repeat("n", 63), long, strings.Repeat("n", 48) + "-0-" + pv},
	} {
		template, err := ParseTemplate(c.template)
		require.NoError(t, err)

		name, err := template.render(map[string]string{paramNamespace: c.namespace, paramClaim: c.claim, paramPV: pv})
		require.NoError(t, err)
		require.Equal(t, c.want, name)
		require.LessOrEqual(t, len(Handle{Name: name, ID: "4f0b6e0a-7a3b-4a44-9d1e-0f8d5a3f6a11"}.String()), 128, "CSI limits IDs to 128 bytes")
	}
}

// An unusable template is rejected when it is parsed, not when the first claim arrives.
func TestParseTemplateRejectsUnusableTemplates(t *testing.T) {
	for template, want := range map[string]string{
		strings.Repeat("x", volume.MaxName-39) + "${pv.name}": "cannot produce a valid volume name",
		"${pv.name}-${pvc.name}-":                             "must begin and end with a letter or digit",
		"Shop-${pv.name}":                                     "byte 0 is not a lower-case letter",
		"${pvc.name}":                                         "two claims could get the same volume",
	} {
		_, err := ParseTemplate(template)
		require.ErrorContains(t, err, want, template)
	}
}
