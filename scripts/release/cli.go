package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"antler/image/licences"
)

// platform is a GOOS/GOARCH pair.
type platform string

var allPlatforms = []platform{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64", "windows/amd64", "windows/arm64"}

func (p platform) os() string   { return strings.Split(string(p), "/")[0] }
func (p platform) arch() string { return strings.Split(string(p), "/")[1] }

// parsePlatforms parses a list that is separated by spaces or commas. An empty list selects all platforms.
func parsePlatforms(list string) ([]platform, error) {
	var platforms []platform

	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if !slices.Contains(allPlatforms, platform(name)) {
			return nil, fmt.Errorf("unknown platform %q: choose from %v", name, allPlatforms)
		}

		platforms = append(platforms, platform(name))
	}

	if platforms == nil {
		return allPlatforms, nil
	}

	return platforms, nil
}

// packageCLI writes an archive of antlerctl for each platform, and a Debian package for each Linux platform.
func (r release) packageCLI(ctx context.Context) error {
	platforms, err := parsePlatforms(r.platforms)
	if err != nil {
		return err
	}

	share, err := shareFiles(r.version)
	if err != nil {
		return err
	}

	licence, err := os.ReadFile(licenceFile)
	if err != nil {
		return err
	}

	for _, p := range platforms {
		program, err := r.compile(ctx, p)
		if err != nil {
			return fmt.Errorf("build antlerctl for %s: %w", p, err)
		}

		thirdParty, err := licences.Collect(ctx, r.goCommand, r.programPath(p, program.name))
		if err != nil {
			return fmt.Errorf("package antlerctl for %s: %w", p, err)
		}

		files := append([]file{program, {licenceFile, 0o644, licence}, {licences.File, 0o644, thirdParty}}, below("share", share)...)

		err = r.writeArchive(p, files)
		if err == nil && p.os() == "linux" {
			err = r.writeDeb(ctx, p, debFiles(program, slices.Concat(licence, []byte("\n"), thirdParty), share))
		}

		if err != nil {
			return fmt.Errorf("package antlerctl for %s: %w", p, err)
		}
	}

	return nil
}

func (r release) programPath(p platform, name string) string {
	return filepath.Join(r.build, "bin", p.os()+"-"+p.arch(), name)
}

// compile builds a static antlerctl. It keeps the binary in the build directory, where Go does not relink an
// up-to-date one.
func (r release) compile(ctx context.Context, p platform) (file, error) {
	name := "antlerctl"
	if p.os() == "windows" {
		name += ".exe"
	}

	path := r.programPath(p, name)

	fmt.Println("release: building antlerctl for", p)

	cmd := exec.CommandContext(ctx, r.goCommand, "build", "-trimpath", "-buildvcs=false", "-ldflags", r.ldflags, "-o", path, "./cmd/antlerctl")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os(), "GOARCH="+p.arch())
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr

	err := cmd.Run()
	if err != nil {
		return file{}, err
	}

	data, err := os.ReadFile(path)

	return file{name, 0o755, data}, err
}
