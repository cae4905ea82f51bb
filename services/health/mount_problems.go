package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/reasons"
)

// mountRestartPeriod is how long a restart of a mount is reported. The restart itself is too short to be seen.
const mountRestartPeriod = 10 * time.Minute

// mountProblems adds the problems of this node's mounts, and of the pods on them.
func (v View) mountProblems(list *problemList) {
	for _, name := range slices.Sorted(maps.Keys(v.Mounts)) {
		logs := fmt.Sprintf("see `antlerctl logs %s -n %s`", name, v.Self)

		switch mount := v.Mounts[name]; {
		case mount.Hung:
			list.addError(reasons.MountHung, v.Self, fmt.Sprintf("%s on %s: %s", mount.Path, v.Self, mount.Error),
				"antlerd restarts it within a minute, unless it is only slow or waiting; "+logs).Subject = name
		case !mount.Restarted.IsZero() && v.Now.Sub(mount.Restarted) < mountRestartPeriod:
			problem := list.addError(reasons.MountRestarted, v.Self,
				fmt.Sprintf("the mount at %s on %s failed, and was restarted at %s", mount.Path, v.Self, formatTime(mount.Restarted)),
				"restart the programs that had files open on it, including pods with a hostPath; "+logs)
			problem.Subject, problem.Severity = name, antlerv1.Problem_SEVERITY_WARNING
		}
	}

	if pods := v.stalePods(); len(pods) > 0 {
		advice := "delete them"
		if v.Cluster.Kubernetes.RestartStalePods {
			advice = "antlerd evicts those with a controller; delete the others"
		}

		list.addError(reasons.PodsStale, v.Self, fmt.Sprintf("%d of the pods on %s cannot use a volume, because its mfsmount has exited", len(pods), v.Self),
			advice+": `kubectl get events -A --field-selector reason=StaleMount` names them")
	}
}

// stalePods returns the sorted UIDs of this node's pods that have a stale mount.
func (v View) stalePods() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Pods)), func(uid string) bool { return !v.Pods[uid].Stale })
}
