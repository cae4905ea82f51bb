package validate

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	spec = "rootfs/usr/local/etc/containers/demo.yaml"
	root = "rootfs/usr/local/lib/containers/demo"
	sbom = "rootfs/usr/local/share/spdx/demo.spdx.json"
)

func want() Requirements { return Requirements{Name: "demo", Arch: "arm64", Budget: 1 << 20} }

// good returns a valid extension.
func good() []Entry {
	return []Entry{
		file("manifest.yaml", goodManifest),
		dir("rootfs"), dir("rootfs/usr"), dir("rootfs/usr/local"),
		dir("rootfs/usr/local/etc"), dir("rootfs/usr/local/etc/containers"), file(spec, goodSpec),
		dir("rootfs/usr/local/lib"), dir("rootfs/usr/local/lib/containers"), dir(root), dir(root + "/usr"), dir(root + "/usr/bin"),
		dir("rootfs/usr/local/share"), dir("rootfs/usr/local/share/spdx"), file(sbom, `{"packages": [{"name": "demo"}]}`),
		program(root+"/usr/bin/demo", armProgram), link(root+"/bin", "usr/bin"), link(root+"/usr/bin/other", "/bin/demo"),
	}
}

const goodManifest = `version: v1alpha1
metadata:
  name: demo
  version: v1.0-dirty
  author: Somebody
  description: Something.
  compatibility: {talos: {version: ">= v1.13.0"}}
`

const goodSpec = `name: demo
container:
  entrypoint: /usr/bin/demo
  environment: ["PATH=/usr/bin"]
  mounts:
    - {source: /var/lib/demo, destination: /var/lib/demo, type: bind, options: [rbind, rshared, rw]}
  security: {rootfsPropagation: shared}
depends:
  - service: cri
restart: untilSuccess
`

func dir(path string) Entry {
	return Entry{Path: path + "/", Type: tar.TypeDir, Mode: fs.ModeDir | 0o755}
}

func file(path, content string) Entry {
	return Entry{Path: path, Type: tar.TypeReg, Mode: 0o644, Data: []byte(content)}
}

func program(path string, content []byte) Entry {
	return Entry{Path: path, Type: tar.TypeReg, Mode: 0o755, Data: content}
}

func link(path, target string) Entry {
	return Entry{Path: path, Type: tar.TypeSymlink, Mode: fs.ModeSymlink | 0o777, Link: target}
}

// armProgram is a bare ELF header for arm64.
var armProgram = header(183)

func header(machine uint16) []byte {
	out := make([]byte, 64)
	copy(out, "\x7fELF\x02\x01\x01")
	binary.LittleEndian.PutUint16(out[16:], 2)
	binary.LittleEndian.PutUint16(out[18:], machine)
	binary.LittleEndian.PutUint32(out[20:], 1)
	binary.LittleEndian.PutUint16(out[52:], 64)
	return out
}

func TestCheckAcceptsValidExtension(t *testing.T) { require.NoError(t, Check(good(), want())) }

// change modifies the entry at path.
func change(path string, by func(*Entry)) func([]Entry) []Entry {
	return func(content []Entry) []Entry {
		i := slices.IndexFunc(content, func(e Entry) bool { return strings.TrimSuffix(e.Path, "/") == path })
		by(&content[i])
		return content
	}
}

func add(more ...Entry) func([]Entry) []Entry {
	return func(content []Entry) []Entry { return append(content, more...) }
}

func remove(path string) func([]Entry) []Entry {
	return func(content []Entry) []Entry {
		return slices.DeleteFunc(content, func(e Entry) bool { return strings.TrimSuffix(e.Path, "/") == path })
	}
}

// text replaces a substring of a file, and panics if the file does not contain it.
func text(path, old, replacement string) func([]Entry) []Entry {
	return change(path, func(e *Entry) {
		if !bytes.Contains(e.Data, []byte(old)) {
			panic("text to replace not found: " + old)
		}
		e.Data = bytes.Replace(e.Data, []byte(old), []byte(replacement), 1)
	})
}

type rejection struct {
	name    string
	change  func([]Entry) []Entry
	wantErr string
}

func requireRejections(t *testing.T, want Requirements, list []rejection) {
	t.Helper()
	for _, r := range list {
		t.Run(r.name, func(t *testing.T) { require.ErrorContains(t, Check(r.change(good()), want), r.wantErr) })
	}
}

func TestLayoutAndPaths(t *testing.T) {
	requireRejections(t, want(), []rejection{
		{"no manifest", remove("manifest.yaml"), "manifest.yaml: the file is missing"},
		{"no rootfs", remove("rootfs"), "rootfs: the directory is missing"},
		{"no service", remove(spec), "demo.yaml: the file is missing"},
		{"no SBOM", remove(sbom), "demo.spdx.json: the file is missing"},
		{"unparsable SBOM", text(sbom, "{", ""), "demo.spdx.json: invalid character"},
		{"SBOM without packages", text(sbom, `{"name": "demo"}`, ""), "demo.spdx.json: the SBOM lists no packages"},
		{"foreign SBOM", add(file("rootfs/usr/local/share/spdx/talos.spdx.json", "{}")), "talos.spdx.json: path not allowed"},
		{"no root", remove(root), root + ": the directory is missing"},
		{"file next to the manifest", add(file("README", "")), "README: path not allowed in an extension"},
		{"directory next to rootfs", add(dir("boot")), "boot: path not allowed in an extension"},
		{"host program directory", add(dir("rootfs/usr/bin")), "rootfs/usr/bin: path not allowed"},
		{"path with an allowed prefix", add(dir("rootfs/usr/localfoo"), file("rootfs/usr/localfoo/x", "")), "rootfs/usr/localfoo/x: path not allowed"},
		{"root of another service", add(dir("rootfs/usr/local/lib/containers/demo2")), "demo2: path not allowed"},
		{"another service", add(file("rootfs/usr/local/etc/containers/x.yaml", "")), "x.yaml: path not allowed"},
		{"unexpected modules", add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/modules")), "rootfs/usr/lib/modules: path not allowed"},
		{"Talos udev rule", add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/udev"), dir(udevRules), file(udevRules+"/60-block.rules", "")), "60-block.rules: path not allowed"},
		{"other udev directory", add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/udev"), dir("rootfs/usr/lib/udev/hwdb.d")), "hwdb.d: path not allowed"},
		{"parent without an entry", add(file(root+"/opt/x", "")), "opt/x: the parent is missing or not a directory"},
		{"parent is a file", add(file(root+"/usr/bin/demo/x", "")), "the parent is missing or not a directory"},
		{"duplicate", add(file(root+"/usr/x", ""), file(root+"/usr/x", "")), "usr/x: duplicate entry"},
		{"absolute", add(file("/etc/passwd", "")), `"/etc/passwd": not a clean relative path`},
		{"leading dot-dot", add(file("../x", "")), `"../x": the path escapes the image`},
		{"inner dot-dot", add(file("rootfs/../x", "")), "not a clean relative path"},
		{"whiteout", add(file(root+"/.wh.usr", "")), "whiteout"},
		{"space", add(file(root+"/a b", "")), "printable ASCII"},
		{"newline", add(file(root+"/a\nb", "")), "printable ASCII"},
		{"non-ASCII", add(file(root+"/ä", "")), "printable ASCII"},
		{"long name", add(file(root+"/"+strings.Repeat("x", 256), "")), "more than 255"},
	})
}

func TestPermissions(t *testing.T) {
	mode := func(path string, mode fs.FileMode) func([]Entry) []Entry {
		return change(path, func(e *Entry) { e.Mode = mode })
	}
	demo := root + "/usr/bin/demo"
	requireRejections(t, want(), []rejection{
		{"world-writable", mode(demo, 0o757), "demo: a file has mode -rwxr-xrwx"},
		{"group-writable", mode(demo, 0o775), "a file has mode"},
		{"setuid", mode(demo, fs.ModeSetuid|0o755), "a file has mode u"},
		{"not world-readable", mode(spec, 0o600), "demo.yaml: a file has mode"},
		{"world-writable directory", mode(root+"/usr", fs.ModeDir|0o777), "usr: a directory has mode"},
		{"sticky", mode(root+"/usr", fs.ModeDir|fs.ModeSticky|0o755), "usr: a directory has mode"},
		{"non-root owner", change(demo, func(e *Entry) { e.UID = 1000 }), "demo: owned by 1000:0"},
		{"non-root group", change(demo, func(e *Entry) { e.GID = 5 }), "owned by 0:5"},
		{"device", add(Entry{Path: root + "/null", Type: tar.TypeChar, Mode: 0o644}), "null: unsupported file type"},
		{"hard link", add(Entry{Path: root + "/hard", Type: tar.TypeLink, Link: demo}), "hard: unsupported file type"},
		{"FIFO", add(Entry{Path: root + "/pipe", Type: tar.TypeFifo, Mode: 0o644}), "pipe: unsupported file type"},
	})
}

func TestLinks(t *testing.T) {
	requireRejections(t, want(), []rejection{
		{"dangling", add(link(root+"/x", "nowhere")), "x: dangling link in the service's root: nowhere"},
		{"escapes the root", add(link(root+"/x", "../../../../../../../etc/passwd")), "x: dangling link"},
		{"host path", add(link(root+"/x", "/usr/lib/modules")), "x: dangling link"},
		{"loop", add(link(root+"/x", "y"), link(root+"/y", "x")), "x: dangling link"},
		{"service definition is a link", change(spec, func(e *Entry) { *e = link(spec, "x") }), "demo.yaml: symbolic link outside"},
	})
	inner := root + "/usr/lib/demo/rootfs"
	more := add(dir(root+"/usr/lib"), dir(root+"/usr/lib/demo"), dir(inner), dir(inner+"/usr"), link(inner+"/bin", "usr/bin"))
	require.NoError(t, Check(more(good()), want()), "the service's containers use its /usr")
}

func TestManifest(t *testing.T) {
	m := func(old, replacement string) func([]Entry) []Entry { return text("manifest.yaml", old, replacement) }
	requireRejections(t, want(), []rejection{
		{"no name", m("name: demo", "name: ''"), "manifest.metadata.name"},
		{"wrong name", m("name: demo", "name: other"), `"other" is not the extension's name`},
		{"unknown format version", m("v1alpha1", "v1"), `manifest.version: unknown version "v1"`},
		{"no version", m("version: v1.0-dirty", "version: ''"), "manifest.metadata.version"},
		{"version is not a valid tag", m("v1.0-dirty", "v1.0+x y"), "invalid version"},
		{"no author", m("Somebody", "' '"), "author: must not be empty"},
		{"no description", m("Something.", "''"), "description: must not be empty"},
		{"no Talos constraint", m(">= v1.13.0", ""), "talos.version: must not be empty"},
		{"invalid Talos constraint", m(">= v1.13.0", "new"), "invalid constraint"},
		{"unknown key", m("  author", "  license: x\n  author"), "license"},
		{"two documents", m("version: v1alpha1", "a: b\n---\nversion: v1alpha1"), "manifest.yaml"},
		{"invalid YAML", m("version: v1alpha1", "{"), "manifest.yaml"},
	})
	upper := want()
	upper.Name = "Demo"
	require.ErrorContains(t, Check(good(), upper), "manifest.metadata.name")
}

func TestBudget(t *testing.T) {
	small := want()
	small.Budget = 100
	require.ErrorContains(t, Check(good(), small), "bytes exceed the budget of 100")
}

func TestReadRoundTrip(t *testing.T) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range []tar.Header{
		{Name: "rootfs/", Typeflag: tar.TypeDir, Mode: 0o755},
		{Name: "rootfs/x", Typeflag: tar.TypeReg, Mode: 0o4755, Uid: 7, Size: 3},
		{Name: "rootfs/l", Typeflag: tar.TypeSymlink, Linkname: "x", Mode: 0o777},
	} {
		require.NoError(t, w.WriteHeader(&h))
		if h.Size > 0 {
			_, err := w.Write([]byte("abc"))
			require.NoError(t, err)
		}
	}
	require.NoError(t, w.Close())
	whole := archive.Bytes()

	got, err := Read(bytes.NewReader(whole))
	require.NoError(t, err)
	require.Len(t, got, 3)
	require.Equal(t, Entry{Path: "rootfs/x", Type: tar.TypeReg, Mode: fs.ModeSetuid | 0o755, UID: 7, Data: []byte("abc")}, got[1])
	require.Equal(t, "x", got[2].Link)

	_, err = Read(bytes.NewReader(whole[:1025]))
	require.ErrorContains(t, err, "read ")
}

func TestSizes(t *testing.T) {
	sizes := Sizes(good(), func(path string) string { return path[strings.LastIndex(path, "/")+1:] })
	require.Equal(t, map[string]int64{
		"manifest.yaml": int64(len(goodManifest)), "demo.yaml": int64(len(goodSpec)), "demo.spdx.json": 32, "demo": int64(len(armProgram)),
	}, sizes)
}
