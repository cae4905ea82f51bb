package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

func (a *app) kubeconfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kubeconfig",
		Short:   "Get k3s's kubeconfig from a node, or give the nodes one",
		Example: "  antlerctl kubeconfig get > k3s.yaml",
	}
	cmd.AddCommand(a.kubeconfigGet(), a.kubeconfigSet())

	return cmd
}

func (a *app) kubeconfigGet() *cobra.Command {
	return &cobra.Command{
		Use:   "get",
		Short: "Print the kubeconfig of a k3s server, for kubectl",
		Long: `Print the kubeconfig that a k3s server on a node has written for administrators, with the
node's address in it. It is asked of the nodes in turn, or of the one that --node names.
Whoever has it may do everything in that Kubernetes: keep it as you do admin.yaml.`,
		Example: "  antlerctl kubeconfig get > k3s.yaml\n  KUBECONFIG=$PWD/k3s.yaml kubectl get nodes",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := a.firstKubeconfig(cmd.Context())
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error {
				_, err := w.Write(reply.GetKubeconfig())

				return err
			})
		},
	}
}

// firstKubeconfig is that of the node that was named, or of the first one that has any.
func (a *app) firstKubeconfig(ctx context.Context) (*antlerv1.GetKubeconfigResponse, error) {
	ask := func(node string) (*antlerv1.GetKubeconfigResponse, error) {
		return call(passedOn(ctx, node), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.GetKubeconfig, &antlerv1.GetKubeconfigRequest{})
	}

	if a.node != "" {
		return ask("") // it is asked itself
	}

	alive, _, err := a.nodes(ctx)
	if err != nil {
		return nil, err
	}

	var failed failures

	for _, node := range alive {
		reply, err := ask(node)
		if err == nil {
			return reply, nil
		}

		failed = append(failed, nodeError{node, err})
	}

	return nil, failed.err("get the kubeconfig")
}

func (a *app) kubeconfigSet() *cobra.Command {
	return &cobra.Command{
		Use:   "set FILE",
		Short: "Give the metadata nodes the kubeconfig with which claims become volumes",
		Long: `Give each node that may serve the kubeconfig with which it makes volumes for claims, or
only the one that --node names. It goes where kubernetes.kubeconfig of the cluster file
says, and is used without a restart. It is checked first: it must have all that it needs
inside, and check the certificate of the API server. A node with a k3s server keeps the one
that k3s writes, unless the cluster file names another place.`,
		Example: "  antlerctl kubeconfig set antler-csi.kubeconfig\n  kubectl config view --flatten --minify --raw | antlerctl kubeconfig set -",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, given []string) error {
			raw, err := readOr(cmd.InOrStdin(), given[0])
			if err != nil {
				return fmt.Errorf("read the kubeconfig: %w", err)
			}

			return a.setKubeconfig(cmd.Context(), &antlerv1.SetKubeconfigRequest{Kubeconfig: raw})
		},
	}
}

// readOr reads the file, or what is piped in where it is called "-".
func readOr(piped io.Reader, path string) ([]byte, error) {
	if path == "-" {
		return io.ReadAll(piped)
	}

	return os.ReadFile(path)
}

func (a *app) setKubeconfig(ctx context.Context, request *antlerv1.SetKubeconfigRequest) error {
	nodes, err := a.metadataNodes(ctx)
	if err != nil {
		return err
	}

	var failed failures

	for _, node := range nodes {
		reply, err := call(passedOn(ctx, node), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.SetKubeconfig, request)
		if err != nil {
			failed = append(failed, nodeError{node, err})

			continue
		}

		err = a.show(reply, func(w io.Writer) error { return showKubeconfigSet(w, reply) })
		if err != nil {
			return err
		}
	}

	return failed.err("give the nodes the kubeconfig")
}

func showKubeconfigSet(w io.Writer, reply *antlerv1.SetKubeconfigResponse) error {
	said := "%s has it, at %s\n"
	if reply.GetKept() {
		said = "%s keeps that of its k3s server, %s\n"
	}

	_, err := fmt.Fprintf(w, said, reply.GetNode(), reply.GetPath())

	return err
}

// metadataNodes are the nodes that may serve, or the one that was named.
func (a *app) metadataNodes(ctx context.Context) ([]string, error) {
	if a.node != "" {
		return []string{""}, nil // it is asked itself
	}

	reply, err := call(ctx, a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.GetStatus, &antlerv1.GetStatusRequest{})
	if err != nil {
		return nil, err
	}

	var nodes []string

	for _, node := range reply.GetCluster().GetNodes() {
		if slices.Contains(node.GetRoles(), string(config.RoleMetadata)) {
			nodes = append(nodes, node.GetName())
		}
	}

	return nodes, nil
}
