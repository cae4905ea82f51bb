// Package protocol is a client for the MooseFS master's wire protocol. It queries a master's status, chunkservers,
// metaloggers, sessions and chunk health, ends sessions, requests metadata dumps, and receives metadata as a
// metalogger does. It is a library with no knowledge of antlerd, so any component can use it to check whether a master
// is serving. Its sibling, package files, handles the metadata on disk.
//
// A packet consists of two 32-bit numbers, command and length, followed by a body; all numbers are big-endian. The
// queries need no registration and are the ones that MooseFS's own status page sends. Responses come from the network,
// so the parsers accept any input without panicking. They are tested with recorded responses of a real master
// (testdata) and with fuzzing.
package protocol
