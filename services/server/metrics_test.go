package server

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/api/resources"
)

// serveMetrics starts n1's metrics endpoint on an address and returns the port.
func (c *testCluster) serveMetrics(at string) string {
	listener, err := net.Listen("tcp", at)
	require.NoError(c.t, err)

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)

	go func() { ended <- c.node("n1").server.ServeMetrics(ctx, listener) }()

	c.t.Cleanup(func() {
		cancel()
		require.NoError(c.t, <-ended)
	})

	_, port, err := net.SplitHostPort(listener.Addr().String())
	require.NoError(c.t, err)

	return port
}

// scrape requests the metrics by IP address, as Prometheus does.
func scrape(t *testing.T, url string, identity *config.Client) (int, string, error) {
	t.Helper()

	conf := &tls.Config{MinVersion: tls.VersionTLS13}

	if identity != nil {
		pair, pool, err := identity.TLSCertificate()
		require.NoError(t, err)

		conf.Certificates, conf.RootCAs = []tls.Certificate{pair}, pool
	}

	client := http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}, Timeout: 10 * time.Second}

	reply, err := client.Get(url + "/metrics")
	if err != nil {
		return 0, "", err
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)

	return reply.StatusCode, string(body), err
}

func TestMetricsRequireRoleExceptOnLoopback(t *testing.T) {
	c := newCluster(t)

	status, body, err := scrape(t, "http://127.0.0.1:"+c.serveMetrics("127.0.0.1:0"), nil)
	require.NoError(t, err, "loopback needs no certificate")
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, body, "antler_served 0")

	port := c.serveMetrics("0.0.0.0:0")

	status, body, err = scrape(t, "https://127.0.0.1:"+port, c.files.Reader)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, status)
	require.Contains(t, body, "antler_served 0")

	_, _, err = scrape(t, "https://127.0.0.1:"+port, nil)
	require.Error(t, err)
	status, _, err = scrape(t, "http://127.0.0.1:"+port, nil)
	require.True(t, err != nil || status == http.StatusBadRequest, "without TLS")

	stranger, err := c.files.Secrets.Client("stranger", "other:organization", time.Now(), 0)
	require.NoError(t, err)

	status, body, err = scrape(t, "https://127.0.0.1:"+port, stranger)
	require.NoError(t, err)
	require.Equal(t, http.StatusForbidden, status)
	require.NotContains(t, body, "antler_served")
}

// antlerd may start before the network is configured.
func TestListenMetricsOnUnassignedAddress(t *testing.T) {
	listener, err := ListenMetrics(t.Context(), netip.MustParseAddr("192.0.2.77"))
	require.NoError(t, err)
	require.NoError(t, listener.Close())
}

func TestAlertsUseExportedMetrics(t *testing.T) {
	c := newCluster(t)
	require.NoError(t, c.node("n1").state.Create(t.Context(), resources.NewProvisionerStatus()))

	_, body, err := scrape(t, "http://127.0.0.1:"+c.serveMetrics("127.0.0.1:0"), nil)
	require.NoError(t, err)

	rules, err := os.ReadFile("../../deploy/kubernetes/monitoring/prometheusrule.yaml")
	require.NoError(t, err)

	used := regexp.MustCompile(`antler_\w+`).FindAllString(string(rules), -1)
	require.Greater(t, len(used), 10)

	for _, name := range used {
		require.Regexp(t, `(?m)^`+name+`[ {]`, body)
	}
}

func TestMetricsDescribesExportedMetrics(t *testing.T) {
	c := newCluster(t)
	require.NoError(t, c.node("n1").state.Create(t.Context(), resources.NewProvisionerStatus()))

	standby := resources.NewNodeReport("n2")
	standby.TypedSpec().Alive = true
	standby.TypedSpec().Report.Follower = resources.FollowerStatusSpec{Phase: resources.FollowerPhaseReady, MetaVersion: 70, Lag: 3}
	standby.TypedSpec().Report.Replica.MetaVersion = 73
	c.put(c.node("n1"), standby)

	_, body, err := scrape(t, "http://127.0.0.1:"+c.serveMetrics("127.0.0.1:0"), nil)
	require.NoError(t, err)
	require.Len(t, Metrics(), strings.Count(body, "# TYPE antler_"))

	for _, sample := range []string{`ready{node="n2"} 1`, `meta_version{node="n2"} 70`, `lag_changes{node="n2"} 3`} {
		require.Contains(t, body, "\nantler_follower_"+sample+"\n")
	}

	for _, sample := range []string{`replica_meta_version{node="n2"} 73`, `voter_voting{node="n2"} 1`, `voter_voting{node="n3"} 0`} {
		require.Contains(t, body, "\nantler_"+sample+"\n")
	}

	for _, m := range Metrics() {
		require.Contains(t, body, "# HELP "+m.Name+" "+m.Help+"\n# TYPE "+m.Name+" "+m.Type+"\n")

		for _, label := range m.Labels {
			require.Regexp(t, `(?m)^`+m.Name+`\{.*\b`+label+`="`, body)
		}
	}
}
