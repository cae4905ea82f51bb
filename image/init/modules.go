package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// The initrd's module directories. Each file is named NUMBER-MODULE.ko, in load order.
const (
	modulesDir   = "/modules"
	piModulesDir = "/modules-pi"
)

// moduleLoader loads the initrd's modules. Like modprobe, it passes MODULE.PARAMETER=VALUE from the kernel command line
// to the module; the kernel does that only for built-in modules.
type moduleLoader struct {
	arguments []string // of the kernel command line
	insert    func(file, parameters string) error
	remove    func(name string) error
}

func newModuleLoader(cmdline string) moduleLoader {
	return moduleLoader{
		arguments: splitArguments(cmdline),
		insert:    insertModule,
		remove:    func(name string) error { return unix.DeleteModule(name, unix.O_NONBLOCK) },
	}
}

// splitArguments splits the kernel command line at spaces outside double quotes. The arguments after "--" belong to
// init and are omitted.
func splitArguments(cmdline string) []string {
	quoted := false
	arguments := strings.FieldsFunc(cmdline, func(r rune) bool {
		quoted = quoted != (r == '"')
		return r == '\n' || r == ' ' && !quoted
	})
	if end := slices.Index(arguments, "--"); end >= 0 {
		return arguments[:end]
	}
	return arguments
}

// loadDir loads the modules in dir that match, in name order. defaults maps module names to parameters, which the
// command line overrides.
func (l moduleLoader) loadDir(dir string, match func(name string) bool, defaults map[string]string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.ko"))
	if err != nil {
		return err
	}
	for _, file := range files {
		_, name, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".ko"), "-")
		if !match(name) || l.blacklisted(name) {
			continue
		}
		if err := l.load(file, name, defaults[name]); err != nil {
			return fmt.Errorf("load module %s: %w", file, err)
		}
	}
	return nil
}

// load retries without parameters if the module rejects them, so that a typo does not prevent the boot.
func (l moduleLoader) load(file, name, defaults string) error {
	parameters := strings.TrimSpace(defaults + " " + l.parameters(name))
	err := l.insert(file, parameters)
	if err == nil || parameters == "" {
		return err
	}
	fmt.Fprintf(os.Stderr, "antler init: module %s rejects the parameters %q: %v: loading it without them\n", name, parameters, err)
	return l.insert(file, "")
}

// parameters returns the module's parameters from the command line, where "-" and "_" in its name are equivalent.
func (l moduleLoader) parameters(name string) string {
	var parameters []string
	for _, argument := range l.arguments {
		module, parameter, found := strings.Cut(argument, ".")
		if found && strings.ReplaceAll(module, "-", "_") == name {
			parameters = append(parameters, parameter)
		}
	}
	return strings.Join(parameters, " ")
}

// blacklisted reports whether module_blacklist lists the module, in which case the kernel would refuse to load it.
func (l moduleLoader) blacklisted(name string) bool {
	return slices.ContainsFunc(l.arguments, func(argument string) bool {
		list, found := strings.CutPrefix(argument, "module_blacklist=")
		return found && slices.Contains(strings.Split(strings.Trim(list, `"`), ","), name)
	})
}

// insertModule loads a module file. A module that is already loaded, or a driver that finds no device, is not an error.
func insertModule(file, parameters string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	err = unix.FinitModule(int(f.Fd()), parameters, 0)
	if errors.Is(err, unix.EEXIST) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}
