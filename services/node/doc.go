// Package node manages the host: it loads the kernel modules that the other services need, monitors the state disk,
// and feeds the watchdog. It also implements self-fencing, which resets a node that cannot stop serving in time or
// whose guard has expired.
//
// The host name and the network are configured elsewhere: by platform/appliance at each boot, or by Talos.
package node
