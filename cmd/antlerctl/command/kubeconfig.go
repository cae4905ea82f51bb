package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/api/config"
)

func (a *app) kubeconfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kubeconfig",
		Short:   "Get or set a kubeconfig",
		Example: "  antlerctl kubeconfig get > k3s.yaml",
	}
	cmd.AddCommand(a.kubeconfigGet(), a.kubeconfigSet())

	return cmd
}

func (a *app) kubeconfigGet() *cobra.Command {
	return &cobra.Command{
		Use:   "get",
		Short: "Print the admin kubeconfig of a k3s server",
		Long: `Print the admin kubeconfig of the k3s server on a node, with the node's address in it. The
command tries each node in turn, or only the one selected with --node. The kubeconfig
grants full access to that Kubernetes cluster: protect it like admin.yaml.`,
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

// firstKubeconfig returns the kubeconfig of the selected node, or of the first node that has one.
func (a *app) firstKubeconfig(ctx context.Context) (*antlerv1.GetKubeconfigResponse, error) {
	ask := func(node string) (*antlerv1.GetKubeconfigResponse, error) {
		return call(client.ForwardTo(ctx, node), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.GetKubeconfig, &antlerv1.GetKubeconfigRequest{})
	}

	if a.node != "" {
		return ask("") // the connection already goes to a.node
	}

	alive, _, err := a.nodesByReachability(ctx)
	if err != nil {
		return nil, err
	}

	var failed nodeErrors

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
		Short: "Install the provisioner's kubeconfig on the metadata nodes",
		Long: `Install the kubeconfig that antlerd uses to provision volumes for claims, on every metadata
node or on the one selected with --node. It is stored at the path in kubernetes.kubeconfig
of the cluster file, and takes effect without a restart. It is validated first: it must be
self-contained, and must verify the API server's certificate. A node that runs a k3s server
keeps the kubeconfig that k3s writes, unless the cluster file sets another path. Each node
keeps the replaced kubeconfig next to the new one, with the suffix .previous.`,
		Example: "  antlerctl kubeconfig set antler-csi.kubeconfig\n  kubectl config view --flatten --minify --raw | antlerctl kubeconfig set -",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			raw, err := readFileOrStdin(cmd.InOrStdin(), argv[0])
			if err != nil {
				return fmt.Errorf("read the kubeconfig: %w", err)
			}

			return a.setKubeconfig(cmd.Context(), &antlerv1.SetKubeconfigRequest{Kubeconfig: raw})
		},
	}
}

// readFileOrStdin reads the file at path, or stdin if path is "-". It refuses more than a kubeconfig can need.
func readFileOrStdin(stdin io.Reader, path string) ([]byte, error) {
	const maxSize = 1 << 20

	from := stdin

	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer file.Close()

		from = file
	}

	raw, err := io.ReadAll(io.LimitReader(from, maxSize+1))
	if len(raw) > maxSize {
		return nil, fmt.Errorf("the input exceeds the limit of %d MiB: check that it is the right file", maxSize>>20)
	}

	return raw, err
}

func (a *app) setKubeconfig(ctx context.Context, request *antlerv1.SetKubeconfigRequest) error {
	nodes, err := a.metadataNodes(ctx)
	if err != nil {
		return err
	}

	var failed nodeErrors

	for _, node := range nodes {
		reply, err := call(client.ForwardTo(ctx, node), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.SetKubeconfig, request)
		if err != nil {
			failed = append(failed, nodeError{node, err})

			continue
		}

		err = a.show(reply, func(w io.Writer) error { return showKubeconfigSet(w, reply) })
		if err != nil {
			return err
		}
	}

	return failed.err("set the kubeconfig")
}

func showKubeconfigSet(w io.Writer, reply *antlerv1.SetKubeconfigResponse) error {
	format := "%s: kubeconfig written to %s\n"
	if reply.GetKept() {
		format = "%s: kept the kubeconfig of its k3s server, %s\n"
	}

	_, err := fmt.Fprintf(w, format, reply.GetNode(), reply.GetPath())

	return err
}

// metadataNodes returns the names of the metadata nodes. With --node it returns one empty name.
func (a *app) metadataNodes(ctx context.Context) ([]string, error) {
	if a.node != "" {
		return []string{""}, nil // the connection already goes to a.node
	}

	cluster, err := a.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}

	var nodes []string

	for _, node := range cluster.GetNodes() {
		if slices.Contains(node.GetRoles(), string(config.RoleMetadata)) {
			nodes = append(nodes, node.GetName())
		}
	}

	return nodes, nil
}
