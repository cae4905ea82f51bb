package validate

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
)

// service checks the service definition.
func (c *checker) service() {
	e, found := c.files[c.specFile()]
	if !found {
		return
	}
	var spec services.Spec
	if err := decode(e.Data, &spec); err != nil {
		c.reject(c.specFile(), "see Talos's documentation of extension services", "%v", err)
		return
	}
	if spec.Name != c.Name {
		c.reject("service.name", "write "+c.Name, "%q is not the name of the service's directory", spec.Name)
	}
	if spec.Restart != services.RestartUntilSuccess {
		c.reject("service.restart", "write untilSuccess", "the service would stay down after a failure, or never receive its first configuration")
	}
	if err := spec.Validate(); err != nil {
		c.reject("service", "", "rejected by Talos: %v", err)
	}
	c.container(spec.Container)
	c.mounts(spec.Container)
	c.depends(spec)
}

// container checks the entrypoint, environment and security settings.
func (c *checker) container(container services.Container) {
	if !path.IsAbs(container.Entrypoint) {
		c.reject("service.container.entrypoint", "write an absolute path", "%q would be looked up in PATH, which Talos does not set for a service", container.Entrypoint)
	} else if _, found := c.program(container.Entrypoint); !found {
		c.reject("service.container.entrypoint", "add the program", "%s is not in the service's root, or is not executable", container.Entrypoint)
	}
	if !slices.ContainsFunc(container.Environment, func(v string) bool { return strings.HasPrefix(v, "PATH=/") }) {
		c.reject("service.container.environment", `add "PATH=/usr/sbin:/usr/bin"`, "a service gets no PATH, so it would find no program")
	}
	for i, v := range container.Environment {
		if name, _, found := strings.Cut(v, "="); !found || name == "" {
			c.reject(fmt.Sprintf("service.container.environment[%d]", i), "write NAME=value", "invalid variable %q", v)
		}
	}
	if container.EnvironmentFile != "" {
		c.reject("service.container.environmentFile", "use an ExtensionServiceConfig", "a node without the file waits for it at every boot")
	}
	if container.Security.WriteableRootfs {
		c.reject("service.container.security.writeableRootfs", "mount the writable directories", "the service could change its own programs")
	}
}

// mounts checks the mounts. Talos creates a missing source, so any clean path is valid; the usual mistake is in mount
// propagation.
func (c *checker) mounts(container services.Container) {
	seen := map[string]bool{}
	shares := false
	for i, m := range container.Mounts {
		at := fmt.Sprintf("service.container.mounts[%d]", i)
		if !clean(m.Destination) || m.Destination == "/" || seen[m.Destination] {
			c.reject(at+".destination", "use a unique absolute path", "invalid mount point %q", m.Destination)
		}
		seen[m.Destination] = true
		if m.Type != "bind" || !clean(m.Source) || m.Source == "/" {
			c.reject(at, "bind a directory of the node", "type %q with source %q", m.Type, m.Source)
		}
		if !slices.Contains(m.Options, "bind") && !slices.Contains(m.Options, "rbind") {
			c.reject(at+".options", "add bind or rbind", "without it runc mounts nothing")
		}
		shares = shares || shared(m)
		if slices.Contains(m.Options, "shared") {
			c.reject(at+".options", "write rshared", "a FUSE mount below a mount would not propagate to the node")
		}
	}
	// Observed on Talos 1.13: a mount propagates to the node only with both settings.
	if propagation := container.Security.RootfsPropagation; shares != (propagation == "shared") {
		c.reject("service.container.security.rootfsPropagation", "write shared and mount with rshared, or neither",
			"%q: a mount of the service would not propagate to the node", propagation)
	}
}

func shared(m specs.Mount) bool { return slices.Contains(m.Options, "rshared") }

func clean(p string) bool { return path.IsAbs(p) && path.Clean(p) == p }

// bootServices returns the services that run on every node and start without a network, time sync or a cluster. Talos
// does not finish booting until the dependencies of an extension service are satisfied.
func bootServices() []string { return []string{"containerd", "cri", "machined", "syslogd", "udevd"} }

// depends rejects dependencies that may never be satisfied.
func (c *checker) depends(spec services.Spec) {
	cri := false
	for i, d := range spec.Depends {
		at := fmt.Sprintf("service.depends[%d]", i)
		cri = cri || d.Service == "cri"
		if d.Configuration {
			c.reject(at+".configuration", "remove it; the service waits by itself", "a node without the document would never finish booting")
		}
		if d.Time {
			c.reject(at+".time", "remove it", "a node that cannot reach a time server would never finish booting")
		}
		if d.Path != "" {
			c.reject(at+".path", "remove it; the service waits by itself", "a node on which %s does not appear would never finish booting", d.Path)
		}
		if d.Service != "" && !slices.Contains(bootServices(), d.Service) {
			c.reject(at+".service", "use one of "+strings.Join(bootServices(), ", "), "%s does not run on every node, or waits for the cluster", d.Service)
		}
		for _, status := range []nethelpers.Status{nethelpers.StatusAddresses, nethelpers.StatusConnectivity} {
			if slices.Contains(d.Network, status) {
				c.reject(at+".network", "remove "+status.String(), "a node whose network is down would never finish booting")
			}
		}
	}
	needs := slices.ContainsFunc(spec.Container.Mounts, func(m specs.Mount) bool { return within("/var", m.Source) })
	if needs && !cri {
		c.reject("service.depends", "add service: cri", "the service mounts from /var, which is available only once cri is up")
	}
}
