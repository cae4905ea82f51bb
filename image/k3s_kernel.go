package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"antler/image/kernel"
)

// k3sOptions are the kernel options that k3s needs.
var k3sOptions = []string{
	// "Generally necessary" in k3s's contrib/util/check-config.sh.
	"BRIDGE", "BRIDGE_NETFILTER", "CGROUPS", "CGROUP_CPUACCT", "CGROUP_DEVICE", "CGROUP_FREEZER", "CGROUP_PIDS",
	"CGROUP_SCHED", "CPUSETS", "IPC_NS", "IP_NF_FILTER", "IP_NF_NAT", "IP_NF_TARGET_MASQUERADE", "IP_NF_TARGET_REJECT",
	"KEYS", "MEMCG", "NAMESPACES", "NETFILTER_XT_MATCH_ADDRTYPE", "NETFILTER_XT_MATCH_COMMENT",
	"NETFILTER_XT_MATCH_CONNTRACK", "NETFILTER_XT_MATCH_IPVS", "NETFILTER_XT_MATCH_MULTIPORT",
	"NETFILTER_XT_MATCH_STATISTIC", "NET_NS", "NF_NAT", "PID_NS", "POSIX_MQUEUE", "SECCOMP", "UTS_NS", "VETH",
	// Optional there, but used by default: CPU limits, device control with cgroup v2, network policies, the
	// snapshotter and flannel.
	"CFS_BANDWIDTH", "CGROUP_BPF", "IP_SET", "OVERLAY_FS", "VXLAN",
}

// k3sModules are the modules that k3s and its components load. An enabled option does not prove that they exist,
// because the build prunes modules (packages.go).
var k3sModules = []string{
	// containerd and flannel, with either of its backends
	"overlay", "bridge", "br_netfilter", "veth", "vxlan", "wireguard",
	// k3s's own iptables, which uses nftables
	"nf_conntrack", "nf_conntrack_netlink", "nf_nat", "nf_tables", "nft_chain_nat", "nft_compat", "iptable_filter", "iptable_nat",
	// kube-proxy
	"ipt_REJECT", "xt_MASQUERADE", "xt_addrtype", "xt_comment", "xt_conntrack", "xt_ipvs", "xt_mark", "xt_multiport", "xt_nat",
	"xt_recent", "xt_statistic", "xt_tcpudp", "ip_vs", "ip_vs_rr",
	// network policies (kube-router)
	"ip_set", "ip_set_hash_ip", "ip_set_hash_net", "nfnetlink_log", "nft_limit", "xt_NFLOG", "xt_limit", "xt_physdev", "xt_set",
}

// checkK3sKernel fails if the kernel in the base tree lacks an option or a module that k3s needs. It also runs for
// images without k3s, so that a change of the kernel or of the pruning fails when it is made.
func checkK3sKernel(root, release string) error {
	enabled, err := kernel.Options(root, release)
	if err != nil {
		return err
	}
	var errs []error
	if missing := slices.DeleteFunc(slices.Clone(k3sOptions), func(option string) bool { return enabled[option] }); len(missing) > 0 {
		errs = append(errs, fmt.Errorf("kernel %s lacks the options %v, which k3s needs: use another kernel (packages.lock), "+
			"or update the list if they were replaced (k3s_kernel.go)", release, missing))
	}
	if _, err := kernel.LoadOrder(filepath.Join(root, "usr/lib/modules", release), k3sModules); err != nil {
		errs = append(errs, fmt.Errorf("%w, which k3s needs: check whether it was replaced (k3s_kernel.go) or pruned (packages.go)", err))
	}
	return errors.Join(errs...)
}

// installKernelConfig copies the kernel's configuration from the base tree to the root, where "k3s check-config" and
// kubelet look for it. Debian's kernel has no /proc/config.gz.
func installKernelConfig(base, root string) error {
	release, err := kernel.Release(base)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(kernel.ConfigPath(base, release))
	if err != nil {
		return err
	}
	return put(kernel.ConfigPath(root, release), data, 0o644)
}
