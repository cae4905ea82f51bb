package validate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// rules adds a udev rules file.
func rules(name, content string) func([]Entry) []Entry {
	return add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/udev"), dir(udevRules), file(udevRules+"/"+name, content))
}

const goodRule = `ACTION!="remove", SUBSYSTEM=="block", KERNEL=="drbd*", OPTIONS:="nowatch"` + "\n"

func TestUdevRules(t *testing.T) {
	for _, content := range []string{
		goodRule, "# Why.\n\n" + goodRule, "KERNEL==\"drbd*\", \\\n  ENV{X}=\"1\"\n", `SYMLINK+="drbd/by-res/$env{RESOURCE}",`,
	} {
		require.NoError(t, Check(rules("61-demo-drbd.rules", content)(good()), want()), content)
	}
	require.NoError(t, Check(rules("61-demo.rules", goodRule)(good()), want()))

	const at = "61-demo-drbd.rules"

	requireRejections(t, want(), []rejection{
		{"name of another extension", rules("61-other.rules", goodRule), "61-other.rules: path not allowed"},
		{"name with the same prefix", rules("61-demolition.rules", goodRule), "61-demolition.rules: path not allowed"},
		{"no number", rules("demo.rules", goodRule), "demo.rules: path not allowed"},
		{"wrong suffix", rules("61-demo.rules.bak", goodRule), "61-demo.rules.bak: path not allowed"},
		{"subdirectory", add(dir(udevRules+"/x"), file(udevRules+"/x/61-demo.rules", goodRule)), "x/61-demo.rules: path not allowed"},
		{"symbolic link", add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/udev"), dir(udevRules), link(udevRules+"/"+at, "/dev/null")), "regular, non-executable file"},
		{"executable", add(dir("rootfs/usr/lib"), dir("rootfs/usr/lib/udev"), dir(udevRules), program(udevRules+"/"+at, []byte(goodRule))), "regular, non-executable file"},
		{"empty", rules(at, "# Nothing.\n"), at + ": the file has no rules"},
		{"missing comma", rules(at, `KERNEL=="drbd*" OPTIONS:="nowatch"`), "udev would ignore this invalid rule"},
		{"without quotes", rules(at, "KERNEL==drbd*"), "udev would ignore this invalid rule"},
		{"IMPORT program", rules(at, `IMPORT{program}="/usr/sbin/drbdadm sh-udev minor-%m"`), "cannot run the service's programs"},
		{"RUN", rules(at, `KERNEL=="drbd*", RUN+="/bin/true"`), "cannot run the service's programs"},
		{"PROGRAM", rules(at, `KERNEL=="drbd*", PROGRAM=="/bin/true"`), "cannot run the service's programs"},
	})
}
