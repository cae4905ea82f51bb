package command

import (
	"fmt"
	"path/filepath"

	"antler/api/config"
	"antler/api/config/gen"
)

// talosSource says where the value of a Talos flag comes from, and names the flag.
func talosSource(flag string, given, hasPatches bool, dir string) string {
	switch {
	case given:
		return "from " + flag
	case hasPatches:
		return fmt.Sprintf("as in the patches in %s; change it with %s", dirName(dir), flag)
	}

	return fmt.Sprintf("the default, because %s has no patches; set it with %s", dirName(dir), flag)
}

// showGenNotices prints the versions that `gen config` has chosen and the stale files that it leaves in dir.
func (a *app) showGenNotices(dir string, options genOptions, engine config.Replication, replacement gen.Replacement) {
	if options.talos {
		a.note("Talos version: %s (%s)", options.version, options.versionSource)
	}

	if options.talos && engine == config.ReplicationDRBD {
		a.note("DRBD version: %s (%s)", options.drbd, options.drbdSource)
	}

	if replacement.ChangesEngine {
		fmt.Fprintf(a.Err, "Warning: the files in %s have another replication engine than %s, and installed nodes cannot change it: %s\n",
			dirName(dir), engine, config.OtherEngineHint)
	}

	if len(replacement.Stale) > 0 {
		fmt.Fprintf(a.Err, "Warning: %s contains files of nodes that are not in the cluster file (%s): they are not renewed and contain keys; delete them if those nodes were renamed or removed\n",
			dirName(dir), gen.ListFiles(replacement.Stale))
	}
}

// replacedCluster returns a clause that says what --force would replace of an existing cluster, or "" if nothing.
func replacedCluster(dir string, replacement gen.Replacement) string {
	var replaced string

	switch {
	case replacement.ReplacesCA:
		replaced = "the existing CA and secrets in " + filepath.Join(dir, gen.SecretsFile)
	case len(replacement.Foreign) > 0:
		replaced = gen.ListFiles(replacement.Foreign)
	default:
		return ""
	}

	return fmt.Sprintf(", and replace %s. Installed nodes would reject the new certificates. Copies of the old files would be kept in %s",
		replaced, filepath.Join(dir, gen.ReplacedDir))
}
