package main

import (
	"crypto/sha256"
	"crypto/x509"
	"debug/elf"
	"encoding/binary"
	"encoding/hex"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const testK3s = "v1.33.1+k3s1"

// program returns a bare ELF header.
func program(t *testing.T, machine elf.Machine) []byte {
	t.Helper()
	head := elf.Header64{Type: uint16(elf.ET_EXEC), Machine: uint16(machine), Version: uint32(elf.EV_CURRENT), Ehsize: 64}
	copy(head.Ident[:], elf.ELFMAG)
	head.Ident[elf.EI_CLASS], head.Ident[elf.EI_DATA], head.Ident[elf.EI_VERSION] = byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)
	out, err := binary.Append(nil, binary.LittleEndian, head)
	require.NoError(t, err)
	return out
}

func hexSum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// localK3s writes content to a file and returns matching k3s settings.
func localK3s(t *testing.T, content []byte) k3s {
	t.Helper()
	path := filepath.Join(t.TempDir(), "k3s-arm64")
	require.NoError(t, os.WriteFile(path, content, 0o644))
	return k3s{from: path, version: testK3s, sha256: hexSum(content)}
}

func TestK3sResolveVerifiesBinary(t *testing.T) {
	good := program(t, elf.EM_AARCH64)
	k := localK3s(t, good)
	path, err := k.resolve(t.Context(), t.TempDir())
	require.NoError(t, err)
	require.Equal(t, k.from, path)

	damaged := localK3s(t, append(good, 'x'))
	damaged.sha256 = hexSum(good)
	_, err = damaged.resolve(t.Context(), t.TempDir())
	require.ErrorContains(t, err, damaged.from+": SHA-256 is "+hexSum(append(good, 'x'))+", expected "+hexSum(good)+" for "+testK3s)

	_, err = localK3s(t, program(t, elf.EM_X86_64)).resolve(t.Context(), t.TempDir())
	require.ErrorContains(t, err, "for EM_X86_64, but the image is for arm64")

	_, err = localK3s(t, []byte("#!/bin/sh\n")).resolve(t.Context(), t.TempDir())
	require.ErrorContains(t, err, "not an ELF executable")

	gone := k
	gone.from += "-gone"
	_, err = gone.resolve(t.Context(), t.TempDir())
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestK3sDownloadIsCached(t *testing.T) {
	good := program(t, elf.EM_AARCH64)
	requests := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		if r.URL.Path != "/k3s-arm64" {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(good)
	}))
	defer server.Close()
	cache := t.TempDir()
	k := k3s{from: server.URL + "/k3s-arm64", version: testK3s, sha256: hexSum(good)}
	for range 2 {
		path, err := k.resolve(t.Context(), cache)
		require.NoError(t, err)
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, good, got)
	}
	require.Equal(t, 1, requests)

	other := k
	other.sha256 = hexSum([]byte("other"))
	_, err := other.resolve(t.Context(), cache)
	require.ErrorContains(t, err, "SHA-256 is "+k.sha256)
	left, err := os.ReadDir(filepath.Join(cache, "k3s"))
	require.NoError(t, err)
	require.Len(t, left, 1, "a download with the wrong checksum must not be cached")

	require.NoError(t, os.WriteFile(filepath.Join(cache, "k3s", k.sha256), good[:10], 0o644))
	_, err = k.resolve(t.Context(), cache)
	require.NoError(t, err, "a corrupt cached copy is replaced")

	k.from = server.URL + "/elsewhere"
	_, err = k.resolve(t.Context(), t.TempDir())
	require.ErrorContains(t, err, "404")
}

func TestK3sCheckRequiresCompleteSettings(t *testing.T) {
	certificates := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(certificates, []byte("-----BEGIN CERTIFICATE-----\n"), 0o644))
	sum := hexSum(nil)

	require.NoError(t, k3s{}.check())
	require.NoError(t, k3s{from: "k3s", version: testK3s, sha256: sum}.check())
	require.NoError(t, k3s{from: "k3s", version: "v1.33.1-rc1+k3s1", sha256: sum, ca: certificates}.check())

	for _, tc := range []struct {
		k3s  k3s
		want string
	}{
		{k3s{version: testK3s, sha256: sum}, "(K3S)"},
		{k3s{from: "k3s", sha256: sum}, "K3S_VERSION"},
		{k3s{from: "k3s", version: "1.33", sha256: sum}, "K3S_VERSION"},
		{k3s{from: "k3s", version: testK3s}, "K3S_SHA256"},
		{k3s{from: "k3s", version: testK3s, sha256: sum[1:]}, "K3S_SHA256"},
		{k3s{from: "k3s", version: testK3s, sha256: sum, ca: "/gone.pem"}, "/gone.pem"},
		{k3s{from: "k3s", version: testK3s, sha256: sum, ca: "packages.lock"}, "contains no certificate"},
	} {
		require.ErrorContains(t, tc.k3s.check(), tc.want)
	}
}

func TestK3sInstall(t *testing.T) {
	root := t.TempDir()
	good := program(t, elf.EM_AARCH64)
	k := localK3s(t, good)
	k.ca = filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(k.ca, []byte("-----BEGIN CERTIFICATE-----\n"), 0o600))
	require.NoError(t, k.install(k.from, root))

	got, err := os.ReadFile(filepath.Join(root, "usr/local/bin/kubectl"))
	require.NoError(t, err)
	require.Equal(t, good, got, "the link must resolve to k3s")
	info, err := os.Stat(filepath.Join(root, "usr/local/bin/k3s"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o755), info.Mode())
	version, err := os.ReadFile(filepath.Join(root, "usr/local/share/k3s/version"))
	require.NoError(t, err)
	require.Equal(t, testK3s+"\n", string(version))
	trusted, err := os.ReadFile(filepath.Join(root, "etc/ssl/certs/ca-certificates.crt"))
	require.NoError(t, err)
	require.Equal(t, "-----BEGIN CERTIFICATE-----\n", string(trusted), "the given file replaces the public CAs")

	parts, err := measure(root)
	require.NoError(t, err)
	require.Equal(t, int64(len(good)), parts[componentOf("usr/local/bin/k3s")])
}

func TestK3sTrustsPublicCAsByDefault(t *testing.T) {
	root := t.TempDir()
	k := localK3s(t, program(t, elf.EM_AARCH64))
	require.NoError(t, k.install(k.from, root))

	rest, err := os.ReadFile(filepath.Join(root, "etc/ssl/certs/ca-certificates.crt"))
	require.NoError(t, err)
	var names []string
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		require.NoError(t, err)
		names = append(names, certificate.Subject.CommonName)
	}
	require.Subset(t, names, []string{"ISRG Root X1", "Amazon Root CA 1"})
}

// Unit tests cannot run systemd, so this test only checks that the unit refers to the right paths.
func TestK3sUnitUsesInstalledPaths(t *testing.T) {
	unit, err := overlay.ReadFile("rootfs/etc/systemd/system/k3s.service")
	require.NoError(t, err)
	for _, want := range []string{
		"ConditionPathExists=/usr/local/bin/k3s\n", "ConditionPathExists=/run/antler/k3s.env\n", "EnvironmentFile=/run/antler/k3s.env\n",
		"ExecStart=/usr/local/bin/k3s ${ANTLER_K3S_ROLE}\n", "ExecStartPre=/usr/bin/antlerd await-mount ",
	} {
		require.Contains(t, string(unit), want)
	}
	require.Equal(t, "../k3s.service", links["etc/systemd/system/multi-user.target.wants/k3s.service"])
	require.Equal(t, "/var/lib/rancher/etc", links["etc/rancher"])
}
