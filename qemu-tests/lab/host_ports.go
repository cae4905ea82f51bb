package lab

import (
	"fmt"
	"io"
	"net"
	"net/netip"
)

// HostAddress returns the address at which the image's machines reach Options.HostPorts: that of the native lab's
// bridge, or of the host in QEMU's user-mode network.
func (i Image) HostAddress() string {
	if i.Native() {
		return "10.77.0.1"
	}

	return "10.0.2.2"
}

// relayHostPorts connects Options.HostPorts on the bridge to the same ports on 127.0.0.1. The machines get no route to
// the host.
func (c *Cluster) relayHostPorts() error {
	for _, port := range c.HostPorts {
		listener, err := c.Switch.bridge.Listen(netip.MustParsePrefix(c.Image.HostAddress()+"/24"), port)
		if err != nil {
			return fmt.Errorf("relay the host's port %d: %w", port, err)
		}

		c.relay(listener, func() (net.Conn, error) { return net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port)) })
	}

	return nil
}

// relay joins each connection of the listener to one from dial, until the cluster is closed.
func (c *Cluster) relay(listener net.Listener, dial func() (net.Conn, error)) {
	c.listeners = append(c.listeners, listener)

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}

			go splice(client, dial)
		}
	}()
}

// splice copies between client and a connection from dial, until either side closes.
func splice(client net.Conn, dial func() (net.Conn, error)) {
	defer client.Close()

	server, err := dial()
	if err != nil {
		return
	}

	go func() {
		defer server.Close()

		_, _ = io.Copy(server, client)
	}()

	_, _ = io.Copy(client, server)
}
