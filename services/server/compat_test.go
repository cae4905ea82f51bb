package server

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/resources"
)

// The list has each metric's type and label names, and the values of the label "operation".
func TestReleasedMetricsExist(t *testing.T) {
	n1 := newCluster(t).node("n1")
	require.NoError(t, n1.state.Create(t.Context(), resources.NewProvisionerStatus()))

	response := httptest.NewRecorder()
	n1.server.metrics().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, response.Code)

	label := regexp.MustCompile(`(\w+)="([^"]*)"`)

	var series []string

	for line := range strings.Lines(response.Body.String()) {
		if typed, ok := strings.CutPrefix(line, "# TYPE antler_"); ok {
			series = append(series, "antler_"+strings.TrimSpace(typed))
		}

		name, labels, ok := strings.Cut(line, "{")
		if !ok || !strings.HasPrefix(name, "antler_") {
			continue
		}

		for _, pair := range label.FindAllStringSubmatch(labels, -1) {
			series = append(series, name+" label "+pair[1])
			if pair[1] == "operation" {
				series = append(series, name+" label operation="+pair[2])
			}
		}
	}

	compat.Superset(t, "metrics.txt", series)
}
