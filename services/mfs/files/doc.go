// Package files reads, repairs and copies MooseFS metadata on disk: mfsmaster's metadata files (dumps) and changelogs,
// and a metalogger's copies of them. It reports which metadata version a directory reaches and what is torn or
// missing, and it makes backups and staged copies that mfsmaster can start from.
//
// The package is a library for the on-disk formats. It starts no processes and has no knowledge of the cluster, so
// both antlerd and antlerctl use it. Its sibling, package protocol, talks to a running master.
package files
