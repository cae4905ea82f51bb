package command

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
)

const diskListHelp = `List the disks, partitions and chunk directories of all nodes, or of one with --node.

NAME is the stable name to use in the cluster file. For a chunk store, USED counts all data
on its file system, and FREE is what chunks can still take. Errors and unreachable nodes
are listed below the table.`

func (a *app) diskList() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List the disks of all nodes, with their use and errors",
		Long:    diskListHelp,
		Example: "  antlerctl disk list\n  antlerctl disk list -n n1",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			request := &antlerv1.ListDisksRequest{AllNodes: a.node == ""}

			reply, err := call(cmd.Context(), a, antlerv1.NewDiskServiceClient, antlerv1.DiskServiceClient.ListDisks, request)
			if err != nil {
				return err
			}

			nodes := reply.GetNodes()
			if len(nodes) == 0 {
				nodes = append(nodes, reply)
			}

			return a.show(reply, func(w io.Writer) error { return showDisks(w, nodes) })
		},
	}
}

func showDisks(w io.Writer, nodes []*antlerv1.ListDisksResponse) error {
	rows := [][]string{{"NODE", "DEVICE", "SIZE", "USED", "FREE", "CHUNKS", "CONFIGURED", "STATE", "NAME"}}

	var problems []string

	for _, node := range nodes {
		for _, store := range node.GetStores() {
			rows = append(rows, chunkStoreRow(node.GetNode(), store))
			where := node.GetNode() + " " + store.GetName() + ": "

			if store.GetError() != "" {
				problems = append(problems, where+store.GetError())
			}

			if at := store.GetLastErrorTime(); at != nil {
				problems = append(problems, where+"last I/O or checksum error at "+at.AsTime().Format(time.RFC3339))
			}
		}

		for _, disk := range node.GetDisks() {
			if !slices.ContainsFunc(node.GetStores(), func(s *antlerv1.ChunkStore) bool { return s.GetDevice() == disk.GetDevice() }) {
				rows = append(rows, []string{
					node.GetNode(), disk.GetDevice(), formatSize(disk.GetSizeBytes()), "", "", "", disk.GetConfiguredAs(), diskState(disk),
					strings.Join(disk.GetLinks(), " "),
				})
			}
		}

		if node.GetError() != "" {
			problems = append(problems, node.GetNode()+": cannot list its disks: "+node.GetError())
		}
	}

	err := table(w, rows)
	if err == nil && len(problems) > 0 {
		_, err = fmt.Fprintf(w, "\n%s\n", strings.Join(problems, "\n"))
	}

	return err
}

func chunkStoreRow(node string, store *antlerv1.ChunkStore) []string {
	figures, configured := make([]string, 4), "chunks"

	if store.GetSizeBytes() > 0 {
		figures = []string{
			formatSize(store.GetSizeBytes()), formatSize(store.GetUsedBytes()), formatSize(store.GetFreeBytes()), strconv.FormatUint(store.GetChunks(), 10),
		}
	}

	if store.GetHoldsReplica() {
		configured = "replica,chunks"
	}

	return slices.Concat([]string{node, store.GetDevice()}, figures, []string{configured, chunkStoreState(store), store.GetName()})
}

func chunkStoreState(store *antlerv1.ChunkStore) string {
	if resources.StoreState(store.GetState()) == resources.StoreDraining {
		return fmt.Sprintf("draining (chunks left: %d)", store.GetRemainingChunks())
	}

	return store.GetState()
}

// diskState summarizes a device's use or its own content. Partitions have their own rows.
func diskState(disk *antlerv1.Disk) string {
	if disk.GetBlank() {
		return "is blank"
	}

	var content []string

	for _, signature := range disk.GetSignatures() {
		word := signature.GetType()
		if signature.GetLabel() != "" {
			word += fmt.Sprintf(" %q", signature.GetLabel())
		}

		if signature.GetDevice() == disk.GetDevice() && !slices.Contains(content, word) {
			content = append(content, word)
		}
	}

	return cmp.Or(disk.GetUnavailable(), "holds "+cmp.Or(strings.Join(content, ", "), "unknown data"))
}
