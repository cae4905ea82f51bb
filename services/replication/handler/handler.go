// Package handler implements DRBD's fence-peer handler, the program that the kernel runs through the module parameter
// usermode_helper. It is a separate, small program because I/O is suspended while it starts.
package handler

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

// Socket is the unix socket on which antlerd answers (replication.HandlerServer).
const Socket = "/run/antler/drbd.sock"

// FencePeer is the only handler whose exit code matters. The other handlers of drbd.conf(5) are notifications, which
// `drbdsetup events2` reports too.
const FencePeer = "fence-peer"

// Exit codes of fence-peer, from drbd_nl.c of DRBD 8.4.
const (
	// Outdated means that the peer is outdated. DRBD resumes I/O.
	Outdated = 4
	// Refused is a code that DRBD does not know ("fence-peer helper broken"), so I/O stays suspended. 5 (unreachable)
	// would be unsafe: DRBD then assumes that the peer is outdated if the local disk is UpToDate.
	Refused = 1
)

// timeout is how long the handler tries to get an answer: antlerd may be restarting, or Raft may be electing a leader.
// I/O stays suspended during and after the timeout. ReplicaController then asks the quorum itself, unless one of its
// commands hangs.
const timeout = 60 * time.Second

// retryInterval is the delay between attempts to reach antlerd.
const retryInterval = 50 * time.Millisecond

// Main runs the handler and returns its exit code. args excludes the program name, and getenv is os.Getenv. The
// handler runs without a PATH or a terminal, while the kernel waits for it.
func Main(args []string, getenv func(string) string, socket string) int {
	if len(args) < 2 || args[0] != FencePeer {
		return 0
	}

	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	return ask(ctx, socket, fmt.Sprintf("%s %s %s %s\n",
		args[0], args[1], getenv("DRBD_PEER_AF"), getenv("DRBD_PEER_ADDRESS")))
}

// ask sends the request to antlerd, and retries until it gets an answer. It returns Refused when ctx is done.
func ask(ctx context.Context, socket, request string) int {
	for {
		code, err := askOnce(ctx, socket, request)
		if err == nil {
			return code
		}

		select {
		case <-ctx.Done():
			return Refused
		case <-time.After(retryInterval):
		}
	}
}

func askOnce(ctx context.Context, socket, request string) (int, error) {
	var dialer net.Dialer

	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return 0, err
	}
	defer conn.Close()

	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	_, err = conn.Write([]byte(request))
	if err != nil {
		return 0, err
	}

	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return 0, err
	}

	return parseAnswer(line)
}

// parseAnswer returns the exit code for antlerd's answer. Every code other than Outdated becomes Refused.
func parseAnswer(line string) (int, error) {
	words := strings.Fields(line)
	if len(words) == 0 {
		return 0, errors.New("empty answer")
	}

	code, err := strconv.Atoi(words[0])
	if err != nil {
		return 0, fmt.Errorf("parse the answer: %w", err)
	}

	if code != Outdated {
		return Refused, nil
	}

	return Outdated, nil
}
