package config

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/siderolabs/go-procfs/procfs"
)

// DefaultPath is the default path of a node's configuration.
const DefaultPath = "/etc/antler/config.yaml"

// KernelParameter names a configuration file on the kernel command line:
// antler.config=/path/to/config.yaml
const KernelParameter = "antler.config"

// Defaults of Storage.
const (
	DefaultCopies    = 2
	DefaultTrashTime = 86400
)

// ErrEmpty is returned for a file that contains no YAML document.
var ErrEmpty = errors.New("the file is empty")

// Path returns the path of the configuration file. The kernel command line overrides the path given to antlerd, because
// it is all that an operator can edit at the boot prompt.
func Path(given string, cmdline *procfs.Cmdline) string {
	if cmdline != nil {
		if path := cmdline.Get(KernelParameter).First(); path != nil && *path != "" {
			return *path
		}
	}

	if given != "" {
		return given
	}

	return DefaultPath
}

// LoadFile reads and validates the configuration that a node has at path. It has no side effects.
func LoadFile(path string, now time.Time) (*Config, error) {
	raw, err := ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w: install the file that `antlerctl gen config` generated for this node", err)
	}

	cfg, err := Load(raw)
	if err != nil {
		return nil, fmt.Errorf("configuration %s: %w", path, err)
	}

	err = cfg.Validate(now)
	if err != nil {
		return nil, fmt.Errorf("configuration %s: %w", path, err)
	}

	return cfg, nil
}

// Load decodes a configuration and fills in the defaults. Unlike Read, it accepts every value that a node may already
// have. Call Validate next, or ValidateForImage for a file that is new to the node.
func Load(raw []byte) (*Config, error) {
	cfg := &Config{Cluster: Cluster{Storage: Storage{
		Copies:     DefaultCopies,
		TrashTime:  DefaultTrashTime,
		Durability: DurabilitySafe,
	}}}

	_, err := read(raw, cfg, true)
	if err != nil {
		return nil, err
	}

	return cfg, nil
}

// MarshalYAML omits the gateway only if it is unset. The encoder cannot see whether a netip.Addr is set, and would
// always omit it.
func (n Network) MarshalYAML() (any, error) {
	out := struct {
		MAC       string         `yaml:"mac,omitempty"`
		Interface string         `yaml:"interface,omitempty"`
		DHCP      bool           `yaml:"dhcp,omitempty"`
		Addresses []netip.Prefix `yaml:"addresses,omitempty"`
		Gateway   string         `yaml:"gateway,omitempty"`
		DNS       []netip.Addr   `yaml:"dns,omitempty"`
		NTP       []string       `yaml:"ntp,omitempty"`
	}{MAC: n.MAC, Interface: n.Interface, DHCP: n.DHCP, Addresses: n.Addresses, DNS: n.DNS, NTP: n.NTP}

	if n.Gateway.IsValid() {
		out.Gateway = n.Gateway.String()
	}

	return out, nil
}

// ErrorExitDelay is how long antlerd waits before it exits on an invalid configuration. Its supervisor restarts it
// immediately, and every retry fails until the file is corrected, or until a wrong clock that makes a certificate look
// expired is set.
const ErrorExitDelay = 10 * time.Second
