package main

import (
	"bytes"
	_ "embed"
	"os"
	"path/filepath"
	"strings"
)

// The imager's profiles. The images that they name depend on the Talos version, so they are variables for envsubst.
// qemu-tests/talos/pack checks the profiles against the imager's types.
var (
	//go:embed profiles/installer.yaml
	installerProfile []byte
	//go:embed profiles/pi-installer.yaml
	piInstallerProfile []byte
	//go:embed profiles/pi-card.yaml
	piCardProfile []byte
)

var withoutDRBD = strings.NewReplacer("  - imageRef: ${DRBD}\n", "", " and DRBD 9", "")

// writeProfiles writes the imager's profiles to out/profiles: an installer for each architecture, and for arm64 an
// installer and a card image for each Raspberry Pi overlay. Each has a variant NAME-raft without Talos's drbd extension.
func writeProfiles(out string, archs []string) error {
	profiles := map[string][]byte{}
	for _, arch := range archs {
		profiles["installer-"+arch] = bytes.ReplaceAll(installerProfile, []byte("${ARCH}"), []byte(arch))
		if arch != "arm64" {
			continue
		}
		for _, board := range []string{"rpi_generic", "rpi_5"} {
			profiles["installer-"+board] = bytes.ReplaceAll(piInstallerProfile, []byte("${BOARD}"), []byte(board))
			profiles["card-"+board] = bytes.ReplaceAll(piCardProfile, []byte("${BOARD}"), []byte(board))
		}
	}
	dir := filepath.Join(out, "profiles")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range profiles {
		for file, text := range map[string]string{name + ".yaml": string(content), name + "-raft.yaml": withoutDRBD.Replace(string(content))} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
