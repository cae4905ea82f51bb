package replication

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/timing"
)

// side is one of the two nodes in DRBD's configuration.
type side struct {
	name, address, device string
}

// sides of the link. The peer's device is told only because the syntax asks for
// one: each node knows its own.
func sides(self string, spec resources.ReplicaSpecSpec) []side {
	out := []side{{self, spec.SelfAddress, spec.Device}}
	if spec.Peer != "" {
		out = append(out, side{spec.Peer, spec.PeerAddress, spec.Device})
	}

	return out
}

// renderConfig writes drbd.conf(5) for the DRBD that the kernel has.
func (d DRBD) renderConfig(spec resources.ReplicaSpecSpec, timing timing.Timing) (string, error) {
	if d.nine() {
		return renderConfigNine(d.Node, spec, timing)
	}

	return renderConfig(d.Node, spec, timing)
}

// renderConfig writes drbd.conf(5) of DRBD 8.4.
func renderConfig(self string, spec resources.ReplicaSpecSpec, timing timing.Timing) (string, error) {
	var out strings.Builder

	fmt.Fprintf(&out, "# Written by antlerd; changes are lost.\nglobal { usage-count no; }\nresource %s {\n", resourceName)
	fmt.Fprintf(&out, "  options {\n    on-no-data-accessible io-error;\n  }\n")
	fmt.Fprintf(&out, "  disk {\n    fencing %s;\n    on-io-error detach;\n%s  }\n", fencing(spec), resync)
	fmt.Fprintf(&out, "  net {\n%s  }\n", netOptions(timing))

	for _, s := range sides(self, spec) {
		address, err := endpoint(s.address, spec.Moves)
		if err != nil {
			return "", fmt.Errorf("configure replication for %s: %w", s.name, err)
		}

		fmt.Fprintf(&out, "  on %q {\n    device %s minor %s;\n    disk %q;\n    address %s;\n    meta-disk internal;\n  }\n",
			s.name, drbdDevice, minor, s.device, address)
	}

	out.WriteString("}\n")

	return out.String(), nil
}

// resync at a fixed rate. The default feels its way up from 250 KiB/s, and lets
// any other I/O push it down there: for the little that changed while a node was
// down it takes minutes, in which the other one can't be lost.
const resync = "    c-plan-ahead 0;\n    resync-rate " + resyncRate + ";\n    c-min-rate 4M;\n"

const resyncRate = "20M"

// compareRate is in KiB/s, for replicas of so many KiB: as slow as ten minutes allow, since a planned
// move waits for it, and nobody else does. DRBD compares in pieces of 4 KiB, each of which is a message
// there and back. At the rate of a resync mfsmaster waits for its own writes as long as that goes on, and
// on a slow processor, which a node that has just started needs for its containers, so does all else.
func compareRate(size uint64) string {
	const least, seconds = 512, 600

	return fmt.Sprintf("%dK", max(least, size/seconds))
}

// fencing: with a peer no write goes on without it, or the quorum's word. A
// cluster of one has nobody to outdate, and DRBD would ask for it all the same.
func fencing(spec resources.ReplicaSpecSpec) string {
	if spec.Peer == "" {
		return "dont-care"
	}

	return "resource-and-stonith"
}

// netOptions of a link. drbd.conf(5): timeout "must be lower than connect-int and
// ping-int", which are whole seconds; it is a tenth below where the table of
// times says the same.
func netOptions(timing timing.Timing) string {
	pingInt := max(1, int(timing.ReplicaPingInterval/time.Second))
	tenths := min(int(timing.ReplicaTimeout/(100*time.Millisecond)), 10*pingInt-1)

	options := []string{
		"protocol C",
		fmt.Sprintf("ping-int %d", pingInt),
		fmt.Sprintf("ping-timeout %d", max(1, int(timing.ReplicaPingTimeout/(100*time.Millisecond)))),
		fmt.Sprintf("timeout %d", tenths),
		fmt.Sprintf("connect-int %d", pingInt),
		// A peer whose disk stalls is let go after ko-count timeouts, during which
		// every client waits.
		"ko-count 5",
		// Nothing is ever thrown away without a person: see the package's page.
		"after-sb-0pri disconnect",
		"after-sb-1pri disconnect",
		"after-sb-2pri disconnect",
		"rr-conflict disconnect",
		// Resyncs compare before they send, and "drbdadm verify" is possible.
		"csums-alg crc32c",
		"verify-alg crc32c",
	}

	var out strings.Builder
	for _, option := range options {
		fmt.Fprintf(&out, "    %s;\n", option)
	}

	return out.String()
}

// errNotConfigured: see facts.peer.
var errNotConfigured = errors.New("the quorum counts on its replica, and the configuration has no such node: put it back there, or see \"antlerctl replication move\"")

// endpoint is an address with the port, as the configuration has it.
func endpoint(address string, moves int) (string, error) {
	if address == (netip.Addr{}).String() {
		return "", errNotConfigured
	}

	ip, err := netip.ParseAddr(address)
	if err != nil {
		return "", fmt.Errorf("%q is no address: %w", address, err)
	}

	if ip.Is6() {
		return fmt.Sprintf("ipv6 [%s]:%d", ip, port(moves)), nil
	}

	return fmt.Sprintf("ipv4 %s:%d", ip, port(moves)), nil
}

// port of the connection. DRBD takes whoever calls for its peer, and the kernel of a node whose
// replica has moved may go on calling: nobody listens there any more.
func port(moves int) int { return constants.ReplicationPort + moves%constants.ReplicationPorts }

// endpointsIn are the two sides' addresses in such a configuration, this one's first, as
// drbdsetup takes them.
func endpointsIn(content string) []string {
	var out []string
	for _, address := range addressOf.FindAllStringSubmatch(content, -1) {
		out = append(out, strings.Replace(address[1], " ", ":", 1))
	}

	return out
}

var addressOf = regexp.MustCompile(`(?m)^ +address (.+);$`)

// peerIn is the other node in such a configuration, or "".
func peerIn(content, self string) string {
	for _, on := range onNode.FindAllStringSubmatch(content, -1) {
		if on[1] != self {
			return on[1]
		}
	}

	return ""
}

var onNode = regexp.MustCompile(`(?m)^  on "([^"]+)" \{$`)

// writeConfig puts the configuration where drbdadm finds it.
func writeConfig(path, content string) error {
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return fmt.Errorf("write DRBD's configuration: %w", err)
	}

	err = os.WriteFile(path+".new", []byte(content), 0o644)
	if err == nil {
		err = os.Rename(path+".new", path)
	}

	if err != nil {
		return fmt.Errorf("write DRBD's configuration: %w", err)
	}

	return nil
}
