// Command release packages Antler for download. The Makefile runs it from the root of the repository:
//
//	release [flags] share     writes antlerctl's shell completions and man pages
//	release [flags] cli       builds antlerctl, and writes its archives and Debian packages
//	release [flags] collect   copies the images and the Talos extension, which must have been built, and MooseFS's source
//
// cli and collect also write the licence and SHA256SUMS. They remove nothing from the output directory, which
// `make image-release` uses too. The same commit and the same Go and dpkg versions give the same bytes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"time"
)

// release holds the command's flags.
type release struct {
	out, build, version string
	goCommand, ldflags  string
	platforms           string
	// date is the modification time of all packaged files.
	date time.Time
}

func main() {
	var r release

	flag.StringVar(&r.out, "o", "build/release", "output directory")
	flag.StringVar(&r.build, "build", "build", "directory with the images and the extension")
	flag.StringVar(&r.version, "version", "dev", "version of the release")
	flag.StringVar(&r.goCommand, "go", "go", "Go command")
	flag.StringVar(&r.ldflags, "ldflags", "", "linker flags for antlerctl")
	flag.StringVar(&r.platforms, "platforms", "", "OS/ARCH pairs to build antlerctl for (default: all)")
	epoch := flag.Int64("epoch", 0, "time of the commit, in seconds since 1970")
	flag.Parse()

	r.date = time.Unix(*epoch, 0).UTC()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := r.run(ctx, flag.Arg(0))

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// validVersion matches the versions that can be part of a file name.
var validVersion = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z._+-]*$`)

func (r release) run(ctx context.Context, action string) error {
	if action == "share" {
		return r.writeShare()
	}

	if !validVersion.MatchString(r.version) {
		return fmt.Errorf("version %q cannot be part of a file name: set VERSION to letters, digits and . _ + -", r.version)
	}

	var err error

	switch action {
	case "cli":
		err = r.packageCLI(ctx)
	case "collect":
		err = r.collect()
	default:
		err = errors.New("usage: release [flags] share|cli|collect")
	}

	if err != nil {
		return err
	}

	return r.finish()
}
