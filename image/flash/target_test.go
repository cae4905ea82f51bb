package flash

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
)

func TestNamesDevice(t *testing.T) {
	for _, path := range []string{
		"/dev/disk4", "/dev/rdisk4", "/dev/sdX", `\\.\PhysicalDrive1`, `//./physicaldrive1`, `\\.\E:`, `\\?\PhysicalDrive1`,
		`\\?\Volume{26a21bda-a627-11d7-9931-806e6f6e6963}\`, `\\?\E:`, "E:", `e:\`,
	} {
		require.True(t, namesDevice(path), path)
	}

	for _, path := range []string{"n1.img", "dev/n1.img", "/Users/dev/n1.img", `C:\cards\n1.img`, `\\?\C:\n1.img`, `\\nas\cards\n1.img`} {
		require.False(t, namesDevice(path), path)
	}

	require.ErrorContains(t, unsupportedDisk("E:"), "Raspberry Pi Imager")
}

func TestWriteKeepsItsInputs(t *testing.T) {
	o := options(t, makeImage(t, layout.Labels()...))
	o.Config, o.Erase = nodeConfig(t), true

	for _, input := range []string{o.Image, o.Config} {
		before, err := os.ReadFile(input)
		require.NoError(t, err)

		o.Target = input
		_, err = Write(t.Context(), o)
		require.ErrorContains(t, err, "is both an input and the target")

		after, err := os.ReadFile(input)
		require.NoError(t, err)
		require.Equal(t, sum(before), sum(after))
	}
}
