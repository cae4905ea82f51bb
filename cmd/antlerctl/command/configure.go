package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

const configureHelp = `Give nodes the configuration that "antlerctl gen config" made anew for them, one after
the other: the one that serves last. Each file says which node it is for.

It is checked whole before anything is touched. Most of what changes about the cluster
(its nodes and their addresses, certificates, backups) is taken over by antlerd alone,
and what the node runs goes on. For anything else the machine restarts in order, once
the cluster can do without it; --force has it restart all the same. Another floating
address takes --force and all nodes' files, and stops the service until all have it.

A node that has the configuration already is left alone, so it may be repeated. On Talos
the configuration is part of the machine's: talosctl patch mc.`

const (
	// configureWait is the default of --timeout, for one node.
	configureWait = 15 * time.Minute
	// configurePoll is between two looks at a node that takes over its configuration.
	configurePoll = time.Second
	// healthyWait is what a node gets to be healthy with it. More nodes may have to have
	// theirs first.
	healthyWait = time.Minute
)

func (a *app) nodeConfigure() *cobra.Command {
	force := false

	cmd := &cobra.Command{
		Use:     "configure FILE...",
		Short:   "Give nodes another configuration, one after the other",
		Long:    configureHelp,
		Example: "  antlerctl node configure home/n1.yaml home/n2.yaml home/n3.yaml",
		Args:    args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, given []string) error {
			// Before any node is bothered.
			files, err := readNodeFiles(given)
			if err != nil {
				return err
			}

			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.GetStatus, &antlerv1.GetStatusRequest{})
			if err != nil {
				return err
			}

			serving := reply.GetCluster().GetServing().GetNode()
			slices.SortStableFunc(files, func(x, y nodeFile) int { return last(x.node, serving) - last(y.node, serving) })

			for _, file := range files {
				err = a.configureInTurn(cmd.Context(), file, force)
				if err != nil {
					return fmt.Errorf("%s: %w", file.node, err)
				}
			}

			return nil
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "restart a machine though the cluster needs it")

	return cmd
}

// last is 1 for the one that comes last.
func last(node, serving string) int {
	if node == serving {
		return 1
	}

	return 0
}

// nodeFile is a node's configuration as it lies here.
type nodeFile struct {
	node    string
	content []byte
}

func readNodeFiles(paths []string) ([]nodeFile, error) {
	files := make([]nodeFile, 0, len(paths))

	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%w; nothing was done", err)
		}

		cfg, err := config.Load(content)
		if err == nil && cfg.Node.Name == "" {
			err = errors.New("it names no node")
		}

		if err != nil {
			return nil, fmt.Errorf("%s is not a node's configuration, as `antlerctl gen config` makes it: %w; nothing was done", path, err)
		}

		files = append(files, nodeFile{cfg.Node.Name, content})
	}

	return files, nil
}

// configureInTurn waits until the cluster can do without the node, if it has to.
func (a *app) configureInTurn(ctx context.Context, file nodeFile, force bool) error {
	ctx, cancel := a.deadline(ctx, configureWait)
	defer cancel()

	return a.inTurn(ctx, file.node, func(one *app) error {
		reply, err := one.configure(ctx, &antlerv1.ConfigureRequest{Config: file.content, Force: force})
		if err != nil {
			return err
		}

		return one.awaitConfigured(ctx, file, reply)
	})
}

func (a *app) configure(ctx context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()

	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.end()

	return antlerv1.NewNodeServiceClient(conn).Configure(ctx, request)
}

// configured is how it ended on one node.
type configured struct {
	Node string `json:"node"`
	// Changed is false where the node had the configuration already.
	Changed bool `json:"changed"`
	// Missing is what keeps the node from being healthy; other nodes may have to have
	// their configuration first.
	Missing string `json:"missing"`
}

// awaitConfigured waits until the node runs with it and is healthy.
func (a *app) awaitConfigured(ctx context.Context, file nodeFile, first *antlerv1.ConfigureResponse) error {
	if first.GetInForce() {
		return a.showResult(configured{a.node, false, first.GetMissing()}, a.node+": has this configuration already")
	}

	what := "antlerd starts anew"
	if first.GetRestartsMachine() {
		what = "the machine restarts"
	}

	a.note("%s: the configuration is written; %s", a.node, what)

	since := time.Time{}

	for {
		err := pause(ctx, configurePoll)
		if err != nil {
			return fmt.Errorf("it has not come back with its new configuration: %w: look at `antlerctl status`", err)
		}

		now, err := a.configure(ctx, &antlerv1.ConfigureRequest{Config: file.content, Check: true})
		if err != nil || !now.GetInForce() {
			continue // it is going down, or not back yet
		}

		if since.IsZero() {
			since = a.Now()
		}

		if now.GetMissing() == "" || a.Now().Sub(since) > healthyWait {
			text := a.node + ": the configuration is in force"
			if now.GetMissing() != "" {
				text += "; " + now.GetMissing()
			}

			return a.showResult(configured{a.node, true, now.GetMissing()}, text)
		}
	}
}
