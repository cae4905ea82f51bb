package talos

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"antler/api/config"
)

func TestSwitchoverOnDrain(t *testing.T) {
	damaged := errors.New("the file is empty")
	replicas := []config.Member{
		{Name: "n1", Roles: []config.Role{config.RoleMetadata}}, {Name: "n2", Roles: []config.Role{config.RoleMetadata}},
		{Name: "n3", Roles: []config.Role{config.RoleWitness}},
	}

	for name, c := range map[string]struct {
		node    string
		members []config.Member
		read    error
		fails   error
		stays   bool
		asked   []string
	}{
		"first replica":         {node: "n1", members: replicas, asked: []string{"n1"}},
		"second replica":        {node: "n2", members: replicas, asked: []string{"n2"}},
		"witness":               {node: "n3", members: replicas},
		"single node":           {node: "n1", members: replicas[:1]},
		"no shutdown":           {node: "n1", members: replicas, stays: true},
		"antlerd never started": {node: "n1", members: replicas, read: fs.ErrNotExist},
		"corrupt configuration": {node: "n1", members: replicas, read: damaged, fails: damaged},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			shutdownStarted := make(chan struct{})
			if c.stays {
				cancel()
			} else {
				close(shutdownStarted)
			}

			running := func() (*config.Config, error) {
				return &config.Config{Node: config.Node{Name: c.node}, Cluster: config.Cluster{Nodes: c.members}}, c.read
			}

			var asked []string

			err := switchoverOnDrain(ctx, shutdownStarted, running, func(_ context.Context, from string) error {
				asked = append(asked, from)

				return nil
			})
			require.Equal(t, c.fails, err)
			require.Equal(t, c.asked, asked)
		})
	}
}

func TestValidateReportsMissingConfiguration(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	load := func() (*config.Config, error) { return config.LoadFile(path, time.Now()) }
	service := newService(load, NewStageWatcher(Machine{}), zap.NewNop())
	require.ErrorIs(t, service.Validate(t.Context()), ErrUnconfigured)

	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.ErrorIs(t, service.Validate(t.Context()), ErrUnconfigured, "a removed document leaves an empty file")
}
