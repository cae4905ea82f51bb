package appliance

import (
	"fmt"
	"os"
	"path/filepath"

	"antler/api/config"
)

// Memory that pods cannot use, in MiB.
const (
	// reservedSystem covers the kernel, systemd, containerd and antlerd.
	reservedSystem = 256
	// reservedAgent and reservedServer cover k3s itself (its documentation, "Resource Profiling").
	reservedAgent  = 256
	reservedServer = 1024
	// reservedStandby covers the empty standby mfsmaster that waits beside the active one.
	reservedStandby = 32
)

// reservedByRole covers the MooseFS processes. A standby node needs the master's share too: for its follower, which
// becomes the master, or else for a failover.
var reservedByRole = map[config.Role]int{
	config.RoleMetadata: 384, config.RoleChunkserver: 128, config.RoleClient: 192, config.RoleMetalogger: 16,
}

// evictionThresholds adds kubelet's usual memory threshold, which k3s omits. The flag replaces k3s's disk thresholds,
// so they are repeated (k3s, defaultKubeletConfig in pkg/daemons/agent).
const evictionThresholds = "memory.available<100Mi,nodefs.available<5%,imagefs.available<5%"

// kubeletMemoryArgs returns the kubelet flags that keep pods from using the memory that MooseFS needs.
func kubeletMemoryArgs(cfg *config.Config, root string) []string {
	reserved := reservedSystem + reservedAgent
	if cfg.Node.K3s.Role == config.K3sServer {
		reserved = reservedSystem + reservedServer
	}

	for _, role := range cfg.Self().Roles {
		reserved += reservedByRole[role]
	}

	if cfg.Self().Has(config.RoleMetadata) && !cfg.Cluster.Metadata.DisableFollowers {
		reserved += reservedStandby
	}

	// Kubelet does not start if the reservation exceeds the capacity, and a small board must still run pods.
	if total, known := totalMemoryMiB(root); known {
		reserved = min(reserved, total/2)
	}

	return []string{fmt.Sprintf("system-reserved=memory=%dMi", reserved), "eviction-hard=" + evictionThresholds}
}

func totalMemoryMiB(root string) (total int, known bool) {
	text, err := os.ReadFile(filepath.Join(root, "proc/meminfo"))
	if err != nil {
		return 0, false
	}

	_, err = fmt.Sscanf(string(text), "MemTotal: %d kB", &total)

	return total >> 10, err == nil
}
