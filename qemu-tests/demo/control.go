package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"antler/qemu-tests/lab"
)

// controlSocket is where the background process accepts one request per connection.
const controlSocket = "control.sock"

// requestTimeout bounds a request. An emulated node takes a minute or two to boot.
const requestTimeout = 15 * time.Minute

type operation string

const (
	opPowerOff operation = "power off"
	opPowerOn  operation = "power on"
	opCut      operation = "link cut"
	opRestore  operation = "link restore"
	opShell    operation = "shell"
)

type request struct {
	Op    operation
	Nodes []string
	// Command is the command of opShell. If it is empty, the connection is attached to an emulated node's console.
	Command string
}

type response struct {
	Output, Error string
	// Root and PID are those of a native node, which the caller of opShell enters by itself.
	Root string
	PID  int
}

// controller executes requests.
type controller struct {
	cluster *lab.Cluster
	// mu is held while a machine's power is changed or read.
	mu sync.Mutex
}

// serveControl accepts requests until stop is called.
func serveControl(ctx context.Context, cluster *lab.Cluster) (stop func(), err error) {
	_ = os.Remove(path(controlSocket))

	listener, err := net.Listen("unix", path(controlSocket))
	if err != nil {
		return nil, err
	}

	c := &controller{cluster: cluster}

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}

			go c.answer(ctx, conn)
		}
	}()

	return func() { listener.Close() }, os.Chmod(path(controlSocket), 0o600)
}

func (c *controller) answer(ctx context.Context, conn net.Conn) {
	defer conn.Close()

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	var asked request
	if json.NewDecoder(conn).Decode(&asked) != nil {
		return
	}

	reply, err := c.execute(ctx, asked)
	if err != nil {
		reply.Error = err.Error()
	}

	if json.NewEncoder(conn).Encode(reply) == nil && err == nil && asked.Op == opShell && asked.Command == "" && reply.PID == 0 {
		_ = c.cluster.Machine(asked.Nodes[0]).Console().Interact(conn)
	}
}

func (c *controller) execute(ctx context.Context, asked request) (response, error) {
	var machines []*lab.Machine

	for i, name := range asked.Nodes {
		m := c.cluster.Machine(name)
		if m == nil {
			return response{}, fmt.Errorf("there is no node %q: use %s", name, strings.Join(c.cluster.Others(nil), ", "))
		}

		if slices.Contains(asked.Nodes[:i], name) {
			return response{}, fmt.Errorf("%s is named twice", name)
		}

		machines = append(machines, m)
	}

	switch {
	case len(machines) == 0:
		return response{}, errors.New("no node was named")
	case asked.Op == opShell:
		return c.shell(ctx, machines[0], asked.Command)
	case asked.Op == opCut || asked.Op == opRestore:
		return c.link(asked.Op == opCut, machines[0], asked.Nodes[1:]), nil
	}

	return c.power(ctx, asked.Op == opPowerOn, machines)
}

func (c *controller) power(ctx context.Context, on bool, machines []*lab.Machine) (response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	var (
		reply    response
		changing []*lab.Machine
	)

	state := map[bool]string{true: "on", false: "off"}[on]

	for _, m := range machines {
		if m.On() == on {
			reply.Output += fmt.Sprintf("%s was %s already\n", m.Name, state)
		} else {
			reply.Output += fmt.Sprintf("%s is %s\n", m.Name, state)
			changing = append(changing, m)
		}
	}

	if !on {
		c.cluster.PowerCut(changing...)
	} else if err := c.cluster.PowerOn(ctx, changing...); err != nil {
		return response{}, err
	}

	return reply, nil
}

func (c *controller) link(cut bool, m *lab.Machine, peers []string) response {
	if len(peers) == 0 {
		peers = c.cluster.Others(m)
	}

	if cut {
		c.cluster.Switch.Cut(m.Name, peers...)

		return response{Output: fmt.Sprintf("%s is cut off from %s\n", m.Name, strings.Join(peers, " and "))}
	}

	c.cluster.Switch.Heal(m.Name, peers...)

	return response{Output: fmt.Sprintf("%s is linked to %s\n", m.Name, strings.Join(peers, " and "))}
}

func (c *controller) shell(ctx context.Context, m *lab.Machine, command string) (reply response, err error) {
	c.mu.Lock()
	on := m.On()

	if on && c.cluster.Image.Native() {
		reply.Root, reply.PID = c.cluster.Image.Root, m.PID()
	}
	c.mu.Unlock()

	if !on {
		return reply, fmt.Errorf("%s is off: run \"demo power on %[1]s\"", m.Name)
	}

	if reply.PID == 0 && command != "" {
		reply.Output, err = m.Console().Run(ctx, "sh -c '"+strings.ReplaceAll(command, "'", `'\''`)+"' </dev/null")
	}

	return reply, err
}
