package command

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

type fakeDisks struct {
	antlerv1.UnimplementedDiskServiceServer
}

func photosDisk() *antlerv1.Disk {
	return &antlerv1.Disk{
		Device: "/dev/sdb", SizeBytes: 2 << 30, ConfiguredAs: "chunks", Links: []string{"/dev/disk/by-id/usb-A"},
		Signatures: []*antlerv1.DiskSignature{{Device: "/dev/sdb", Type: "ext4", Label: "photos\x1b"}},
	}
}

func (fakeDisks) ListDisks(context.Context, *antlerv1.ListDisksRequest) (*antlerv1.ListDisksResponse, error) {
	system := &antlerv1.Disk{Device: "/dev/sda", SizeBytes: 8 << 30, Unavailable: "is on the system disk"}

	return &antlerv1.ListDisksResponse{Node: "n2", Disks: []*antlerv1.Disk{system, photosDisk()}}, nil
}

func (fakeDisks) WipeDisk(_ context.Context, request *antlerv1.WipeDiskRequest) (*antlerv1.WipeDiskResponse, error) {
	return &antlerv1.WipeDiskResponse{
		Node: "n2", Disk: photosDisk(), ContentId: "ID", Destroyed: []string{"ext4 on /dev/sdb"},
		Done: request.GetDestroy() == "ID" && request.GetReason() != "", LastReplica: request.GetAllowLastReplica(),
	}, nil
}

func TestDiskList(t *testing.T) {
	code, out, errs := run(t, t.Context(), "", "-c", cluster(t), "disk", "list", "-n", "n2")
	require.Equal(t, exitOK, code, errs)
	require.Regexp(t, `n2 +/dev/sda .* is on the system disk`, out)
	require.Regexp(t, `n2 +/dev/sdb .* chunks +holds ext4 "photos\\x1b" +/dev/disk/by-id/usb-A`, out)
}

func TestDiskWipeWithoutTerminalIsDryRun(t *testing.T) {
	path := cluster(t)

	code, _, errs := run(t, t.Context(), "", "-c", path, "disk", "wipe", "/dev/sdb")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errs, "--node is required")

	code, out, errs := run(t, t.Context(), "", "-c", path, "disk", "wipe", "-n", "n2", "/dev/sdb")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, out, `/dev/disk/by-id/usb-A, configured as chunks

This permanently destroys:
  - ext4 on /dev/sdb

Nothing was changed. To proceed:
  antlerctl disk wipe -n n2 /dev/sdb --destroy ID --reason "..."
`)

	code, out, errs = run(t, t.Context(), "", "-c", path, "disk", "wipe", "-n", "n2", "/dev/sdb", "--destroy", "ID", "--reason", "old")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "/dev/sdb on n2 is now blank\n", out)
}

func TestDiskWipeAsksOnTerminal(t *testing.T) {
	path := cluster(t)

	for _, c := range []struct {
		typed, format string
		code          int
		want          string
	}{
		{"/dev/sdb\n", formatTable, exitOK, `Type "/dev/sdb" to wipe it: /dev/sdb on n2 is now blank`},
		{"y\n", formatTable, exitFailed, "not confirmed"},
		{"", formatTable, exitFailed, "not confirmed"},
		{"/dev/sdb\n", formatJSON, exitOK, `"done": false`},
	} {
		var out, errs bytes.Buffer

		code := Execute(t.Context(), Environment{
			Out: &out, Err: &errs, Terminal: strings.NewReader(c.typed), Now: time.Now, Getenv: func(string) string { return "" },
		}, []string{"-c", path, "disk", "wipe", "-n", "n2", "/dev/sdb", "-o", c.format})
		require.Equal(t, c.code, code, errs.String())
		require.Contains(t, errs.String()+out.String(), c.want)
	}
}

func TestDiskWipeOfLastReplicaNeedsOtherWords(t *testing.T) {
	argv := []string{"-c", cluster(t), "disk", "wipe", "-n", "n2", "/dev/sdb", "--allow-last-replica"}

	code, out, errs := run(t, t.Context(), "", argv...)
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, out, "/dev/sdb --allow-last-replica --destroy ID")

	for typed, want := range map[string]int{"/dev/sdb\n": exitFailed, "lose all files\n": exitOK} {
		var out, errs bytes.Buffer

		code := Execute(t.Context(), Environment{
			Out: &out, Err: &errs, Terminal: strings.NewReader(typed), Now: time.Now, Getenv: func(string) string { return "" },
		}, argv)
		require.Equal(t, want, code, errs.String())
		require.Equal(t, want == exitOK, strings.Contains(out.String(), "is now blank"))
	}
}
