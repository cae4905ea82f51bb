package drbd

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/host/atomicfile"
	"antler/services/timing"
)

// host is one "on" section of the configuration.
type host struct {
	name, address, device string
}

// hosts returns this node and its peer, if it has one. The peer gets the local device path only because the syntax
// requires one: each node uses its own.
func hosts(self string, spec resources.ReplicaSpecSpec) []host {
	out := []host{{self, spec.SelfAddress, spec.Device}}
	if spec.Peer != "" {
		out = append(out, host{spec.Peer, spec.PeerAddress, spec.Device})
	}

	return out
}

// RenderConfig returns the drbd.conf(5) for the kernel's DRBD version. A restarted antlerd compares the result with
// the file on disk and adjusts the resource if they differ, so the output must stay the same byte for byte.
func (d Driver) RenderConfig(spec resources.ReplicaSpecSpec, timing timing.Timing) (string, error) {
	if d.IsDRBD9() {
		return renderConfig9(d.Node, spec, timing)
	}

	return renderConfig84(d.Node, spec, timing)
}

// renderConfig84 returns the drbd.conf(5) for DRBD 8.4.
func renderConfig84(self string, spec resources.ReplicaSpecSpec, timing timing.Timing) (string, error) {
	var out strings.Builder

	fmt.Fprintf(&out, "# Written by antlerd; changes are lost.\nglobal { usage-count no; }\nresource %s {\n", ResourceName)
	fmt.Fprintf(&out, "  options {\n    on-no-data-accessible io-error;\n  }\n")
	fmt.Fprintf(&out, "  disk {\n    fencing %s;\n    on-io-error detach;\n%s  }\n", fencingPolicy(spec), resyncOptions)
	fmt.Fprintf(&out, "  net {\n%s  }\n", netOptions(timing))

	for _, s := range hosts(self, spec) {
		address, err := endpoint(s.address, spec.Moves)
		if err != nil {
			return "", fmt.Errorf("configure replication for %s: %w", s.name, err)
		}

		fmt.Fprintf(&out, "  on %q {\n    device %s minor %s;\n    disk %q;\n    address %s;\n    meta-disk internal;\n  }\n",
			s.name, DevicePath, minor, s.device, address)
	}

	out.WriteString("}\n")

	return out.String(), nil
}

// resyncOptions sets a fixed resync rate. The default controller ramps up from 250 KiB/s, and any other I/O throttles
// it back to that. Even the few blocks that changed while a node was down would then take minutes, during which the
// cluster cannot survive the loss of the other node.
const resyncOptions = "    c-plan-ahead 0;\n    resync-rate " + resyncRate + ";\n    c-min-rate 4M;\n"

const resyncRate = "20M"

// verifyRate returns the online verify rate, in KiB/s, for a replica of size KiB. It is the lowest rate that finishes
// in ten minutes, because only a switchover waits for the result. DRBD verifies in 4 KiB blocks, with one round trip
// each. At the resync rate, this delays mfsmaster's writes for the whole verify. On a slow CPU it delays everything
// else too, such as the containers of a node that has just booted.
func verifyRate(size uint64) string {
	const least, seconds = 512, 600

	return fmt.Sprintf("%dK", max(least, size/seconds))
}

// fencingPolicy returns the fencing policy of DRBD 8.4. With a peer, every write needs either the peer or the quorum's
// commit that it is outdated. A single-node cluster has no peer to outdate, but DRBD would still call the handler.
func fencingPolicy(spec resources.ReplicaSpecSpec) string {
	if spec.Peer == "" {
		return "dont-care"
	}

	return "resource-and-stonith"
}

// netOptions returns the content of the net section. According to drbd.conf(5), timeout "must be lower than
// connect-int and ping-int", which are whole seconds. It is therefore capped at a tenth of a second below them.
func netOptions(timing timing.Timing) string {
	pingInt := max(1, int(timing.ReplicaPingInterval/time.Second))
	tenths := min(int(timing.ReplicaTimeout/(100*time.Millisecond)), 10*pingInt-1)

	options := []string{
		"protocol C",
		fmt.Sprintf("ping-int %d", pingInt),
		fmt.Sprintf("ping-timeout %d", max(1, int(timing.ReplicaPingTimeout/(100*time.Millisecond)))),
		fmt.Sprintf("timeout %d", tenths),
		fmt.Sprintf("connect-int %d", pingInt),
		// DRBD drops a peer with a stalled disk after ko-count timeouts. All clients wait until then.
		"ko-count 5",
		// Never discard data automatically: only an operator resolves a split brain.
		"after-sb-0pri disconnect",
		"after-sb-1pri disconnect",
		"after-sb-2pri disconnect",
		"rr-conflict disconnect",
		// A resync compares checksums before it sends a block, and online verify is available.
		"csums-alg crc32c",
		"verify-alg crc32c",
	}

	var out strings.Builder
	for _, option := range options {
		fmt.Fprintf(&out, "    %s;\n", option)
	}

	return out.String()
}

// errNotConfigured is returned for the zero address, which the spec has for a peer that is not in the cluster
// configuration.
var errNotConfigured = errors.New("the quorum records a replica on this node, but the node is not in the configuration: add it again, or see \"antlerctl replication move\"")

// endpoint formats an address and the replication port in the syntax of drbd.conf(5).
func endpoint(address string, moves int) (string, error) {
	if address == (netip.Addr{}).String() {
		return "", errNotConfigured
	}

	ip, err := netip.ParseAddr(address)
	if err != nil {
		return "", fmt.Errorf("invalid IP address %q: %w", address, err)
	}

	if ip.Is6() {
		return fmt.Sprintf("ipv6 [%s]:%d", ip, port(moves)), nil
	}

	return fmt.Sprintf("ipv4 %s:%d", ip, port(moves)), nil
}

// port returns the replication port, which changes with every move of a replica. DRBD accepts any caller as its peer,
// and the kernel of a node whose replica has moved away may keep connecting. It then finds the old port closed.
func port(moves int) int { return constants.ReplicationPort + moves%constants.ReplicationPortCount }

// parseEndpoints returns the addresses in a rendered configuration, the local one first, in drbdsetup's syntax.
func parseEndpoints(content string) []string {
	var out []string
	for _, address := range addressPattern.FindAllStringSubmatch(content, -1) {
		out = append(out, strings.Replace(address[1], " ", ":", 1))
	}

	return out
}

var addressPattern = regexp.MustCompile(`(?m)^ +address (.+);$`)

// ConfiguredPeer returns the other node's name in a rendered configuration, or "" if there is none.
func ConfiguredPeer(content, self string) string {
	for _, on := range hostPattern.FindAllStringSubmatch(content, -1) {
		if on[1] != self {
			return on[1]
		}
	}

	return ""
}

var hostPattern = regexp.MustCompile(`(?m)^  on "([^"]+)" \{$`)

// WriteConfig atomically replaces the configuration file at path.
func WriteConfig(path, content string) error {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = atomicfile.WriteVolatile(path, []byte(content), 0o644)
	}

	if err != nil {
		return fmt.Errorf("write DRBD configuration: %w", err)
	}

	return nil
}

// renderConfig9 returns the drbd.conf(5) for DRBD 9. It disables auto-promotion and the fence-peer handler.
func renderConfig9(self string, spec resources.ReplicaSpecSpec, timing timing.Timing) (string, error) {
	var out strings.Builder

	quorum := quorumBoth
	if spec.Peer == "" {
		quorum = quorumOff
	}

	fmt.Fprintf(&out, "# Written by antlerd; changes are lost.\nglobal { usage-count no; }\nresource %s {\n", ResourceName)
	fmt.Fprintf(&out, "  options {\n    on-no-data-accessible io-error;\n    auto-promote no;\n    quorum %s;\n", quorum)
	fmt.Fprintf(&out, "    quorum-minimum-redundancy %s;\n    on-no-quorum suspend-io;\n  }\n", quorum)
	fmt.Fprintf(&out, "  disk {\n    on-io-error detach;\n%s  }\n", resyncOptions)
	fmt.Fprintf(&out, "  net {\n    fencing dont-care;\n%s  }\n", netOptions(timing))

	for _, s := range hosts(self, spec) {
		address, err := endpoint(s.address, spec.Moves)
		if err != nil {
			return "", fmt.Errorf("configure replication for %s: %w", s.name, err)
		}

		fmt.Fprintf(&out, "  on %q {\n    node-id %s;\n    address %s;\n    volume 0 {\n      device %s minor %s;\n      disk %q;\n      meta-disk internal;\n    }\n  }\n",
			s.name, nodeID(s.name, self, spec.Peer), address, DevicePath, minor, s.device)
	}

	out.WriteString("}\n")

	return out.String(), nil
}

// nodeID returns the DRBD 9 node ID of name. Both nodes compute the same IDs.
func nodeID(name, self, peer string) string {
	id := 0
	if name == max(self, peer) && peer != "" {
		id = 1
	}

	return strconv.Itoa(id)
}
