// Package native runs the lab's machines in Linux namespaces, at the speed of the host.
//
// A Network is a bridge in a network namespace of its own. Each powered-on machine is two processes of the program in
// the subdirectory node. The board stands for the hardware: it attaches the disks, serves the watchdog, and cuts the
// power. The init runs in the machine's own PID, mount, network, UTS, IPC and cgroup namespaces, and stands for
// systemd.
//
// Nothing has a name on the host but one cgroup per machine. Mounts, links and loop devices end with the last process
// that uses them, and a board cuts its power when the lab's process exits for any reason.
//
// A machine is kept from changing the host by accident: see node/confine.go. It is not a sandbox for hostile programs.
package native
