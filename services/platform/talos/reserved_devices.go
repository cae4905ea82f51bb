package talos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"antler/api/constants"
	"antler/services/host/atomicfile"
)

// ReservedDevicesPath is the file in which the service passes Talos's devices to antlerd, because machined answers
// only the service.
const ReservedDevicesPath = constants.RunDir + "/talos-devices.yaml"

// ReservedDevices maps the /dev path of each device that Talos uses to a description of that use.
type ReservedDevices map[string]string

// add records a device and the disk that contains it.
func (r ReservedDevices) add(device, disk, what string) {
	r[device] = "is " + what

	if _, known := r[disk]; disk != "" && !known {
		r[disk] = fmt.Sprintf("holds %s (%s)", what, device)
	}
}

// Lookup returns how Talos uses the device at path, or "" if it does not. path may be a symbolic link, such as those
// in /dev/disk.
func (r ReservedDevices) Lookup(path string) string {
	device, err := filepath.EvalSymlinks(path)
	if err != nil {
		// The caller gets the error when it opens the device.
		return ""
	}

	return r[device]
}

// write atomically replaces the file at path.
func (r ReservedDevices) write(path string) error {
	content, err := yaml.Marshal(r)
	if err == nil {
		err = atomicfile.WriteVolatile(path, content, 0o644)
	}

	if err != nil {
		return fmt.Errorf("write the list of devices reserved by Talos: %w", err)
	}

	return nil
}

// ReadReservedDevices reads the list that the service wrote to path. The list is empty if the service could not query
// machined.
func ReadReservedDevices(path string) (ReservedDevices, error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	var reserved ReservedDevices
	if err == nil {
		err = yaml.Unmarshal(content, &reserved)
	}

	if err != nil {
		return nil, fmt.Errorf("read the list of devices reserved by Talos: %w: remove %s; the service recreates it at its next start", err, path)
	}

	return reserved, nil
}
