package native

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// BridgeName is the name of the bridge in a Network's namespace.
const BridgeName = "lab"

// portIndexBase is added to a port's number to give its interface index, which so is the same in every boot.
const portIndexBase = 100

// PortIndex returns the interface index of a port of the bridge.
func PortIndex(port int) int { return portIndexBase + port }

// Network is a bridge in a network namespace that has no name and no link to the host.
type Network struct {
	namespace netns.NsHandle
	filter    *nftables.Conn
}

// NewNetwork creates a bridge without ports.
func NewNetwork() (*Network, error) {
	if err := CheckHost(); err != nil {
		return nil, err
	}

	n := &Network{}

	err := onOwnThread(func() (err error) {
		n.namespace, err = netns.New()
		if err != nil {
			return fmt.Errorf("%w: in a container, the native lab needs CAP_SYS_ADMIN and CAP_NET_ADMIN", err)
		}

		// Without snooping, neighbor solicitations reach a machine that has just booted.
		bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs(), MulticastSnooping: new(false)}
		bridge.Name = BridgeName
		// By default a bridge takes the lowest address of its ports, which would change with a power cut.
		bridge.HardwareAddr = net.HardwareAddr{0x52, 0x54, 0x00, 0x77, 0x00, 0xfe}

		if err = netlink.LinkAdd(bridge); err != nil {
			return err
		}

		return netlink.LinkSetUp(bridge)
	})
	if err == nil {
		// Closing a connection to nftables takes tens of milliseconds, which would blur the time of a fault.
		n.filter, err = nftables.New(nftables.WithNetNSFd(int(n.namespace)), nftables.AsLasting())
	}

	if err != nil {
		return nil, fmt.Errorf("create the lab's network: %w", err)
	}

	return n, nil
}

// Close releases the namespace. The kernel removes it once the last machine is off.
func (n *Network) Close() error { return errors.Join(n.filter.CloseLasting(), n.namespace.Close()) }

// Listen gives the bridge an address, and accepts the machines' TCP connections to a port of it.
func (n *Network) Listen(at netip.Prefix, port int) (listener net.Listener, err error) {
	address, err := netlink.ParseAddr(at.String())
	if err != nil {
		return nil, err
	}

	err = inNamespace(n.namespace, func() error {
		bridge, err := netlink.LinkByName(BridgeName)
		if err != nil {
			return err
		}

		if err = netlink.AddrReplace(bridge, address); err != nil {
			return err
		}

		listener, err = net.Listen("tcp4", netip.AddrPortFrom(at.Addr(), uint16(port)).String())

		return err
	})

	return listener, err
}

// filterPriority is NF_BR_PRI_FILTER_BRIDGED, which comes before br_netfilter takes the IP frames.
const filterPriority = -200

// Link is one direction between two ports.
type Link struct{ From, To int }

// Block makes the bridge drop the frames of exactly these links, all from the same instant.
func (n *Network) Block(links []Link) error {
	table := n.filter.AddTable(&nftables.Table{Name: "lab", Family: nftables.TableFamilyBridge})
	chain := n.filter.AddChain(&nftables.Chain{
		Name: "forward", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityRef(filterPriority),
	})
	n.filter.FlushChain(chain)

	is := func(port int) expr.Any {
		return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, uint32(PortIndex(port)))}
	}

	for _, link := range links {
		n.filter.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyIIF, Register: 1}, is(link.From),
			&expr.Meta{Key: expr.MetaKeyOIF, Register: 1}, is(link.To),
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}

	if err := n.filter.Flush(); err != nil {
		return fmt.Errorf("set the bridge's filter: %w: the kernel needs CONFIG_NF_TABLES_BRIDGE", err)
	}

	return nil
}

// inNamespace calls do in a network namespace. Sockets and processes that do creates stay there.
func inNamespace(namespace netns.NsHandle, do func() error) error {
	return onOwnThread(func() error {
		if err := netns.Set(namespace); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}

		return do()
	})
}

// onOwnThread calls do on a thread that nothing else uses meanwhile, and then restores its network namespace.
func onOwnThread(do func() error) error {
	result := make(chan error)

	go func() {
		runtime.LockOSThread()

		previous, err := netns.Get()
		if err == nil {
			err = do()

			// A thread that cannot return stays locked, and exits with the goroutine.
			if netns.Set(previous) == nil {
				runtime.UnlockOSThread()
			}

			err = errors.Join(err, previous.Close())
		}

		result <- err
	}()

	return <-result
}
