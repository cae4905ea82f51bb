package lab

import (
	"context"
	"fmt"
	"strings"
)

// printWritten is a shell script that prints the sectors written to each named partition and to each unpartitioned
// disk. That is the 7th field of its stat file (the kernel's Documentation/block/stat.rst).
const printWritten = `for d in /sys/class/block/vd* /sys/class/block/nvme*n* /sys/class/block/sd*; do
	set -- $(cat $d/stat); n=$(sed -n s/^PARTNAME=//p $d/uevent)
	[ -n "$n" ] || ls $d/*/partition >/dev/null 2>&1 || n=${d##*/}
	[ -z "$n" ] || echo "written=$n $7"
done; true`

// BytesWritten returns the bytes written since boot to each named partition and each unpartitioned disk of the
// machine, by name.
func (m *Machine) BytesWritten(ctx context.Context) (map[string]int64, error) {
	output, err := m.console.Run(ctx, printWritten)
	if err != nil {
		return nil, fmt.Errorf("read the disk statistics of %s: %w", m.Name, err)
	}

	return parseWritten(output), nil
}

func parseWritten(output string) map[string]int64 {
	const sector = 512

	written := map[string]int64{}

	for line := range strings.Lines(output) {
		var (
			name    string
			sectors int64
		)

		// Kernel messages may be interleaved with the output.
		if _, err := fmt.Sscanf(line, "written=%s %d", &name, &sectors); err == nil {
			written[name] = sectors * sector
		}
	}

	return written
}
