// Package upgrade implements A/B upgrades. It writes a new image to the inactive slot of the boot device, schedules a
// trial boot, and commits the slot if the cluster finds the node healthy.
//
// A power cut at any point leaves the node bootable, because each step is durable before the next begins:
//
//  1. Cancel any pending trial boot, and make the running slot the default.
//  2. Remove the inactive slot's boot entry, so that the boot loader never uses that slot, even if the running slot
//     is damaged.
//  3. Write the root file system, read it back, and verify it against the supplied hash.
//  4. Write the kernel and the initrd, read them back, and verify them.
//  5. Write the boot entry, which contains the root hash. The slot is now complete.
//  6. Schedule one trial boot, if the cluster can still tolerate the node's restart: writing takes minutes, during
//     which another node may have failed. The boot loader clears the request before it boots the slot
//     (antler/image/slots), so every later boot uses the old slot.
//  7. Make the new slot the default. The new image does this itself, once the cluster finds the node healthy.
//
// Steps 1, 6 and 7 overwrite a single sector in place, which a disk does atomically. The files of the running slot
// are never opened for writing.
package upgrade
