package gen

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// TalosVersion is the format of a Talos machine configuration: the version of the `talosctl gen config` that created
// it. A Talos upgrade does not change it.
type TalosVersion string

// Supported formats.
const (
	// Talos113 has kubelet's settings in machine.kubelet. Talos 1.14 still accepts a configuration in this format.
	Talos113 TalosVersion = "1.13"
	// Talos114 has a KubeNodeConfig document, and rejects machine.kubelet beside it (V1Alpha1ConflictValidate in
	// Talos's pkg/machinery/config/types/k8s). It still accepts machine.kernel, machine.sysctls and cluster.etcd.
	Talos114 TalosVersion = "1.14"
)

var talosRelease = regexp.MustCompile(`^v?(1\.1[34])(\.\d+(-[a-z0-9.]+)?)?$`)

// ParseTalosVersion returns the format of a Talos release such as "1.14" or "v1.13.9".
func ParseTalosVersion(text string) (TalosVersion, error) {
	match := talosRelease.FindStringSubmatch(text)
	if match == nil {
		return "", fmt.Errorf("%q is not a supported Talos version: use %s or %s", text, Talos113, Talos114)
	}

	return TalosVersion(match[1]), nil
}

const talosKubeNodeKind = "KubeNodeConfig"

type talosKubeNode struct {
	APIVersion string       `yaml:"apiVersion"`
	Kind       string       `yaml:"kind"`
	Kubelet    talosKubelet `yaml:",inline"`
}

// encode returns the Machine patch in the given format.
func (m talosMachine) encode(version TalosVersion) ([]byte, error) {
	kubelet := m.Machine.Kubelet
	if version != Talos114 || kubelet == nil {
		return yaml.Marshal(m)
	}

	m.Machine.Kubelet = nil

	machine, err := yaml.Marshal(m)
	if err != nil {
		return nil, err
	}

	node, err := yaml.Marshal(talosKubeNode{APIVersion: "v1alpha1", Kind: talosKubeNodeKind, Kubelet: *kubelet})

	return bytes.Join([][]byte{machine, node}, []byte("---\n")), err
}

// LastTalosVersion returns the format of the patches in dir, or Talos113 if there are none.
func LastTalosVersion(dir string) (TalosVersion, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"+talosMachineSuffix))
	if err != nil {
		return "", fmt.Errorf("look for patches in %s: %w", dir, err)
	}

	// The patches of a removed node remain, and may have an older format.
	var newest os.FileInfo

	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return "", fmt.Errorf("read existing patch: %w", err)
		}

		if newest == nil || info.ModTime().After(newest.ModTime()) {
			newest = info
		}
	}

	if newest == nil {
		return Talos113, nil
	}

	raw, err := os.ReadFile(filepath.Join(dir, newest.Name()))
	if err != nil {
		return "", fmt.Errorf("read existing patch: %w", err)
	}

	if bytes.Contains(raw, []byte("kind: "+talosKubeNodeKind)) {
		return Talos114, nil
	}

	return Talos113, nil
}
