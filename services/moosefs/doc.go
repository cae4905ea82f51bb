// Package moosefs runs this node's chunkserver, metalogger and mounts with the right settings, and reports the storage
// status that it gets from the master. Package metadata runs the master itself, package mfs/protocol implements the
// master's wire protocol, and package traffic reconnects clients after a failover.
//
// # Durability of an acknowledged write
//
// This section is based on mfschunkserver of MooseFS 4.57.5. write_last and write_middle (mainserv.c) acknowledge a
// block as soon as hdd_write (hddspacemgr.c) has called pwrite; the first chunkserver of a chain also waits for the
// next one's acknowledgement. At that point the block is in the page cache of every copy, but on no disk.
// HDD_FSYNC_BEFORE_CLOSE does not change this: the fsync happens after the client has its acknowledgement, in a thread
// that scans for idle chunks every few hundred milliseconds (hdd_delayed_ops). An fsync in the client waits only for
// the acknowledgements of the chunkservers and the master.
//
// A cluster that loses power as a whole would therefore lose acknowledged data, with any number of copies. Antler
// closes this gap by making pwrite itself wait for the disk. A chunk store on a dedicated device is mounted with
// "sync". A chunk store in a directory of another file system gets the S attribute, which new files inherit
// (chattr(1)). In both cases the kernel treats every file as if it were opened with O_SYNC, and every rename and
// create as if it were followed by an fsync of the directory, so the version in a chunk's file name is durable too.
// The cost is one disk flush per block of up to 64 KiB: a small flash card that flushes in 10 ms then writes 6 MB/s.
// Setting storage.durability to "lose-seconds-on-power-cut" turns this off.
//
// A window of milliseconds remains in MooseFS itself. The checksum table at the head of a chunk is written when the
// client ends its write operation (hdd_io_end), and the client does not wait for that. The client then asks the master
// to record the new length, which takes a flush on both replicas, so the checksums reach the disk first unless a
// chunkserver lags. If every copy of the chunk loses power within that window, the data is on disk but its checksum is
// not. Reads then fail until the operator runs mfschunktool -r on one copy.
package moosefs
