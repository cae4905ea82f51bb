package debian

import (
	"context"
	"strings"
)

// Mirror returns the address of the Debian archive that Sources uses for the suite.
func Mirror(suite string) string {
	sources := Sources(suite, "main")
	if len(sources) == 0 {
		return "http://deb.debian.org/debian"
	}
	return strings.TrimSuffix(strings.Fields(sources[0])[1], "/")
}

// Download writes a file of the archive to the absolute path, and fails unless it has the given SHA-256. It uses apt's
// transports, so that the host's proxy and mirror settings apply.
func Download(ctx context.Context, url, path, sha256 string) error {
	return Run(ctx, "/usr/lib/apt/apt-helper", "-o", "Acquire::Retries=3", "download-file", url, path, "SHA256:"+sha256)
}
