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
	"antler/services/authority/fsm"
)

// fakeConfiguration takes what next is for any file but "bad".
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

// configurable has n2 take another configuration: its own, after change.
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

func TestAnotherFloatingAddressIsTakenByForce(t *testing.T) {
	host, client := configurable(t, withAnotherFloatingAddress)

	reply, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("new"), Force: true})
	require.NoError(t, err)
	require.True(t, reply.RestartsMachine)
	require.Equal(t, "new", string(host.replaced))
}

func TestConfigureRestartsAntlerdAlone(t *testing.T) {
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

func TestConfigureLeavesWhatIsInForceAlone(t *testing.T) {
	host, client := configurable(t, func(*config.Config) {})

	reply, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte("same")})
	require.NoError(t, err)
	require.True(t, reply.InForce)
	require.Nil(t, host.replaced)
}

func TestConfigureIsRefused(t *testing.T) {
	for _, tc := range []struct {
		name, file string
		change     func(*config.Config)
		reason     string
		says       string
	}{
		{"for a file that is wrong", "bad", withAnotherCertificate, "CONFIG_REFUSED", "there are none"},
		{"for another node's", "n1's", func(c *config.Config) { c.Node.Name = "n1" }, "CONFIG_REFUSED", "this is the configuration of n1"},
		{"for another cluster's", "new", func(c *config.Config) { c.Cluster.ID = "other" }, "CONFIG_REFUSED", "of cluster other"},
		{"where it takes away a replica", "new", func(c *config.Config) {
			c.Cluster.Nodes = []config.Member{{Name: "n2", Roles: []config.Role{config.RoleWitness}}}
		}, "REPLICA_THERE", "on n1, which has none"},
		{"for another floating address", "new", withAnotherFloatingAddress, "FLOATING_ADDRESS_CHANGES", "would be 10.99.0.99 instead of"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			host, client := configurable(t, tc.change)

			_, err := client.Configure(t.Context(), &antlerv1.ConfigureRequest{Config: []byte(tc.file)})
			require.Equal(t, tc.reason, reasonOf(t, err))
			require.ErrorContains(t, err, tc.says)
			require.Nil(t, host.replaced)
		})
	}

	c := newCluster(t)
	_, err := antlerv1.NewNodeServiceClient(c.dial("n1", c.files.Admin)).Configure(t.Context(), &antlerv1.ConfigureRequest{})
	require.Equal(t, codes.Unimplemented, status.Code(err), "the system has it")
}

// Others have taken its vote, and it still has the voters of before.
func TestOnlyWhoVotesMustNotForgetIt(t *testing.T) {
	quorum := &fakeAuthority{refuse: &fsm.Rejection{Code: fsm.ErrCannotChangeVoters, Detail: "the voters are n1, n2 elsewhere"}}

	for name, votes := range map[string]bool{"n2": true, "n3": false} {
		running := &config.Config{Node: config.Node{Name: name}}
		running.Cluster.Nodes = []config.Member{{Name: name, Roles: []config.Role{config.RoleWitness}}}
		next := &config.Config{Node: running.Node}
		next.Cluster.Nodes = []config.Member{{Name: name, Roles: []config.Role{config.RoleClient}}}

		err := (&nodeService{server: &Server{options: Options{Config: running, Voters: quorum}}}).keepsVote(t.Context(), next)
		require.Equal(t, votes, err != nil, "%s: %v", name, err)
	}
}
