package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/image/layout"
)

const quirkConfig = "version: 1\nnode:\n  name: n1\n  usb: {storageQuirks: [152d:0578:u]}\n"

// testBoard is a Raspberry Pi whose kernel records module operations.
type testBoard struct {
	*diskDrivers
	card, stored, run string
	calls             []string
}

// newTestBoard returns a board whose system disk appears once the module diskDriver is loaded.
func newTestBoard(t *testing.T, cmdline, diskDriver string) *testBoard {
	t.Helper()
	b := &testBoard{diskDrivers: newDiskDrivers(cmdline, true), run: t.TempDir()}
	b.dir, b.piDir = t.TempDir(), t.TempDir()
	b.card, b.stored = filepath.Join(t.TempDir(), layout.ConfigFile), filepath.Join(t.TempDir(), "config.yaml")
	for _, file := range []string{b.piDir + "/00-bcm2835_wdt.ko", b.piDir + "/01-usb_storage.ko", b.piDir + "/02-uas.ko", b.dir + "/00-ext4.ko"} {
		require.NoError(t, os.WriteFile(file, nil, 0o644))
	}
	loaded := map[string]bool{}
	b.loader.insert = func(file, parameters string) error {
		name := strings.TrimSuffix(filepath.Base(file)[3:], ".ko")
		if strings.Contains(parameters, "invalid") {
			return unix.EINVAL
		}
		if !loaded[name] {
			b.calls = append(b.calls, strings.TrimSpace(name+" "+parameters))
		}
		loaded[name] = true
		return nil
	}
	b.loader.remove = func(name string) error {
		b.calls = append(b.calls, "unload "+name)
		delete(loaded, name)
		return nil
	}
	b.wait = func(time.Duration) (map[string]string, error) {
		if !loaded[diskDriver] {
			return nil, errNoDisk
		}
		return map[string]string{layout.Boot: b.card}, nil
	}
	b.readCard = readQuirks
	return b
}

// boot returns the module operations of a boot.
func (b *testBoard) boot(t *testing.T) []string {
	t.Helper()
	_, err := b.findSystem()
	require.NoError(t, err)
	require.NoError(t, b.startUSB(b.stored, b.run))
	return b.calls
}

func TestQuirksApplyBeforeUSBDisksAreBound(t *testing.T) {
	with, without := "usb_storage quirks=152d:0578:u", "usb_storage"
	for name, c := range map[string]struct{ card, stored, want string }{
		"first boot":               {quirkConfig, "", with},
		"no configuration":         {"", "", without},
		"no file on the card":      {"", quirkConfig, with},
		"unreadable edit":          {"node: [", quirkConfig, with},
		"invalid quirk":            {strings.Replace(quirkConfig, ":u", "", 1), quirkConfig, with},
		"quirks removed from card": {"version: 1\n", quirkConfig, without},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestBoard(t, "", "ext4")
			for path, text := range map[string]string{b.card: c.card, b.stored: c.stored} {
				if text != "" {
					require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
				}
			}
			require.Equal(t, []string{"bcm2835_wdt", "ext4", c.want, "uas"}, b.boot(t))
		})
	}
}

func TestSystemOnUSBDisk(t *testing.T) {
	plain := []string{"bcm2835_wdt", "ext4", "usb_storage", "uas"}
	require.Equal(t, plain, newTestBoard(t, "", "uas").boot(t))

	b := newTestBoard(t, "", "uas")
	require.NoError(t, os.WriteFile(b.card, []byte(quirkConfig), 0o600))
	require.Equal(t, slices.Concat(plain, []string{"unload uas", "unload usb_storage", "usb_storage quirks=152d:0578:u", "uas"}), b.boot(t))

	_, err := newTestBoard(t, "", "nvme").findSystem()
	require.ErrorIs(t, err, errNoDisk)
}

func TestOtherMachinesPassQuirksToModprobe(t *testing.T) {
	b := newTestBoard(t, "", "ext4")
	b.piDir = ""
	require.NoError(t, os.WriteFile(b.card, []byte(quirkConfig), 0o600))
	require.Equal(t, []string{"ext4"}, b.boot(t))

	options, err := os.ReadFile(filepath.Join(b.run, "modprobe.d/antler-usb.conf"))
	require.NoError(t, err)
	require.Equal(t, "options usb_storage quirks=152d:0578:u\n", string(options))
}

func TestCommandLineConfiguresModules(t *testing.T) {
	for cmdline, want := range map[string][]string{
		"quiet module_blacklist=ext,bcm2835_wdt\n":                         {"ext4", "usb_storage", "uas"},
		"usb-storage.quirks=1:2:u antler.slot=a usb_storage.delay_use=0\n": {"bcm2835_wdt", "ext4", "usb_storage quirks=1:2:u delay_use=0", "uas"},
		`ext4.a="b uas.c" ext4.flag root=uas.d -- uas.e`:                   {"bcm2835_wdt", `ext4 a="b uas.c" flag`, "usb_storage", "uas"},
		"ext4.a=invalid": {"bcm2835_wdt", "ext4", "usb_storage", "uas"},
	} {
		require.Equal(t, want, newTestBoard(t, cmdline, "ext4").boot(t), cmdline)
	}
}
