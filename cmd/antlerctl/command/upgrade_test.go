package command

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/client"
)

func TestUpgradeValidatesArguments(t *testing.T) {
	code, _, errs := run(t, t.Context(), "", "node", "upgrade", "antler.img")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errs, "select a node with -n NODE")

	code, _, errs = run(t, t.Context(), "", "upgrade", "antler.img", "-n", "n1")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errs, "antlerctl node upgrade IMAGE -n NODE")

	code, _, errs = run(t, t.Context(), "", "node", "upgrade", filepath.Join(t.TempDir(), "gone.img"), "-n", "n1")
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, "open the image")

	// An invalid image is rejected before any node is contacted, and the error names no node.
	notImage := filepath.Join(t.TempDir(), "photo.jpg")
	require.NoError(t, os.WriteFile(notImage, []byte("photo"), 0o600))

	code, _, errs = run(t, t.Context(), "", "upgrade", notImage)
	require.Equal(t, exitFailed, code)
	require.Regexp(t, `^antlerctl: .*photo\.jpg is not a complete Antler image: .*: specify an Antler image, antler-VERSION-arm64\.img or \.img\.xz; nothing was changed\n$`, errs)

	// The image can become unreadable in the middle of a rolling upgrade, when nodes have already changed.
	_, err := imageOpener(notImage)()
	require.NotContains(t, err.Error(), "nothing was changed")
}

func TestUpgradeOutput(t *testing.T) {
	a := testApp()
	options := a.upgradeOptions()

	for _, p := range []client.Progress{
		{Stage: client.StageWaiting, Node: "n1", Detail: "n3 is unreachable"},
		{Stage: client.StageRebooting, Node: "n1", Slot: "b"},
		{Stage: client.StageTrial, Node: "n1", Slot: "b", Detail: "no quorum"},
	} {
		options.OnProgress(p)
	}

	require.Equal(t, "n1: waiting: n3 is unreachable\nn1: slot b written and verified; rebooting\nn1: running slot b on trial: no quorum\n", fmt.Sprint(a.Err))

	result := client.UpgradeResult{Node: "n1", Version: "v2", Slot: "b", Changed: true}
	require.NoError(t, options.OnResult(result))
	require.Equal(t, "n1: upgraded to version v2, in slot b\n", fmt.Sprint(a.Out))

	a.Out, a.output = &bytes.Buffer{}, formatJSON
	require.NoError(t, options.OnResult(result))
	require.JSONEq(t, `{"node": "n1", "version": "v2", "slot": "b", "changed": true}`, fmt.Sprint(a.Out))
}
