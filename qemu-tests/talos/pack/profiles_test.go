package main

import (
	"os"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/imager/profile"
	"github.com/siderolabs/talos/pkg/machinery/config/merge"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// resolveProfile loads one of the extension's profiles strictly, and completes it as the imager's handleProf does.
func resolveProfile(t *testing.T, name string) profile.Profile {
	t.Helper()
	text, err := os.ReadFile("../../../extension/profiles/" + name + ".yaml")
	require.NoError(t, err)
	values := map[string]string{"ARCH": "arm64", "BOARD": "rpi_5", "DRBD": "drbd:1", "OVERLAY": "overlay:1"}
	decoder := yaml.NewDecoder(strings.NewReader(os.Expand(string(text), func(key string) string { return values[key] })))
	decoder.KnownFields(true)
	var own profile.Profile
	require.NoError(t, decoder.Decode(&own))

	// The overlay's base profile is a disk image for the metal platform, like Talos's own "metal".
	base, known := profile.Default[strings.Replace(own.BaseProfileName, "rpi_5", "metal", 1)]
	require.True(t, known, own.BaseProfileName)
	base = base.DeepCopy()
	require.NoError(t, merge.Merge(&base, &own))
	base.Version = "v1.13.0"
	base.Output.FillDefaults(base.Arch, base.Version, false)
	require.NoError(t, base.Validate())
	require.Equal(t, []profile.ContainerAsset{{OCIPath: "/extension/oci"}, {ImageRef: "drbd:1"}}, base.Input.SystemExtensions)
	return base
}

func TestImagerAcceptsProfiles(t *testing.T) {
	overlay := &profile.OverlayOptions{Name: "rpi_5", Image: profile.ContainerAsset{ImageRef: "overlay:1"}}

	installer := resolveProfile(t, "installer")
	require.Equal(t, "installer-arm64.tar", installer.OutputPath())

	piInstaller := resolveProfile(t, "pi-installer")
	require.Equal(t, overlay, piInstaller.Overlay)
	require.Equal(t, overlay.Image, piInstaller.Input.OverlayInstaller)

	card := resolveProfile(t, "pi-card")
	require.Equal(t, overlay, card.Overlay)
	require.Equal(t, "metal-arm64.raw", card.OutputPath())
}
