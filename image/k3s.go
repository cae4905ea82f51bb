package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"antler/api/constants"
)

// k3s describes the optional k3s binary of the image. Debian does not package k3s, so the user supplies its location
// and expected checksum.
type k3s struct {
	// from is a file path, or an http or https URL.
	from, version, sha256 string
	// ca is a PEM file with the CA certificates that the system trusts. If it is "", the system trusts the public CAs
	// (publicCAs), because k3s pulls even its pause image over https.
	ca string
}

var (
	k3sVersion = regexp.MustCompile(`^v\d+\.\d+\.\d+[0-9A-Za-z.-]*\+k3s\d+$`)
	sha256Sum  = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// k3sLinks are the other commands that the k3s multi-call binary provides.
var k3sLinks = []string{"kubectl", "crictl"}

func (k k3s) enabled() bool { return k.from != "" }

// check validates the k3s settings before the build starts.
func (k k3s) check() error {
	switch {
	case !k.enabled() && k != (k3s{}):
		return errors.New("k3s options are set without a k3s binary: give its file or URL (K3S)")
	case !k.enabled():
		return nil
	case !k3sVersion.MatchString(k.version):
		return fmt.Errorf("k3s %s: %q is not a k3s version: give the expected version, such as v1.33.1+k3s1 (K3S_VERSION)", k.from, k.version)
	case !sha256Sum.MatchString(k.sha256):
		return fmt.Errorf("k3s %s: %q is not a SHA-256: give the release's checksum as 64 lowercase hex digits (K3S_SHA256)", k.from, k.sha256)
	}
	_, err := k.certificates()
	return err
}

// certificates returns the contents of ca, or the public CAs if ca is not set.
func (k k3s) certificates() ([]byte, error) {
	if k.ca == "" {
		return publicCAs(), nil
	}
	text, err := os.ReadFile(k.ca)
	if err != nil {
		return nil, fmt.Errorf("read the CA certificates for k3s: %w", err)
	}
	if !bytes.Contains(text, []byte("-----BEGIN CERTIFICATE-----")) {
		return nil, fmt.Errorf("read the CA certificates for k3s: %s contains no certificate: give a PEM file (K3S_CA)", k.ca)
	}
	return text, nil
}

// inputs returns the values that identify this k3s in the build's input hash.
func (k k3s) inputs() ([]string, error) {
	ca, err := k.certificates()
	return []string{k.version, k.sha256, fmt.Sprintf("%x", sha256.Sum256(ca))}, err
}

// resolve downloads the binary if necessary, verifies it, and returns its path.
func (k k3s) resolve(ctx context.Context, cache string) (string, error) {
	path, err := k.from, error(nil)
	if strings.HasPrefix(k.from, "https://") || strings.HasPrefix(k.from, "http://") {
		path, err = k.fetch(ctx, filepath.Join(cache, "k3s"))
	}
	if err == nil {
		err = k.verify(path)
	}
	if err != nil {
		return "", fmt.Errorf("k3s %s: %w", k.from, err)
	}
	return path, nil
}

func (k k3s) verify(path string) error {
	sum, err := fileSHA256(path)
	if err != nil {
		return err
	}
	if sum != k.sha256 {
		return k.mismatch(sum)
	}
	program, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("not an ELF executable: %w: give the file named k3s-arm64", err)
	}
	defer func() { _ = program.Close() }()
	if program.Machine != elf.EM_AARCH64 {
		return fmt.Errorf("built for %s, but the image is for arm64: give the file named k3s-arm64", program.Machine)
	}
	return nil
}

func (k k3s) mismatch(sum string) error {
	return fmt.Errorf("SHA-256 is %s, expected %s for %s: nothing was built; download the file again, or correct K3S_SHA256 if the release lists a different checksum",
		sum, k.sha256, k.version)
}

// maxK3s limits the download. It is far above the size of any k3s, and too small to fill a disk.
const maxK3s = 512 << 20

// fetch downloads the binary into dir unless it is already cached there.
func (k k3s) fetch(ctx context.Context, dir string) (string, error) {
	path := filepath.Join(dir, k.sha256)
	if sum, err := fileSHA256(path); err == nil && sum == k.sha256 {
		return path, nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, k.from, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("download failed with status %q: correct the URL, or give a local file", response.Status)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(dir, "new-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(file, sum), io.LimitReader(response.Body, maxK3s))
	if err = errors.Join(err, file.Close()); err != nil {
		return "", err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != k.sha256 {
		return "", k.mismatch(got)
	}
	return path, os.Rename(file.Name(), path)
}

// install copies the binary at path into the root and records its version there.
func (k k3s) install(path, root string) error {
	ca, err := k.certificates()
	if err != nil {
		return err
	}
	errs := []error{
		put(filepath.Join(root, "etc/ssl/certs/ca-certificates.crt"), ca, 0o644),
		install(path, filepath.Join(root, constants.K3sBinary)),
		put(filepath.Join(root, constants.K3sVersionFile), []byte(k.version+"\n"), 0o644),
	}
	for _, name := range k3sLinks {
		errs = append(errs, link(filepath.Join(root, filepath.Dir(constants.K3sBinary), name), filepath.Base(constants.K3sBinary)))
	}
	return errors.Join(errs...)
}
