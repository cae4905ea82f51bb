package command

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"antler/api/client"
	"antler/api/config"
	"antler/api/constants"
)

// defaultTimeout is the default of --timeout.
const defaultTimeout = client.CallTimeout

// newClient returns the API client that the global flags select. Without a client configuration it uses the unix socket
// of the local node.
func (a *app) newClient() (*client.Client, error) {
	path, err := a.configPath()
	if err != nil {
		return nil, err
	}

	var c *client.Client

	if path == "" {
		c, err = localClient()
	} else {
		c, err = client.Load(path)
	}

	if err != nil {
		return nil, err
	}

	return c.WithNode(a.node).WithClock(a.Now), nil
}

func localClient() (*client.Client, error) {
	_, err := os.Stat(constants.APISocket)
	if err != nil {
		return nil, reasonError{
			errors.New("no client configuration: set --config or $ANTLERCONFIG, or create ~/.antler/config.yaml (`antlerctl gen config` generates admin.yaml)"),
			codes.FailedPrecondition, "NO_CONFIGURATION",
		}
	}

	return client.NewLocal(constants.APISocket), nil
}

// connect returns a connection to the first node that responds.
func (a *app) connect(ctx context.Context) (*client.Conn, error) {
	c, err := a.newClient()
	if err != nil {
		return nil, err
	}

	return c.Connect(ctx)
}

// closeConn closes conn and ignores the error, which cannot change the result of a command.
func closeConn(conn *client.Conn) { _ = conn.Close() }

// configPath returns the path of the client configuration, or "" if there is none.
func (a *app) configPath() (string, error) {
	for _, path := range []string{a.config, a.Getenv("ANTLERCONFIG")} {
		if path != "" {
			return path, nil
		}
	}

	// Windows sets USERPROFILE instead of HOME.
	home := cmp.Or(a.Getenv("HOME"), a.Getenv("USERPROFILE"))
	if home == "" {
		return "", nil
	}

	path := filepath.Join(home, ".antler", "config.yaml")

	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}

	return path, err
}

func (a *app) completeNodes(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	path, err := a.configPath()
	if err != nil || path == "" {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	cfg, err := config.LoadClient(path)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	var names []string

	for _, endpoint := range cfg.Endpoints {
		names = append(names, endpoint.Node)
	}

	slices.Sort(names)

	return names, cobra.ShellCompDirectiveNoFileComp
}

// withTimeout applies --timeout to ctx, or fallback if the flag is not set. A fallback of 0 means no timeout.
func (a *app) withTimeout(ctx context.Context, fallback time.Duration) (context.Context, context.CancelFunc) {
	switch {
	case a.timeout > 0:
		return context.WithTimeout(ctx, a.timeout)
	case fallback > 0:
		return context.WithTimeout(ctx, fallback)
	default:
		return context.WithCancel(ctx)
	}
}
