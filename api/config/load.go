package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/siderolabs/go-procfs/procfs"
	"go.yaml.in/yaml/v3"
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

// LoadFile reads and validates the configuration at path. It has no side effects.
func LoadFile(path string, now time.Time) (*Config, error) {
	raw, err := os.ReadFile(path)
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

// Load decodes a configuration and fills in the defaults. Call Validate next.
func Load(raw []byte) (*Config, error) {
	cfg := &Config{Cluster: Cluster{Storage: Storage{
		Copies:     DefaultCopies,
		TrashTime:  DefaultTrashTime,
		Durability: DurabilitySafe,
	}}}

	err := Decode(raw, cfg)
	if err != nil {
		return nil, err
	}

	return cfg, nil
}

// Decode strictly decodes one YAML document. An unknown key is an error, so that no setting is silently ignored.
func Decode(raw []byte, into any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(raw))
	decoder.KnownFields(true)

	err := decoder.Decode(into)
	if errors.Is(err, io.EOF) {
		return ErrEmpty
	}

	if err != nil {
		return explainDecodeError(raw, err)
	}

	err = decoder.Decode(new(yaml.Node))
	if !errors.Is(err, io.EOF) {
		return errors.New("the file has more than one YAML document: remove everything after the second `---`")
	}

	return nil
}

var (
	unknownKey = regexp.MustCompile(`^line (\d+): field (\S+) not found in type .*$`)
	// Operators of small boards often try to configure an SSH key.
	sshKey      = regexp.MustCompile(`(?i)unknown key "(ssh.*|authorized_?keys)"$`)
	quotedValue = regexp.MustCompile(`"([^"]*)"`)
	// These match the errors of package netip.
	noLength  = regexp.MustCompile(`netip\.ParsePrefix\("([^"]*)"\): no '/'`)
	noPrefix  = regexp.MustCompile(`netip\.ParsePrefix\("([^"]*)"\): `)
	noAddress = regexp.MustCompile(`ParseAddr\("([^"]*)"\): `)
)

// explainDecodeError rewrites a decoder error for operators.
func explainDecodeError(raw []byte, err error) error {
	var typeErr *yaml.TypeError
	if !errors.As(err, &typeErr) {
		return explainValueError(raw, err)
	}

	lines := make([]string, 0, len(typeErr.Errors))

	for _, text := range typeErr.Errors {
		line := unknownKey.ReplaceAllString(text, `line $1: unknown key "$2"`)
		if sshKey.MatchString(line) {
			line += ": nodes have no SSH server by design: remove the key and use antlerctl, or set node.debug.consoleShell for a root shell on the console"
		}

		lines = append(lines, line)
	}

	return errors.New(strings.Join(lines, "\n"))
}

// explainValueError rewrites an error about a value, usually an address, and adds the line number that the decoder
// omits.
func explainValueError(raw []byte, err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	quoted := quotedValue.FindStringSubmatch(text)
	text = noLength.ReplaceAllString(text, "$1 has no prefix length: add one, for example $1/24")
	text = noPrefix.ReplaceAllString(text, "$1 is not an address with a prefix length, such as 192.168.1.250/24: ")
	text = noAddress.ReplaceAllString(text, "$1 is not an IP address: ")

	var root yaml.Node
	if quoted == nil || yaml.Unmarshal(raw, &root) != nil {
		return errors.New(text)
	}

	line := findScalar(&root, quoted[1])
	if line == 0 {
		return errors.New(text)
	}

	return fmt.Errorf("line %d: %s", line, text)
}

func findScalar(node *yaml.Node, value string) int {
	if node.Kind == yaml.ScalarNode && node.Value == value {
		return node.Line
	}

	for _, child := range node.Content {
		if line := findScalar(child, value); line != 0 {
			return line
		}
	}

	return 0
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
