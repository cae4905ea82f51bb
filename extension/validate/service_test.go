package validate

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestService(t *testing.T) {
	s := func(old, replacement string) func([]Entry) []Entry { return text(spec, old, replacement) }
	requireRejections(t, want(), []rejection{
		{"wrong name", s("name: demo", "name: other"), "service.name"},
		{"restart never", s("restart: untilSuccess", "restart: never"), "service.restart"},
		{"restart always", s("restart: untilSuccess", "restart: always"), "service.restart"},
		{"no restart", s("restart: untilSuccess", ""), "service.restart"},
		{"unknown key", s("restart:", "user: me\nrestart:"), "user"},
		{"relative entrypoint", s("/usr/bin/demo", "demo"), `entrypoint: "demo" would be looked up`},
		{"missing entrypoint", s("/usr/bin/demo", "/usr/bin/gone"), "/usr/bin/gone is not in the service's root"},
		{"non-executable entrypoint", change(root+"/usr/bin/demo", func(e *Entry) { e.Mode = 0o644 }), "is not executable"},
		{"no PATH", s(`environment: ["PATH=/usr/bin"]`, ""), "a service gets no PATH"},
		{"variable without a value", s(`"PATH=/usr/bin"`, `"PATH=/usr/bin", "X"`), `environment[1]: invalid variable "X"`},
		{"environment file", s("  environment:", "  environmentFile: /var/env\n  environment:"), "waits for it at every boot"},
		{"writable root", s("{rootfsPropagation: shared}", "{rootfsPropagation: shared, writeableRootfs: true}"), "writeableRootfs"},
	})
}

func TestMounts(t *testing.T) {
	s := func(old, replacement string) func([]Entry) []Entry { return text(spec, old, replacement) }
	requireRejections(t, want(), []rejection{
		{"destination is the root", s("destination: /var/lib/demo", "destination: /"), `invalid mount point "/"`},
		{"relative destination", s("destination: /var/lib/demo", "destination: var"), `invalid mount point "var"`},
		{"unclean destination", s("destination: /var/lib/demo", "destination: /var/../etc"), "invalid mount point"},
		{"source is the root", s("source: /var/lib/demo", "source: /"), `type "bind" with source "/"`},
		{"wrong type", s("type: bind", "type: tmpfs"), `type "tmpfs"`},
		{"without bind", s("[rbind, rshared, rw]", "[rshared, rw]"), "without it runc mounts nothing"},
		{"shared instead of rshared", s("[rbind, rshared, rw]", "[rbind, shared, rw]"), "write rshared"},
		{"shared mount with slave root", s("rootfsPropagation: shared", "rootfsPropagation: slave"), `"slave": a mount of the service would not propagate to the node`},
		{"shared mount without root propagation", s("  security: {rootfsPropagation: shared}", ""), `rootfsPropagation: ""`},
		{"only the root shared", s("[rbind, rshared, rw]", "[rbind, rw]"), "would not propagate to the node"},
		{"duplicate destination", s("  security:", "    - {source: /run/x, destination: /var/lib/demo, type: bind, options: [rbind]}\n  security:"), "mounts[1].destination"},
	})
}

// TestDependencies covers dependencies that could block a node's boot forever.
func TestDependencies(t *testing.T) {
	d := func(replacement string) func([]Entry) []Entry { return text(spec, "- service: cri", replacement) }
	requireRejections(t, want(), []rejection{
		{"/var without cri", d("- service: containerd"), "mounts from /var"},
		{"configuration", d("- service: cri\n  - configuration: true"), "depends[1].configuration: a node without the document"},
		{"time", d("- service: cri\n  - time: true"), "depends[1].time"},
		{"path", d("- service: cri\n  - path: /dev/disk/by-id/x"), "a node on which /dev/disk/by-id/x does not appear"},
		{"kubelet", d("- service: cri\n  - service: kubelet"), "kubelet does not run on every node"},
		{"unknown service", d("- service: crii"), "crii does not run on every node"},
		{"network connectivity", d("- service: cri\n  - network: [hostname, connectivity]"), "remove connectivity"},
		{"network addresses", d("- service: cri\n  - network: [addresses]"), "remove addresses"},
		{"empty dependency", d("- service: cri\n  - {}"), "rejected by Talos"},
		{"two conditions in one dependency", d("- {service: cri, time: true}"), "rejected by Talos"},
	})
	fine := d("- service: cri\n  - service: udevd\n  - network: [hostname, etcfiles]")
	require.NoError(t, Check(fine(good()), want()))
}

func TestPrograms(t *testing.T) {
	demo := root + "/usr/bin/demo"
	data := func(content []byte) func([]Entry) []Entry {
		return change(demo, func(e *Entry) { e.Data = content })
	}
	requireRejections(t, want(), []rejection{
		{"wrong architecture", data(header(62)), "demo: built for EM_X86_64: use the build for arm64"},
		{"invalid ELF", data([]byte("\x7fELF")), "invalid ELF file"},
		{"missing loader", data(loadedBy("/lib/ld.so")), "demo: needs /lib/ld.so, which is not in the service's root"},
		{"missing interpreter", data([]byte("#!/bin/sh -e\n")), "needs /bin/sh"},
		{"interpreter from PATH", data([]byte("#!/usr/bin/env bash\n")), "looked up in PATH: bash"},
		{"not a program", data([]byte("hello")), "executable, but neither a binary nor a script"},
	})
	both := add(program(root+"/usr/bin/script", []byte("#!/bin/demo\n")), program(root+"/usr/bin/loaded", loadedBy("/bin/other")))
	require.NoError(t, Check(both(good()), want()), "a loader may be reached through links")
}

// loadedBy returns a minimal ELF program that names loader as its interpreter.
func loadedBy(loader string) []byte {
	out := append(header(183), make([]byte, 56)...)
	binary.LittleEndian.PutUint64(out[32:], 64) // program headers follow
	binary.LittleEndian.PutUint16(out[54:], 56)
	binary.LittleEndian.PutUint16(out[56:], 1)
	name := append([]byte(loader), 0)
	binary.LittleEndian.PutUint32(out[64:], 3) // PT_INTERP
	binary.LittleEndian.PutUint64(out[64+8:], uint64(len(out)))
	binary.LittleEndian.PutUint64(out[64+32:], uint64(len(name)))
	return append(out, name...)
}

func TestModules(t *testing.T) {
	kernel := want()
	kernel.Kernel = "6.18.1-talos"
	const extras = "rootfs/usr/lib/modules/6.18.1-talos/extras"
	dirs := []Entry{dir("rootfs/usr/lib"), dir("rootfs/usr/lib/modules"), dir("rootfs/usr/lib/modules/6.18.1-talos"), dir(extras)}
	with := func(more ...Entry) func([]Entry) []Entry { return add(append(dirs, more...)...) }
	built := func(release string) string { return string(module("vermagic=" + release + " SMP aarch64")) }

	require.NoError(t, Check(with(file(extras+"/drbd.ko", built(kernel.Kernel)))(good()), kernel))
	requireRejections(t, kernel, []rejection{
		{"none", with(), "extras: the modules are missing"},
		{"for another kernel", with(file(extras+"/drbd.ko", built("6.1.0"))), `drbd.ko: the module is for kernel "6.1.0": build it for 6.18.1-talos`},
		{"compressed", with(file(extras+"/drbd.ko.xz", "")), "decompress it to a .ko"},
		{"not a module", with(program(extras+"/drbd.ko", armProgram)), "drbd.ko: the module is for kernel"},
		{"outside extras", with(file("rootfs/usr/lib/modules/6.18.1-talos/drbd.ko", "")), "6.18.1-talos/drbd.ko: path not allowed"},
	})
}

func TestModuleInfo(t *testing.T) {
	info, err := ModuleInfo(module("depends=lru_cache,libcrc32c", "alias=a", "alias=b", "vermagic=6.1.0 SMP"))
	require.NoError(t, err)
	require.Equal(t, map[string][]string{"depends": {"lru_cache,libcrc32c"}, "alias": {"a", "b"}, "vermagic": {"6.1.0 SMP"}}, info)

	_, err = ModuleInfo(armProgram)
	require.ErrorContains(t, err, "no .modinfo")
	_, err = ModuleInfo([]byte("x"))
	require.Error(t, err)
	_, err = KernelOf(module("license=GPL"))
	require.ErrorContains(t, err, "no vermagic")
}

// module returns an ELF file with the given .modinfo lines.
func module(lines ...string) []byte {
	var info bytes.Buffer
	for _, line := range lines {
		info.WriteString(line + "\x00")
	}
	const names = "\x00.modinfo\x00.shstrtab\x00"
	out := header(183)
	infoAt := len(out)
	out = append(out, info.Bytes()...)
	namesAt := len(out)
	out = append(out, names...)
	binary.LittleEndian.PutUint64(out[40:], uint64(len(out)))
	binary.LittleEndian.PutUint16(out[58:], 64)
	binary.LittleEndian.PutUint16(out[60:], 3)
	binary.LittleEndian.PutUint16(out[62:], 2)
	section := func(name, kind uint32, at, size int) {
		s := make([]byte, 64)
		binary.LittleEndian.PutUint32(s, name)
		binary.LittleEndian.PutUint32(s[4:], kind)
		binary.LittleEndian.PutUint64(s[24:], uint64(at))
		binary.LittleEndian.PutUint64(s[32:], uint64(size))
		out = append(out, s...)
	}
	section(0, 0, 0, 0)
	section(1, 1, infoAt, info.Len())
	section(10, 3, namesAt, len(names))
	return out
}
