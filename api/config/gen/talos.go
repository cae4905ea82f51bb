package gen

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/constants"
)

// TalosDRBD is the DRBD version of a Talos node.
type TalosDRBD string

// Supported DRBD versions.
const (
	// TalosDRBD9 comes with Talos's drbd extension. The official kernel requires it, because that kernel loads only
	// modules that were built with it.
	TalosDRBD9 TalosDRBD = "9"
	// TalosDRBD84 requires a custom kernel, and comes with Antler's extension.
	TalosDRBD84 TalosDRBD = "8.4"
)

// talosService is the name of the extension and of its ExtensionServiceConfig document.
const talosService = "antler"

// talosHelper is the host path of DRBD's handler, which the kernel executes.
const talosHelper = "/usr/local/lib/containers/" + talosService + "/usr/bin/antler-fence"

// talosModule and the types below mirror the parts of the Talos configuration that the patches set. Importing Talos's
// own types would add all of its dependencies, so only the tests do, to validate the patches.
type talosModule struct {
	Name       string   `yaml:"name"`
	Parameters []string `yaml:"parameters,omitempty"`
}

type talosMachine struct {
	Machine struct {
		Kernel  *talosKernel      `yaml:"kernel,omitempty"`
		Kubelet *talosKubelet     `yaml:"kubelet,omitempty"`
		Sysctls map[string]string `yaml:"sysctls"`
	} `yaml:"machine"`
}

type talosKernel struct {
	Modules []talosModule `yaml:"modules"`
}

type talosFile struct {
	Content   string `yaml:"content"`
	MountPath string `yaml:"mountPath"`
}

type talosServiceConfig struct {
	APIVersion  string      `yaml:"apiVersion"`
	Kind        string      `yaml:"kind"`
	Name        string      `yaml:"name"`
	ConfigFiles []talosFile `yaml:"configFiles"`
}

type talosHostname struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string `yaml:"kind"`
	Hostname   string `yaml:"hostname"`
	Auto       string `yaml:"auto"`
}

// TalosPatches holds the patches to a node's Talos machine configuration. They are separate because Talos rejects some
// of them on some nodes, and because Service is reapplied at every certificate renewal. Reapplying the others is
// harmless, but appends duplicate list entries.
type TalosPatches struct {
	// Hostname replaces the host name that Talos generated with the node's name. Talos rejects it if
	// machine.network.hostname is set.
	Hostname []byte
	// Machine sets kernel modules, sysctls and kubelet's address filter.
	Machine []byte
	// ControlPlane sets etcd's address filter. Talos rejects it on a worker. It is nil if no filter is needed.
	ControlPlane []byte
	// Service is the ExtensionServiceConfig document that contains the node's configuration.
	Service []byte
}

// NewTalosPatches generates a node's patches, in the format that `talosctl patch mc --patch @FILE` accepts.
func NewTalosPatches(node *config.Config, version TalosVersion, drbd TalosDRBD) (TalosPatches, error) {
	err := validateTalos(node)
	if err != nil {
		return TalosPatches{}, err
	}

	modules, err := talosModules(node.Node.Replica, drbd)
	if err != nil {
		return TalosPatches{}, err
	}

	var machine talosMachine

	if len(modules) > 0 {
		machine.Machine.Kernel = &talosKernel{modules}
	}

	machine.Machine.Kubelet = newTalosKubelet(node)

	// mfsmaster forks to dump its metadata. Without overcommit, the fork fails once the metadata uses more than half
	// of the memory.
	//
	// Linear timeouts replace TCP's exponential backoff: a request that the client gate or a snapshot's pause drops is
	// retransmitted every 0.2 s, and the metalogger's SYN every second.
	machine.Machine.Sysctls = map[string]string{
		"vm.overcommit_memory": "1", "net.ipv4.tcp_thin_linear_timeouts": "1", "net.ipv4.tcp_syn_linear_timeouts": "20",
	}

	content, err := yaml.Marshal(node)
	if err != nil {
		return TalosPatches{}, fmt.Errorf("encode the configuration of %s: %w", node.Node.Name, err)
	}

	var out TalosPatches

	out.Service, err = yaml.Marshal(talosServiceConfig{
		APIVersion: "v1alpha1", Kind: "ExtensionServiceConfig", Name: talosService,
		ConfigFiles: []talosFile{{Content: string(content), MountPath: config.DefaultPath}},
	})
	if err == nil {
		out.Machine, err = machine.encode(version)
	}

	if err == nil {
		out.Hostname, err = yaml.Marshal(talosHostname{
			APIVersion: "v1alpha1", Kind: "HostnameConfig", Hostname: node.Node.Name, Auto: "off",
		})
	}

	if plane := newTalosControlPlane(node); err == nil && plane != nil {
		out.ControlPlane, err = yaml.Marshal(plane)
	}

	if err != nil {
		return TalosPatches{}, fmt.Errorf("encode the machine configuration of %s: %w", node.Node.Name, err)
	}

	return out, nil
}

// talosMachineSuffix follows the node's name in the file name of the Machine patch.
const talosMachineSuffix = ".talos-machine.yaml"

// LastTalosDRBD returns the DRBD version of the patches in dir, or "" if there are none.
func LastTalosDRBD(dir string) (last TalosDRBD, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"+talosMachineSuffix))
	if err != nil {
		return "", fmt.Errorf("look for patches in %s: %w", dir, err)
	}

	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("read existing patch: %w", err)
		}

		if strings.Contains(string(raw), talosHelper) {
			return TalosDRBD84, nil
		}

		last = TalosDRBD9
	}

	return last, nil
}

// talosModules returns the kernel modules that Talos must load, because an extension service may not load any.
// Only a replica device needs one.
func talosModules(replica config.Replica, drbd TalosDRBD) ([]talosModule, error) {
	if replica.Device == "" {
		return nil, nil
	}

	switch drbd {
	case TalosDRBD9:
		// DRBD 9 suspends I/O through its quorum option and calls no handler; see services/replication.
		return []talosModule{
			{Name: "drbd", Parameters: []string{"usermode_helper=disabled"}},
			{Name: "drbd_transport_tcp"},
		}, nil
	case TalosDRBD84:
		return []talosModule{{Name: "drbd", Parameters: []string{"usermode_helper=" + talosHelper, "minor_count=4"}}}, nil
	}

	return nil, fmt.Errorf("DRBD %s is not known: use %s or %s", drbd, TalosDRBD9, TalosDRBD84)
}

// validateTalos rejects node settings that Talos does not support.
func validateTalos(node *config.Config) error {
	var problems config.Problems

	refuse := func(path, reason, hint string) {
		problems = append(problems, config.Problem{Path: node.Node.Name + "." + path, Reason: reason, Hint: hint})
	}

	if node.Node.Network.Configured() {
		refuse("network", "is managed by Talos", "move these settings to the Talos machine configuration")
	}

	if node.Node.K3s.Enabled() {
		refuse("k3s", "Talos provides its own Kubernetes", "remove it")
	}

	if len(node.Node.USB.StorageQuirks) > 0 {
		refuse("usb.storageQuirks", "is managed by Talos", "use the kernel argument usb-storage.quirks instead")
	}

	if node.Node.Debug.ConsoleShell {
		refuse("debug.consoleShell", "Talos has no shell", "remove it")
	}

	if dir := node.Node.Replica.Path; dir != "" && !strings.HasPrefix(dir, constants.StateDir+"/") {
		refuse("replica.path", dir+" is not visible to the extension service on Talos", "use "+constants.ReplicaDir+", or omit the key")
	}

	for i, store := range node.Node.Chunks {
		if store.Path != "" && !strings.HasPrefix(store.Path, constants.StateDir+"/") {
			refuse(fmt.Sprintf("chunks[%d].path", i), store.Path+" is not visible to the extension service on Talos",
				"use a path below "+constants.StateDir+", or a device")
		}
	}

	if len(problems) == 0 {
		return nil
	}

	return problems
}

// CheckTalos returns an error if any node's configuration cannot be used on Talos.
func (f *Files) CheckTalos(drbd TalosDRBD) error {
	_, err := f.talosPatches(drbd)

	return err
}

// talosPatches returns the patches of all nodes, or the problems of all nodes at once.
func (f *Files) talosPatches(drbd TalosDRBD) ([]TalosPatches, error) {
	var (
		all     config.Problems
		patches []TalosPatches
	)

	if path := f.Nodes[0].Cluster.Kubernetes.Kubeconfig; path != "" && !strings.HasPrefix(path, constants.StateDir+"/") {
		all = append(all, config.Problem{
			Path: "kubernetes.kubeconfig", Reason: path + " is not visible to the extension service on Talos",
			Hint: "use a path below " + constants.StateDir + ", and upload the file with `antlerctl kubeconfig set`",
		})
	}

	for _, node := range f.Nodes {
		patch, err := NewTalosPatches(node, f.TalosVersion, drbd)

		var problems config.Problems
		if err != nil && !errors.As(err, &problems) {
			return nil, err
		}

		all = append(all, problems...)
		patches = append(patches, patch)
	}

	if len(all) > 0 {
		return nil, all
	}

	return patches, nil
}

// WriteTalos writes the patches of all nodes into the existing directory dir and returns their paths. The patches
// contain keys, so only their owner can read them.
func (f *Files) WriteTalos(dir string, drbd TalosDRBD) ([]string, error) {
	patches, err := f.talosPatches(drbd)
	if err != nil {
		return nil, err
	}

	var written []string

	for i, node := range f.Nodes {
		for _, file := range []struct {
			name    string
			content []byte
		}{
			{node.Node.Name + ".talos-hostname.yaml", patches[i].Hostname},
			{node.Node.Name + talosMachineSuffix, patches[i].Machine},
			{node.Node.Name + ".talos-controlplane.yaml", patches[i].ControlPlane},
			{node.Node.Name + ".talos-service.yaml", patches[i].Service},
		} {
			if file.content == nil {
				continue
			}

			path := filepath.Join(dir, file.name)

			err = writeFile(path, file.content)
			if err != nil {
				return written, err
			}

			written = append(written, path)
		}
	}

	return written, nil
}
