package appliance

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"antler/api/config"
)

// Paths that Prepare writes below its root. All are volatile, so a changed configuration leaves nothing stale behind.
// Only the k3s drop-in is persistent, because k3s reads drop-ins from a single directory.
const (
	networkFile      = "run/systemd/network/10-antler.network"
	resolvFile       = "run/antler/resolv.conf"
	consoleShellFlag = "run/antler/console-shell"
	hostnameFile     = "proc/sys/kernel/hostname"
)

// Prepare sets the host name and writes the systemd-networkd configuration. If configured, it also writes the k3s
// settings and role, and the flag file that starts a root shell on the console. root is "/" except in tests.
func Prepare(cfg *config.Config, root string) error {
	err := write(root, hostnameFile, cfg.Node.Name)
	if err != nil {
		return fmt.Errorf("set host name %q: %w", cfg.Node.Name, err)
	}

	network := networkUnit(cfg.Node.Network)
	if network != "" {
		err = write(root, networkFile, network)
		if err != nil {
			return fmt.Errorf("configure network: %w", err)
		}
	}

	err = write(root, resolvFile, nameservers(cfg.Node.Network))
	if err != nil {
		return fmt.Errorf("configure name servers: %w", err)
	}

	err = prepareK3s(cfg, root)
	if err != nil {
		return fmt.Errorf("configure k3s: %w", err)
	}

	if !cfg.Node.Debug.ConsoleShell {
		return nil
	}

	err = write(root, consoleShellFlag, "")
	if err != nil {
		return fmt.Errorf("enable console shell: %w", err)
	}

	return nil
}

// networkUnit renders the systemd.network(5) file for the cluster interface. It returns "" if the configuration leaves
// networking to the operating system.
func networkUnit(n config.Network) string {
	if !n.Configured() {
		return ""
	}

	var b strings.Builder

	b.WriteString("[Match]\n")
	line(&b, "PermanentMACAddress", n.MAC)
	line(&b, "Name", n.Interface)

	if n.MAC == "" && n.Interface == "" {
		// Match the wired port. Pod interfaces have a kind (veth, bridge, vxlan).
		b.WriteString("Type=ether\nKind=!*\n")
	}

	b.WriteString("\n[Network]\n")
	// antlerd manages the floating address: networkd must neither remove it when it reconfigures the link nor wait for
	// an autoconfigured address.
	b.WriteString("KeepConfiguration=yes\nIPv6AcceptRA=no\nLinkLocalAddressing=ipv6\n")

	if n.DHCP {
		line(&b, "DHCP", "yes")
	}

	for _, address := range n.Addresses {
		line(&b, "Address", address.String())
	}

	for _, server := range n.NTP {
		line(&b, "NTP", server)
	}

	if n.Gateway.IsValid() {
		line(&b, "Gateway", n.Gateway.String())
	}

	return b.String()
}

// nameservers renders resolv.conf(5). The image runs no resolver of its own.
func nameservers(n config.Network) string {
	var b strings.Builder

	for _, server := range n.DNS {
		fmt.Fprintf(&b, "nameserver %s\n", firstLine(server.String()))
	}

	return b.String()
}

// firstLine cuts a value at its first control character, which could start another setting. Only a configuration that
// an earlier release stored can have one.
func firstLine(value string) string {
	if end := strings.IndexFunc(value, unicode.IsControl); end >= 0 {
		return value[:end]
	}

	return value
}

func line(b *strings.Builder, key, value string) {
	if value != "" {
		fmt.Fprintf(b, "%s=%s\n", key, firstLine(value))
	}
}

func write(root, name, content string) error {
	path := filepath.Join(root, name)

	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return err
	}

	return os.WriteFile(path, []byte(content), 0o644)
}
