package traffic

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"antler/api/constants"
)

// synInterval is the retransmission timeout for a SYN to the master. With the kernel's default of one second, a client
// would find a starting master up to a second late.
const synInterval = 100 * time.Millisecond

// chunkserverConnectTimeout bounds a chunkserver's connection attempt. A chunkserver starts an attempt at the
// beginning of each second in which it has none, and its own timeout is slightly more than a second (masterconn_serve
// in masterconn.c). It would therefore not look for the master in every other second, and clients are admitted only
// after the chunkservers have connected.
const chunkserverConnectTimeout = 850 * time.Millisecond

// cgroupRoot is the cgroup that contains all processes of the host.
const cgroupRoot = "/sys/fs/cgroup"

// Field offsets and operations of struct bpf_sock_ops in linux/bpf.h. opTimeoutInit requests the initial SYN
// retransmission timeout in kernel ticks. opConnect and opEstablished report that an outgoing connection was started
// and established. Addresses and ports are in network byte order, each in 32 bits.
const (
	sockOp         = 0
	sockReply      = 4
	sockRemoteIPv4 = 24
	sockRemotePort = 64
	opTimeoutInit  = 1
	opConnect      = 3
	opEstablished  = 4
)

// EnableFastSYN implements FastSYN with a small eBPF program that the kernel runs on each connect
// (BPF_PROG_TYPE_SOCK_OPS, CONFIG_CGROUP_BPF). net.ipv4.tcp_syn_linear_timeouts determines how many retransmissions
// use the short timeout before the backoff starts.
func (HostSockets) EnableFastSYN(remote netip.Addr) (io.Closer, error) {
	return attachFastSYN(cgroupRoot, remote, masterPorts{
		first: constants.MasterMetaloggerPort, last: constants.MasterClientPort, chunkservers: constants.MasterChunkserverPort,
	})
}

// masterPorts is the range of the master's ports, and the one in it that chunkservers connect to.
type masterPorts struct{ first, last, chunkservers uint16 }

// attachFastSYN enables fast SYN retransmission for the processes in the cgroup at path.
func attachFastSYN(path string, remote netip.Addr, ports masterPorts) (io.Closer, error) {
	ticks, err := kernelTicks(synInterval)
	if err != nil {
		return nil, fmt.Errorf("enable fast SYN retransmission to %s: %w", remote, err)
	}

	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "antler_syn", Type: ebpf.SockOps, AttachType: ebpf.AttachCGroupSockOps, License: "Apache-2.0",
		Instructions: fastSYNProgram(remote, ports, ticks),
	})
	if err != nil {
		return nil, fmt.Errorf("enable fast SYN retransmission to %s: load eBPF program: %w", remote, err)
	}
	// The kernel keeps the program for as long as it is attached.
	defer func() { _ = program.Close() }()

	attached, err := link.AttachCgroup(link.CgroupOptions{Path: path, Attach: ebpf.AttachCGroupSockOps, Program: program})
	if err != nil {
		return nil, fmt.Errorf("enable fast SYN retransmission to %s: attach eBPF program to %s: %w", remote, path, err)
	}

	return attached, nil
}

// fastSYNProgram returns a program that sets the timeouts of connections to the ports of remote, and leaves all other
// connections unchanged.
func fastSYNProgram(remote netip.Addr, ports masterPorts, ticks int32) asm.Instructions {
	const exit, attempt, limit = "exit", "attempt", "limit"

	ip := remote.As4()

	return asm.Instructions{
		asm.LoadMem(asm.R2, asm.R1, sockRemoteIPv4, asm.Word),
		asm.JNE.Imm32(asm.R2, int32(binary.NativeEndian.Uint32(ip[:])), exit),
		asm.LoadMem(asm.R2, asm.R1, sockRemotePort, asm.Word),
		asm.HostTo(asm.BE, asm.R2, asm.Word),
		asm.JLT.Imm(asm.R2, int32(ports.first), exit),
		asm.JGT.Imm(asm.R2, int32(ports.last), exit),

		asm.LoadMem(asm.R4, asm.R1, sockOp, asm.Word),
		asm.JNE.Imm(asm.R4, opTimeoutInit, attempt),
		asm.Mov.Imm(asm.R3, ticks),
		asm.StoreMem(asm.R1, sockReply, asm.R3, asm.Word),
		asm.Ja.Label(exit),

		// Set the timeout for the connection attempt, and clear it once the connection is established. A connection
		// that is established just after antlerd exits keeps the timeout, and reconnects after its first stall.
		asm.JNE.Imm(asm.R2, int32(ports.chunkservers), exit).WithSymbol(attempt),
		asm.Mov.Imm(asm.R3, int32(chunkserverConnectTimeout.Milliseconds())),
		asm.JEq.Imm(asm.R4, opConnect, limit),
		asm.Mov.Imm(asm.R3, 0),
		asm.JNE.Imm(asm.R4, opEstablished, exit),

		// setsockopt(R1, SOL_TCP, TCP_USER_TIMEOUT, &R3, 4)
		asm.StoreMem(asm.RFP, -4, asm.R3, asm.Word).WithSymbol(limit),
		asm.Mov.Imm(asm.R2, unix.SOL_TCP),
		asm.Mov.Imm(asm.R3, unix.TCP_USER_TIMEOUT),
		asm.Mov.Reg(asm.R4, asm.RFP),
		asm.Add.Imm(asm.R4, -4),
		asm.Mov.Imm(asm.R5, 4),
		asm.FnSetsockopt.Call(),

		asm.Mov.Imm(asm.R0, 1).WithSymbol(exit),
		asm.Return(),
	}
}

// kernelTicks converts d to kernel ticks (CONFIG_HZ). One tick is the resolution of the coarse clock.
func kernelTicks(d time.Duration) (int32, error) {
	var tick unix.Timespec

	err := unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &tick)
	if err != nil {
		return 0, fmt.Errorf("read the kernel's tick length: %w", err)
	}

	return int32(max(1, d/time.Duration(max(1, tick.Nano())))), nil
}
