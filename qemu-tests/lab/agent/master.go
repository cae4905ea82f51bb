package main

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"antler/api/constants"
	"antler/services/mfs/protocol"
)

// probeTimeout is how long a master has to respond to a probe.
const probeTimeout = 2 * time.Second

func masterPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// probeMaster prints the metadata version of the master on the host.
func probeMaster(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()

	info, err := protocol.Probe(ctx, masterPort(host, constants.MasterClientPort))
	if err != nil {
		return err
	}

	fmt.Println(info.MetaVersion)

	return nil
}

// saveMetadata makes the master on the host save its metadata, and waits until it has.
func saveMetadata(host string) error {
	client := protocol.Client{Address: masterPort(host, constants.MasterClientPort)}

	return client.Save(context.Background(), masterPort(host, constants.MasterMetaloggerPort))
}
