package talos

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/cosi-project/runtime/pkg/state"
)

// Facts is Talos's view of the node. Fields that Talos does not know yet are empty.
type Facts struct {
	Hostname, Domainname string
	// Addresses are all addresses that the node has had since boot, including those of links that are now down.
	Addresses []netip.Addr
	// Reserved are the devices that Talos uses itself.
	Reserved ReservedDevices
}

// Facts queries machined. A resource that does not exist yet is not an error.
func (m Machine) Facts(ctx context.Context) (Facts, error) {
	machined, err := m.connect()
	if err != nil {
		return Facts{}, err
	}
	defer machined.conn.Close()

	var facts Facts

	for _, read := range []func(context.Context, reader) error{facts.readName, facts.readAddresses, facts.readDevices} {
		err = read(ctx, machined)
		if err != nil && !state.IsNotFoundError(err) {
			return Facts{}, fmt.Errorf("query machined for node information: %w", err)
		}
	}

	return facts, nil
}

// Namespaces of Talos's resources.
const (
	networkNamespace = "network"
	runtimeNamespace = "runtime"
)

func (f *Facts) readName(ctx context.Context, machined reader) error {
	var status struct {
		Hostname   string `yaml:"hostname"`
		Domainname string `yaml:"domainname"`
	}

	err := machined.get(ctx, networkNamespace, "HostnameStatuses.net.talos.dev", "hostname", &status)
	f.Hostname, f.Domainname = status.Hostname, status.Domainname

	return err
}

func (f *Facts) readAddresses(ctx context.Context, machined reader) error {
	var status struct {
		Addresses []netip.Prefix `yaml:"addresses"`
	}

	err := machined.get(ctx, networkNamespace, "NodeAddresses.net.talos.dev", "accumulative", &status)
	for _, address := range status.Addresses {
		f.Addresses = append(f.Addresses, address.Addr())
	}

	return err
}

// readDevices finds the devices reserved by Talos: its system disk, partitions with its labels on any disk, and its
// volumes.
func (f *Facts) readDevices(ctx context.Context, machined reader) error {
	f.Reserved = ReservedDevices{}

	err := f.readPartitions(ctx, machined)
	if err != nil {
		return err
	}

	err = f.readVolumes(ctx, machined)
	if err != nil {
		return err
	}

	var disk struct {
		DevPath string `yaml:"devPath"`
	}

	err = machined.get(ctx, runtimeNamespace, "SystemDisks.block.talos.dev", "system-disk", &disk)
	if disk.DevPath != "" {
		f.Reserved[disk.DevPath] = "is Talos's system disk"
	}

	return err
}

// partitionLabels are the labels of the partitions that Talos creates for itself.
var partitionLabels = map[string]bool{
	"EFI": true, "BIOS": true, "BOOT": true, "META": true, "STATE": true, "EPHEMERAL": true, "IMAGECACHE": true,
}

func (f *Facts) readPartitions(ctx context.Context, machined reader) error {
	type partition struct {
		DevPath string `yaml:"dev_path"`
		Disk    string `yaml:"parent_dev_path"`
		Label   string `yaml:"partition_label"`
	}

	return each(ctx, machined, "DiscoveredVolumes.block.talos.dev", func(_ string, p partition) {
		if partitionLabels[p.Label] {
			f.Reserved.add(p.DevPath, p.Disk, "Talos's partition "+p.Label)
		}
	})
}

// rawVolumePrefix starts the ID of a volume that Talos creates but does not use. Such a volume is how Antler gets a
// part of the system disk.
const rawVolumePrefix = "r-"

func (f *Facts) readVolumes(ctx context.Context, machined reader) error {
	type volume struct {
		Location string `yaml:"location"`
		Disk     string `yaml:"parentLocation"`
	}

	return each(ctx, machined, "VolumeStatuses.block.talos.dev", func(id string, v volume) {
		// Other locations are directories or in-memory file systems.
		if strings.HasPrefix(v.Location, "/dev/") && !strings.HasPrefix(id, rawVolumePrefix) {
			f.Reserved.add(v.Location, v.Disk, "Talos's volume "+id)
		}
	})
}
