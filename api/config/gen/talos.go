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

// TalosDRBD is the DRBD that a Talos node has.
type TalosDRBD string

// The two there are.
const (
	// TalosDRBD9 comes with Talos's own drbd extension, which the official
	// kernel needs: it takes no module that was not built with it.
	TalosDRBD9 TalosDRBD = "9"
	// TalosDRBD84 is of a kernel of one's own, and comes with our extension.
	TalosDRBD84 TalosDRBD = "8.4"
)

// talosService is the extension's name, and that of its document.
const talosService = "antler"

// talosHelper is DRBD's handler as the node's kernel finds it.
const talosHelper = "/usr/local/lib/containers/" + talosService + "/usr/bin/antler-fence"

// talosModule and the types below are the part of Talos's configuration that is
// written here; Talos's own types come with all of its dependencies, and are
// what the tests hold this against.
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

// TalosPatches are the patches of a node's Talos machine configuration. They are several
// because Talos refuses some of them on some nodes, and because Service is applied each time
// certificates are renewed: the others add to the lists that are there what is in them
// already, which is harmless and ugly.
type TalosPatches struct {
	// Hostname gives the node its name, where Talos has made one up. Talos refuses it where
	// machine.network.hostname says one.
	Hostname []byte
	// Machine is what the machine needs.
	Machine []byte
	// ControlPlane is what a control plane node needs beside that, and Talos refuses on
	// a worker; nil where there is nothing.
	ControlPlane []byte
	// Service is the ExtensionServiceConfig document with the node's whole
	// configuration.
	Service []byte
}

// NewTalosPatches makes the patches of a node. `talosctl patch mc --patch @FILE`
// takes them as they are.
func NewTalosPatches(node *config.Config, drbd TalosDRBD) (TalosPatches, error) {
	err := validateTalos(node)
	if err != nil {
		return TalosPatches{}, err
	}

	modules, err := talosModules(node.Self(), drbd)
	if err != nil {
		return TalosPatches{}, err
	}

	var machine talosMachine

	if len(modules) > 0 {
		machine.Machine.Kernel = &talosKernel{modules}
	}

	machine.Machine.Kubelet = talosKubeletOf(node)

	// mfsmaster forks to write its metadata: without this the fork fails as soon
	// as metadata takes more than half of the memory.
	// And requests that come to a new master too early are sent again each 0.2 s,
	// SYNs each 0.1 s, instead of after pauses that double (traffic.ClientGate, traffic.FastSYN).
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
		out.Machine, err = yaml.Marshal(machine)
	}

	if err == nil {
		out.Hostname, err = yaml.Marshal(talosHostname{
			APIVersion: "v1alpha1", Kind: "HostnameConfig", Hostname: node.Node.Name, Auto: "off",
		})
	}

	if plane := talosControlPlaneOf(node); err == nil && plane != nil {
		out.ControlPlane, err = yaml.Marshal(plane)
	}

	if err != nil {
		return TalosPatches{}, fmt.Errorf("encode the machine configuration of %s: %w", node.Node.Name, err)
	}

	return out, nil
}

// talosMachineFile is what follows a node's name in that file's.
const talosMachineFile = ".talos-machine.yaml"

// LastTalosDRBD is the DRBD for which patches were written into dir last, or "" where there
// are none.
func LastTalosDRBD(dir string) (last TalosDRBD, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*"+talosMachineFile))
	if err != nil {
		return "", fmt.Errorf("look for patches in %s: %w", dir, err)
	}

	for _, path := range paths {
		raw, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("read the patches that are there: %w", err)
		}

		if strings.Contains(string(raw), talosHelper) {
			return TalosDRBD84, nil
		}

		last = TalosDRBD9
	}

	return last, nil
}

// talosModules are those that Talos loads, since no extension service may.
func talosModules(self config.Member, drbd TalosDRBD) ([]talosModule, error) {
	if !self.Has(config.RoleMetadata) {
		return nil, nil
	}

	switch drbd {
	case TalosDRBD9:
		// DRBD freezes by its quorum option there and calls nobody: services/replication.
		return []talosModule{
			{Name: "drbd", Parameters: []string{"usermode_helper=disabled"}},
			{Name: "drbd_transport_tcp"},
		}, nil
	case TalosDRBD84:
		return []talosModule{{Name: "drbd", Parameters: []string{"usermode_helper=" + talosHelper, "minor_count=4"}}}, nil
	}

	return nil, fmt.Errorf("DRBD %s is not known: use %s or %s", drbd, TalosDRBD9, TalosDRBD84)
}

// validateTalos refuses what a node's configuration says about a machine that is
// Talos's.
func validateTalos(node *config.Config) error {
	var problems config.Problems

	refuse := func(path, reason, hint string) {
		problems = append(problems, config.Problem{Path: node.Node.Name + "." + path, Reason: reason, Hint: hint})
	}

	if node.Node.Network.Configured() {
		refuse("network", "on Talos the network is Talos's", "remove it here, and write it in the machine configuration")
	}

	if node.Node.K3s.Enabled() {
		refuse("k3s", "Talos has a Kubernetes of its own", "remove it")
	}

	if node.Node.Debug.ConsoleShell {
		refuse("debug.consoleShell", "Talos has no shell", "remove it")
	}

	for i, store := range node.Node.Chunks {
		if store.Path != "" && !strings.HasPrefix(store.Path, constants.StateDir+"/") {
			refuse(fmt.Sprintf("chunks[%d].path", i), store.Path+" is not among what the service sees of a Talos node",
				"write one below "+constants.StateDir+", or a device")
		}
	}

	if len(problems) == 0 {
		return nil
	}

	return problems
}

// CheckTalos returns why the nodes can't be Talos nodes, or nil.
func (f *Files) CheckTalos(drbd TalosDRBD) error {
	_, err := f.talosPatches(drbd)

	return err
}

// talosPatches of all nodes; what is wrong is told of all of them at once.
func (f *Files) talosPatches(drbd TalosDRBD) ([]TalosPatches, error) {
	var (
		all     config.Problems
		patches []TalosPatches
	)

	if path := f.Nodes[0].Cluster.Kubernetes.Kubeconfig; path != "" && !strings.HasPrefix(path, constants.StateDir+"/") {
		all = append(all, config.Problem{
			Path: "kubernetes.kubeconfig", Reason: path + " is not among what the service sees of a Talos node",
			Hint: "name a file below " + constants.StateDir + ", and give the nodes its content with `antlerctl kubeconfig set`",
		})
	}

	for _, node := range f.Nodes {
		patch, err := NewTalosPatches(node, drbd)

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

// WriteTalos writes the patches of all nodes into dir, which is there, and
// returns their paths. They hold keys and are readable by their owner only.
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
			{node.Node.Name + talosMachineFile, patches[i].Machine},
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
