package csidriver

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"antler/services/volume"
)

func open(t *testing.T, path string) *os.File {
	t.Helper()

	f, err := os.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })

	return f
}

// listTree returns every path below dir.
func listTree(t *testing.T, dir string) []string {
	t.Helper()

	var out []string

	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		out = append(out, path)

		return err
	}))

	return out
}

// unsafeNames returns names that would be dangerous as part of a path.
func unsafeNames(outside string) []string {
	return []string{
		"..", ".", "../..", "../outside", "../../outside", "/etc", outside, "a/../../b", "a/b", ".archive", ".snapshots",
		".creating-a", "a\x00b", "a\nb", "-rf", "volumes/../..", "..%2f..", "${pv.name}", strings.Repeat("../", 80),
	}
}

// No RPC lets a handle escape the volumes directory.
func TestUnsafeHandlesAreRejected(t *testing.T) {
	fx := newFixture(t)
	outside := filepath.Join(fx.root, "outside")
	require.NoError(t, os.MkdirAll(filepath.Join(outside, "data"), 0o755))

	handle := fx.create(t, "pvc-1", nil)
	before := listTree(t, fx.root)

	for _, name := range unsafeNames(outside) {
		for _, input := range []string{name, name + ":" + uuid.NewString(), "pvc-1:" + name, handle + "/" + name, handle + name, ":" + name} {
			for call, err := range fx.callEachControllerRPC(t, input) {
				switch call {
				case "delete", "unpublish", "deleteSnapshot":
					require.NoError(t, err, "%s %q", call, input)
				default:
					requireCode(t, codes.NotFound, err, call, input)
				}
			}

			for call, err := range callEachNodeRPC(t, fx.n1, input, filepath.Join(fx.n1.KubeletDir, "staging"), filepath.Join(fx.n1.KubeletDir, "pod")) {
				if !strings.HasPrefix(call, "un") {
					requireCode(t, codes.NotFound, err, call, input)
				}
			}

			none, err := fx.controller.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{SnapshotId: input})
			require.NoError(t, err)
			require.Empty(t, none.GetEntries())
		}
	}

	require.Equal(t, before, listTree(t, fx.root))
	require.Empty(t, fx.mounter.mounts)
}

func callEachNodeRPC(t *testing.T, n *NodeServer, handle, staging, target string) map[string]error {
	t.Helper()

	ctx, out := t.Context(), map[string]error{}
	_, out["stage"] = n.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{VolumeId: handle, StagingTargetPath: staging, VolumeCapability: capability(rwx)})
	_, out["publish"] = n.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{VolumeId: handle, StagingTargetPath: staging, TargetPath: target, VolumeCapability: capability(rwx)})
	_, out["stats"] = n.NodeGetVolumeStats(ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: target})
	_, out["expand"] = n.NodeExpandVolume(ctx, &csi.NodeExpandVolumeRequest{VolumeId: handle, VolumePath: target})
	_, out["unpublish"] = n.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: handle, TargetPath: target})
	_, out["unstage"] = n.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: staging})

	return out
}

// Any CSI name of a volume or snapshot maps to a unique valid name, and nothing else is modified.
func TestUnsafeNamesAreHashed(t *testing.T) {
	fx := newFixture(t)
	outside := filepath.Join(fx.root, "outside")
	require.NoError(t, os.Mkdir(outside, 0o755))

	source := fx.create(t, "pvc-1", nil)
	seen := map[string]bool{}

	for _, input := range unsafeNames(outside) {
		created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{Name: input, VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}})
		require.NoError(t, err, "%q", input)

		h, err := ParseHandle(created.GetVolume().GetVolumeId())
		require.NoError(t, err)
		require.NoError(t, volume.CheckName(h.Name))
		require.False(t, seen[h.Name], "name collision")

		seen[h.Name] = true

		taken, err := fx.controller.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: input, SourceVolumeId: source})
		require.NoError(t, err)

		_, err = ParseHandle(taken.GetSnapshot().GetSnapshotId())
		require.NoError(t, err)
	}

	entries, err := os.ReadDir(fx.root)
	require.NoError(t, err)
	require.Len(t, entries, 2, "outside and volumes")
	require.Empty(t, listTree(t, outside)[1:])
}

// Neither a template nor the values from a claim can produce a path.
func TestUnsafeTemplatesAreRejected(t *testing.T) {
	fx := newFixture(t)
	before := listTree(t, fx.root)

	for _, input := range unsafeNames("/tmp") {
		for _, parameters := range []map[string]string{
			{paramNameTemplate: input + "/${pv.name}", paramPV: "pvc-1"},
			{paramNameTemplate: "${pv.name}" + input, paramPV: "pvc-1"},
			{paramNameTemplate: "${pvc.name}-${pv.name}", paramPV: "pvc-1", paramClaim: input},
			{paramNameTemplate: "${pvc.namespace}${pv.name}", paramPV: "pvc-1", paramNamespace: input},
			{paramNameTemplate: "${pv.name}", paramPV: input},
		} {
			created, err := fx.controller.CreateVolume(t.Context(), &csi.CreateVolumeRequest{
				Name: "pvc-1", VolumeCapabilities: []*csi.VolumeCapability{capability(rwx)}, Parameters: parameters,
			})
			if err == nil {
				// Some are harmless, such as "a.b" or a second ${pv.name}.
				h, parseErr := ParseHandle(created.GetVolume().GetVolumeId())
				require.NoError(t, parseErr)
				require.Contains(t, h.Name, "pvc-1")

				continue
			}

			require.Equal(t, codes.InvalidArgument, status.Code(err), "%v: %v", parameters, err)
		}
	}

	after := listTree(t, fx.root)
	for _, path := range after {
		if !strings.HasPrefix(path, filepath.Join(fx.root, "volumes")) {
			require.Contains(t, before, path)
		}
	}
}

// The driver mounts and unmounts only clean paths below kubelet's directory.
func TestUnsafeTargetPathsAreRejected(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	kubelet := fx.n1.KubeletDir
	good := filepath.Join(kubelet, "staging")
	require.NoError(t, stage(t, fx.n1, handle, rwx))

	for _, input := range []string{
		"", "/", "/etc", "etc", "staging", kubelet, kubelet + "/", kubelet + "/..", kubelet + "/../x", kubelet + "/a/../../x", kubelet + "x/a",
		kubelet + "//a", kubelet + "/a/", kubelet + "/a/./b", kubelet + "/a\x00b",
	} {
		for call, err := range callEachNodeRPC(t, fx.n1, handle, input, input) {
			want := codes.InvalidArgument
			if (call == "stats" || call == "expand") && input != "" {
				want = codes.NotFound // nothing is mounted there
			}

			requireCode(t, want, err, call, input)
		}

		_, err := fx.n1.NodePublishVolume(t.Context(), &csi.NodePublishVolumeRequest{
			VolumeId: handle, StagingTargetPath: good, TargetPath: input, VolumeCapability: capability(rwx),
		})
		requireCode(t, codes.InvalidArgument, err, input)
	}

	require.Len(t, fx.mounter.mounts, 1)
}

// An accepted handle is one path component and a UUID, and it round-trips.
func FuzzParseHandle(f *testing.F) {
	for _, seed := range append(unsafeNames("/tmp"), "pvc-1:6f1f5f0e-8b1c-4d0a-9c39-0a2f4b1d7e11", "a:b", "a:b:c", ":") {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		h, err := ParseHandle(text)
		if err != nil {
			return
		}

		if h.String() != text {
			t.Fatalf("%q round-tripped to %q", text, h)
		}

		if strings.ContainsAny(text, "/\\\x00 ") || strings.Contains(text, "..") || filepath.Base(h.Name) != h.Name || h.Name[0] == '.' {
			t.Fatalf("%q is not a single path component", text)
		}
	})
}

// A template yields only valid volume names, and different names for two persistent volumes of the same claim.
func FuzzTemplate(f *testing.F) {
	for _, seed := range unsafeNames("/tmp") {
		f.Add(seed, seed, seed, seed)
		f.Add("${pv.name}", seed, seed, seed)
		f.Add("${pvc.namespace}-${pvc.name}-${pv.name}", "db", seed, "pvc-1")
	}

	f.Fuzz(func(t *testing.T, text, claim, namespace, pv string) {
		template, err := ParseTemplate(text)
		if err != nil {
			return
		}

		parameters := map[string]string{paramClaim: claim, paramNamespace: namespace, paramPV: pv}

		name, err := template.render(parameters)
		if err != nil {
			return
		}

		if volume.CheckName(name) != nil || strings.HasPrefix(name, hashPrefix) {
			t.Fatalf("template %q produced the invalid name %q", text, name)
		}

		// Keep the length: all persistent volume names have the form pvc-UUID.
		parameters[paramPV] = pv[:len(pv)-1] + string('a'+(pv[len(pv)-1]+1)%26)

		if other, err := template.render(parameters); err == nil && other == name {
			t.Fatalf("template %q produced %q for two volumes", text, name)
		}
	})
}

// Every CSI name maps deterministically to a valid volume name.
func FuzzName(f *testing.F) {
	for _, seed := range append(unsafeNames("/tmp"), "csi-", "pvc-1") {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		name := safeName(text)
		if volume.CheckName(name) != nil || name != safeName(text) {
			t.Fatalf("safeName(%q) = %q, which is invalid or not deterministic", text, name)
		}

		if name != text && safeName(name) == name {
			t.Fatalf("%q and %q map to the same name", text, name)
		}
	})
}
