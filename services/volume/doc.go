// Package volume manages persistent volumes. A volume is a named MooseFS directory with an ID, a hard quota, a storage
// class and a trash time.
//
// # Layout
//
// Paths are relative to the MooseFS root:
//
//	/volumes                    mode 0700; an attribute holds the cluster ID
//	/volumes/NAME               a volume; an attribute holds its record
//	/volumes/NAME/data          the mounted directory; has the quota, class and trash time
//	/volumes/.creating-NAME     a volume that is being created
//	/volumes/.archive/NAME@...  a deleted volume that can be undeleted
//	/volumes/.purge             entries that are being removed permanently
//	/volumes/.snapshots/NAME    a volume snapshot; an attribute holds its record
//	/volumes/.schedules/v1@...  a snapshot schedule; its name holds the settings
//
// The cluster ID and the records are extended attributes rather than files. MooseFS stores them with the directory in
// the master's metadata, so they change atomically, are as durable as any other acknowledged change, and survive the
// loss of every chunk. They need no chunkserver, so volumes can be listed and created while all chunkservers are down.
// A client that mounts a volume sees only data and cannot change the record on its parent. To read a record, run:
// getfattr -n user.antler.volume DIRECTORY.
//
// # Idempotence
//
// A volume is built under a temporary name and renamed when it is complete, so a name refers to a complete volume or
// to nothing. Repeating Create with the same spec returns the existing volume; with a different spec, the error lists
// the differences. Deletion is a single rename too. The new name holds the deletion and expiry times, so they can
// never disagree with the volume's state. Adoption also commits with a single rename, which moves an existing
// directory into a volume that has no data yet.
//
// # Invariants
//
// The store writes only to this cluster's MooseFS. Each call reopens the mount point and checks, on the open directory
// rather than its path, that it is the root of a MooseFS mount and that /volumes carries this cluster's ID. A missing
// mount returns ErrUnavailable and never causes a silent write to the local disk.
//
// No path escapes the tree. Names are single components from a small alphabet, and each step down is one openat2(2)
// call that rejects symbolic links, "..", absolute paths and mount points, whatever the tree contains.
//
// An archived volume is never unlinked before its retention period expires, except by PurgeArchived. Removal never
// ascends or follows a mount or a link.
// A clock jump alone cannot expire a volume: a board without a battery may boot with the wrong year.
//
// A hung mount does not hang antlerd. Each call has a timeout, and only a limited number of calls may be blocked in
// the kernel at once.
//
// # Quotas
//
// The quota limits the sum of file lengths (mfssetquota -L). MooseFS can also limit the sum of chunk sizes, but it
// requires space for a whole chunk (64 MiB) before it writes the chunk's first byte, so small volumes would appear
// full far too early. Chunk copies and the trash do not count. A volume may also have an inode limit (mfssetquota -I).
package volume
