// Command antler-fence is DRBD's fence-peer handler. The kernel runs it for every DRBD handler event. When a replica
// has lost its peer, it asks the quorum, through the running antlerd, whether writes may resume.
package main

import (
	"os"

	"antler/services/replication/handler"
)

func main() { os.Exit(handler.Main(os.Args[1:], os.Getenv, handler.Socket)) }
