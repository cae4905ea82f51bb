// Package layout defines the partition labels and file names shared by the image builder, init and the flash tool.
package layout

// Sector is the sector size of the partition table, in bytes.
const Sector = 512

// Partition labels, by which the partitions are found.
const (
	Boot  = "antler-boot"
	State = "antler-state"
)

// Files on the boot partition that the operator reads or writes.
const (
	// ConfigFile is the node configuration.
	ConfigFile = "antler.yaml"
	// SecretPlaceholder replaces a secret in ConfigFile once the node has moved that secret off the card.
	SecretPlaceholder = "(kept on the node)"
	// StatusFile reports whether the configuration was applied, or why the node does not boot.
	StatusFile = "antler-status.txt"
	// ResetFile requests a wipe of the state partition on the next boot. It may be empty.
	ResetFile = "antler-reset.txt"
)

// The two system slots. A new image has its system in SlotA, and upgrades alternate between the slots.
const (
	SlotA = "a"
	SlotB = "b"
)

// Root returns the label of a slot's root partition.
func Root(slot string) string { return "antler-root-" + slot }

// Labels returns all partition labels in disk order.
func Labels() []string { return []string{Boot, Root(SlotA), Root(SlotB), State} }
