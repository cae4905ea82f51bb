package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
)

// component is a part of the image with its size limit.
type component struct {
	name string
	// prefixes are path prefixes relative to the root. A file belongs to the first component that matches it.
	prefixes []string
	budget   float64 // MiB, unpacked
}

// budget limits the size of each component of the root. Exceeding a limit fails the build, so that growth is a
// deliberate change with a reason in the commit, and is not discovered when a card is full. The limits leave 10 % of
// headroom, and more for antler, which is still growing.
var budget = []component{
	{"kernel modules", []string{"usr/lib/modules/"}, 204},
	{"device trees", []string{"usr/lib/linux-image-"}, 1},
	{"containerd and runc", []string{"usr/bin/containerd", "usr/bin/ctr", "usr/sbin/runc"}, 85},
	{"antler", []string{"usr/bin/antler", "usr/lib/antler/"}, 60},
	{"k3s", []string{"usr/local/bin/k3s"}, k3sBudget},
	{"MooseFS", []string{"usr/sbin/mfs", "usr/bin/mfs", "usr/lib/aarch64-linux-gnu/libmfs", "etc/mfs/"}, 6},
	{"DRBD", []string{"usr/lib/drbd/", "usr/sbin/drbd"}, 3},
	{"systemd and udev", []string{"usr/lib/systemd/", "usr/lib/aarch64-linux-gnu/systemd/", "usr/lib/udev/", "usr/bin/systemd", "usr/bin/udevadm", "usr/bin/journalctl", "usr/bin/networkctl"}, 18},
	{"libraries", []string{"usr/lib/aarch64-linux-gnu/"}, 36},
	{"licences", []string{"usr/share/doc/", "usr/share/common-licenses/"}, 4},
	{"all else", []string{""}, 33},
}

// Size limits for the root partition's contents, in MiB.
const (
	squashBudget = 200 // of rootSize, without k3s
	k3sBudget    = 80  // extra for k3s, which is optional and already compressed
)

// usage is the size of each component of the image, in bytes.
type usage struct {
	parts        []int64 // indexed like budget
	squash, boot int64
	bootBudget   float64 // MiB, from the variant
}

// measure sums the sizes of the root's regular files by component.
func measure(root string) ([]int64, error) {
	parts := make([]int64, len(budget))
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		parts[componentOf(path[len(root)+1:])] += info.Size()
		return nil
	})
	return parts, err
}

func componentOf(path string) int {
	return slices.IndexFunc(budget, func(s component) bool {
		return slices.ContainsFunc(s.prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
	})
}

// squashBudget returns the limit of the squashfs, which is higher if the image includes k3s.
func (u usage) squashBudget() int {
	if u.parts[componentOf("usr/local/bin/k3s")] > 0 {
		return squashBudget + k3sBudget
	}
	return squashBudget
}

func (u usage) String() string {
	var out bytes.Buffer
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "MiB\tbudget\t  \n")
	var total int64
	for i, s := range budget {
		fmt.Fprintf(w, "%.1f\t%.0f\t  %s\n", mibs(u.parts[i]), s.budget, s.name)
		total += u.parts[i]
	}
	fmt.Fprintf(w, "%.1f\t\t  the root, unpacked\n", mibs(total))
	fmt.Fprintf(w, "%.1f\t%d\t  the root, packed\n", mibs(u.squash), u.squashBudget())
	fmt.Fprintf(w, "%.1f\t%.0f\t  files of the boot partition\n", mibs(u.boot), u.bootBudget)
	_ = w.Flush()
	// Remove the trailing blank that the alignment leaves on a line.
	return strings.ReplaceAll(out.String(), " \n", "\n")
}

// check returns an error for every component that exceeds its budget.
func (u usage) check() error {
	var errs []error
	over := func(name string, bytes int64, limit float64) {
		if mibs(bytes) > limit {
			errs = append(errs, fmt.Errorf("%s: %.1f MiB exceeds the budget of %.0f MiB: prune files (packages.go), or raise the budget (budget.go) and give the reason",
				name, mibs(bytes), limit))
		}
	}
	for i, s := range budget {
		over(s.name, u.parts[i], s.budget)
	}
	over("the root, packed", u.squash, float64(u.squashBudget()))
	over("files of the boot partition", u.boot, u.bootBudget)
	return errors.Join(errs...)
}

func mibs(bytes int64) float64 { return float64(bytes) / mib }

// checkBudget prints the size table, writes it to sizes.txt, and fails if a budget is exceeded.
func (b build) checkBudget(root string, bootBudget float64) error {
	parts, err := measure(root)
	if err != nil {
		return err
	}
	u := usage{parts: parts, bootBudget: bootBudget}
	shared, entry, err := bootFiles(b.out)
	if err != nil {
		return err
	}
	for _, file := range append(shared, entry...) {
		if err := addSize(&u.boot, file); err != nil {
			return err
		}
	}
	if err := addSize(&u.squash, filepath.Join(b.out, "root.squashfs")); err != nil {
		return err
	}
	for line := range strings.Lines(u.String()) {
		fmt.Print("image: ", line)
	}
	if err := os.WriteFile(filepath.Join(b.out, "sizes.txt"), []byte(u.String()), 0o644); err != nil {
		return err
	}
	return u.check()
}

func addSize(to *int64, file string) error {
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	*to += info.Size()
	return nil
}
