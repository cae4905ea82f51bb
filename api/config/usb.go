package config

import (
	"fmt"
	"regexp"
	"strings"
)

// USB configures USB disks on the appliance image.
type USB struct {
	// StorageQuirks lists workarounds for faulty USB disk adapters, each as `VENDOR:PRODUCT:FLAGS` with the IDs that
	// `lsusb` shows. `152d:0578:u` turns UAS off for that adapter; the flags are those of the kernel parameter
	// `usb-storage.quirks`. Joined by commas, the entries may take at most 127 characters. Default: none.
	StorageQuirks []string `yaml:"storageQuirks,omitempty" form:"word"`
}

const (
	// quirkFlags are the flags that the kernel knows. It silently ignores others (usb_stor_adjust_quirks in
	// drivers/usb/storage/usb.c).
	quirkFlags = "abcdefghijklmnoprstuwy"
	// maxQuirksLength is the capacity of the module parameter. usb_storage does not load with a longer value.
	maxQuirksLength = 127
)

var quirkFormat = regexp.MustCompile(`^(?:0x)?([0-9a-f]{4}):(?:0x)?([0-9a-f]{4}):([a-z]+)$`)

// QuirksParameter returns the value of the module parameter usb-storage.quirks, or "" if there are no quirks. The error
// is of type Problems.
func (u USB) QuirksParameter() (string, error) {
	var problems Problems

	parameter := u.validate(&problems)
	if len(problems) > 0 {
		return "", problems
	}

	return parameter, nil
}

// validate checks the quirks and returns them in the kernel's format.
func (u USB) validate(p *Problems) string {
	const path = "node.usb.storageQuirks"

	var entries []string

	seen := map[string]bool{}

	for i, quirk := range u.StorageQuirks {
		match := quirkFormat.FindStringSubmatch(strings.ToLower(quirk))
		if match == nil {
			p.add(index(path, i), fmt.Sprintf("%q is not of the form VENDOR:PRODUCT:FLAGS", quirk),
				"use one entry per adapter, for example 152d:0578:u to turn UAS off")

			continue
		}

		adapter, flags := match[1]+":"+match[2], match[3]

		switch unknown := strings.TrimLeft(flags, quirkFlags); {
		case unknown != "":
			p.add(index(path, i), fmt.Sprintf("%q is not a flag of usb-storage.quirks", unknown[:1]),
				"use u to turn UAS off, or other letters of "+quirkFlags)
		case seen[adapter]:
			p.add(index(path, i), adapter+" is listed twice, and the kernel reads only the first entry", "put all its flags in one entry")
		}

		seen[adapter] = true
		entries = append(entries, adapter+":"+flags)
	}

	parameter := strings.Join(entries, ",")
	if len(parameter) > maxQuirksLength {
		p.add(path, fmt.Sprintf("takes %d characters, and the kernel accepts %d", len(parameter), maxQuirksLength),
			"list only the adapters of this node")
	}

	return parameter
}
