package debian

import (
	"bufio"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// unstableSuite is Debian's development suite. It has neither updates nor a security archive.
const unstableSuite = "sid"

// Sources returns sources.list lines for the suite's components ("main", or a space-separated list) on the Debian
// mirror that the host's apt uses, so that a local mirror is honored. It returns nil, which selects mmdebstrap's
// default, on a host without Debian sources: Ubuntu, or a host that never ran "apt-get update".
func Sources(suite, components string) []string {
	out, err := exec.Command("apt-get", "indextargets",
		"--format", "$(REPO_URI) $(RELEASE) $(ORIGIN) $(LABEL)", "Created-By: Packages").Output()
	if err != nil {
		return nil
	}
	return suiteSources(string(out), suite, components)
}

// suiteSources converts "URI release origin label" lines to the sources of one suite, its updates and its security
// updates. It omits third-party repositories and backports, because the image is based on one release.
func suiteSources(targets, suite, components string) []string {
	var archive, security string
	lines := bufio.NewScanner(strings.NewReader(targets))
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) != 4 || f[2] != "Debian" {
			continue
		}
		switch f[3] {
		case "Debian":
			archive = firstNonEmpty(archive, f[0])
		case "Debian-Security":
			security = firstNonEmpty(security, f[0])
		}
	}
	if archive == "" {
		return nil
	}
	sources := []string{fmt.Sprintf("deb %s %s %s", archive, suite, components)}
	if suite == unstableSuite {
		return sources
	}
	sources = append(sources, fmt.Sprintf("deb %s %s-updates %s", archive, suite, components))
	if security != "" {
		sources = append(sources, fmt.Sprintf("deb %s %s-security %s", security, suite, components))
	}
	return sources
}

// Backports adds the suite's backports to its Sources. apt installs from backports only on request, as in
// "linux-image-arm64/trixie-backports".
func Backports(sources []string, suite, components string) []string {
	if len(sources) == 0 {
		// Spell out mmdebstrap's default sources, because it omits them when it is given any.
		const key = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian"
		sources = []string{
			fmt.Sprintf("%s %s %s", key, suite, components),
			fmt.Sprintf("%s %s-updates %s", key, suite, components),
			fmt.Sprintf("%s-security %s-security %s", key, suite, components),
		}
	}
	return append(slices.Clone(sources), strings.Replace(sources[0], " "+suite+" ", " "+suite+"-backports ", 1))
}

func firstNonEmpty(have, next string) string {
	if have != "" {
		return have
	}
	return next
}
