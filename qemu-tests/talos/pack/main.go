// Command pack adds the Antler extension to a Talos initramfs, using the packages of Talos's own imager. It extracts
// the image for one architecture from the OCI layout, validates it, and appends it. It is a separate module because
// Talos requires other versions of the dependencies that it shares with Antler.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/siderolabs/talos/pkg/imager/extensions"
	"github.com/siderolabs/talos/pkg/imager/profile"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"
)

// version is the Talos version that the extension is packed for. It matches the module's version.
const version = "v1.13.0"

func main() {
	oci := flag.String("extension", "build/extension/oci", "OCI layout with the extension")
	arch := flag.String("arch", "arm64", "architecture")
	from := flag.String("from", "build/talos/initramfs.zst", "input initramfs, which is not modified")
	to := flag.String("o", "build/talos/initramfs-antler.zst", "output initramfs with the extension")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := pack(ctx, *oci, *arch, *from, *to, log.Printf); err != nil {
		fmt.Fprintln(os.Stderr, "pack:", err)
		os.Exit(1)
	}
}

// pack copies the initramfs at from to the path to, and appends the extension.
func pack(ctx context.Context, oci, arch, from, to string, logf func(string, ...any)) error {
	tree, err := os.MkdirTemp(filepath.Dir(to), "pack-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tree) }()
	layer := filepath.Join(tree, "000.antler")
	if err := os.Mkdir(layer, 0o755); err != nil {
		return err
	}
	asset := profile.ContainerAsset{OCIPath: oci}
	if err := asset.Extract(ctx, layer, arch, logf, nil); err != nil {
		return fmt.Errorf("extract the extension for %s from %s: %w", arch, oci, err)
	}
	initramfs, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, initramfs, 0o644); err != nil {
		return err
	}
	builder := extensions.Builder{
		InitramfsPath: to, Arch: arch, ExtensionTreePath: tree, ExtensionValidateContents: true,
		Printf: logf, Quirks: quirks.New(version),
	}
	return builder.Build(ctx)
}
