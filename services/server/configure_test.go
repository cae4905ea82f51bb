package server

import (
	"errors"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// fakeConfiguration parses every file except "bad" as next.
type fakeConfiguration struct {
	mu        sync.Mutex
	next      config.Config
	replaced  []byte
	restarted int
}

func (f *fakeConfiguration) Check(raw []byte) (*config.Config, error) {
	if string(raw) == "bad" {
		return nil, errors.New("cluster.nodes: there are none")
	}

	next := f.next

	return &next, nil
}

func (f *fakeConfiguration) Replace(raw []byte) error {
	f.replaced = raw

	return nil
}

func (f *fakeConfiguration) Restart() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.restarted++

	return nil
}

func (f *fakeConfiguration) restarts() int {
	f.mu.Lock()
	defer f.mu.Unlock()

	return f.restarted
}

// configurable starts a cluster in which n2 is offered its own configuration, modified by change.
func configurable(t *testing.T, change func(*config.Config)) (*fakeConfiguration, antlerv1.NodeServiceClient) {
	t.Helper()

	host := &fakeConfiguration{}
	c := newClusterWith(t, func(o *Options) {
		if o.Config.Node.Name == "n2" {
			host.next, o.Configuration = *o.Config, host
			change(&host.next)
		}
	})
	c.serve("n1", 5)

	return host, antlerv1.NewNodeServiceClient(c.dial("n2", c.files.Admin))
}

func withAnotherCertificate(c *config.Config) { c.PKI.Cert += "\n" }

func withAnotherFloatingAddress(c *config.Config) {
	c.Cluster.Floating = []netip.Prefix{netip.MustParsePrefix("10.99.0.99/24")}
}

func TestConfigureChangesFloatingAddressWithForce(t *testing.T) {
	host, client := configurable(t, withAnotherFloatingAddress)

	reply, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Force: true})
	require.NoError(t, err)
	require.True(t, reply.RestartsMachine)
	require.Equal(t, "new", string(host.replaced))
}

func TestConfigureRestartsOnlyAntlerd(t *testing.T) {
	host, client := configurable(t, withAnotherCertificate)

	plan, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Check: true})
	require.NoError(t, err)
	require.False(t, plan.InForce)
	require.False(t, plan.RestartsMachine)
	require.Nil(t, host.replaced)

	_, err = client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new")})
	require.NoError(t, err)
	require.Equal(t, "new", string(host.replaced))
	require.Eventually(t, func() bool { return host.restarts() == 1 }, 10*time.Second, time.Millisecond)
}

func TestConfigureSkipsUnchangedConfiguration(t *testing.T) {
	host, client := configurable(t, func(*config.Config) {})

	reply, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("same")})
	require.NoError(t, err)
	require.True(t, reply.InForce)
	require.Nil(t, host.replaced)
}

func TestConfigureErrors(t *testing.T) {
	for _, tc := range []struct {
		name, file string
		change     func(*config.Config)
		reason     string
		message    string
	}{
		{"invalid file", "bad", withAnotherCertificate, "CONFIG_REFUSED", "there are none"},
		{"another node", "n1's", func(c *config.Config) { c.Node.Name = "n1" }, "CONFIG_REFUSED", "it describes n1 of cluster"},
		{"another cluster", "new", func(c *config.Config) { c.Cluster.ID = "other" }, "CONFIG_REFUSED", "(ID other)"},
		{"another CA", "new", func(c *config.Config) { c.PKI.CA += "\n" }, "CONFIG_REFUSED", "another CA"},
		{"replica removed", "new", func(c *config.Config) {
			c.Cluster.Nodes = []config.Member{{Name: "n2", Roles: []config.Role{config.RoleWitness}}}
		}, "REPLICA_THERE", "n1 holds a replica, but has none"},
		{"floating address changed", "new", withAnotherFloatingAddress, "FLOATING_ADDRESS_CHANGES", "from 10.5.0.250 to 10.99.0.99"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			host, client := configurable(t, tc.change)

			_, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte(tc.file)})
			require.Equal(t, tc.reason, reasonOf(t, err))
			require.ErrorContains(t, err, tc.message)
			require.Nil(t, host.replaced)
		})
	}

	c := newCluster(t)
	_, err := antlerv1.NewNodeServiceClient(c.dial("n1", c.files.Admin)).Configure(t.Context(), &antlerv1.ConfigureRequest{})
	require.Equal(t, codes.Unimplemented, status.Code(err), "the host system manages the configuration")
}

func TestConfigureCheckReportsChangesAndRefusal(t *testing.T) {
	host, client := configurable(t, withAnotherFloatingAddress)

	for _, force := range []bool{false, true} {
		plan, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Check: true, Force: force})
		require.NoError(t, err)
		require.True(t, plan.RestartsMachine)
		require.Len(t, plan.Changes, 1)
		require.Equal(t, []string{"cluster.floating", "10.99.0.99/24"}, []string{plan.Changes[0].Path, plan.Changes[0].To})
		require.Equal(t, force, plan.Refusal == "", plan.Refusal)
	}

	require.Nil(t, host.replaced)
	require.Zero(t, host.restarts())
}
