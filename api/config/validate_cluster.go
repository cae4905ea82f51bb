package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"antler/api/constants"
)

// dnsLabel matches a valid name (RFC 1123). Names are used as host names and in certificates.
var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// passwordPattern matches a valid password. Passwords are written to mfsexports.cfg, where a comma or a space ends the
// value.
var passwordPattern = regexp.MustCompile(`^[A-Za-z0-9._-]{12,64}$`)

const (
	nameHint = "use 1 to 63 lower-case letters, digits and '-'"
	genHint  = "use the file that `antlerctl gen config` generated"
)

func invalidName(name string) string {
	if name == "" {
		return "is missing"
	}

	return fmt.Sprintf("%q is not a valid name", name)
}

func (c Cluster) validate(p *Problems) {
	if !dnsLabel.MatchString(c.Name) {
		p.add("cluster.name", invalidName(c.Name), nameHint)
	}

	*p = append(*p, c.SecretProblems()...)

	c.validateMembers(p)
	c.validateReplication(p)
	c.validateAddresses(p)
	c.validateStorage(p)
	c.validateBackup(p)
	c.validateKubernetes(p)
}

// SecretProblems checks the values that are generated once per cluster: its ID and its passwords.
func (c Cluster) SecretProblems() Problems {
	var p Problems

	if uuid.Validate(c.ID) != nil {
		p.add("cluster.id", fmt.Sprintf("%q is not a UUID", c.ID), genHint)
	}

	for _, secret := range []struct{ path, value string }{
		{"cluster.password", c.Password},
		{"cluster.adminPassword", c.AdminPassword},
		{"cluster.chunkserverSecret", c.ChunkserverSecret},
	} {
		if !passwordPattern.MatchString(secret.value) {
			p.add(secret.path, "is missing, or is not 12 to 64 letters, digits, '.', '_' and '-'", genHint)
		}
	}

	if c.Password != "" && c.Password == c.AdminPassword {
		p.add("cluster.adminPassword", "is the same as password, so every client could set quotas", genHint)
	}

	return p
}

// maxKubeletDirLength is the maximum length of kubelet's directory. A Unix socket path has at most 107 bytes (unix(7)),
// and the longer of the driver's two socket paths adds 45.
const maxKubeletDirLength = 62

func (c Cluster) validateKubernetes(p *Problems) {
	const path = "cluster.kubernetes"

	k := c.Kubernetes

	if !k.Enabled {
		if k != (Kubernetes{}) {
			p.add(path, "has settings but is not enabled", "set enabled: true, or remove the settings")
		}

		return
	}

	if len(c.WithRole(RoleClient)) == 0 {
		p.add(path, "no node has the role client, so no pod could mount a volume", "add the role to the nodes that run kubelet")
	}

	switch dir := k.KubeletRoot(); {
	case !isPath(dir):
		p.add(path+".kubeletDir", fmt.Sprintf("%q is not a clean absolute path", dir), "use kubelet's --root-dir, for example "+DefaultKubeletDir)
	case len(dir) > maxKubeletDirLength:
		p.add(path+".kubeletDir", fmt.Sprintf("is too long for a socket path (%d bytes)", len(dir)), fmt.Sprintf("use a path of at most %d bytes", maxKubeletDirLength))
	case dir == constants.StateDir || strings.HasPrefix(dir, constants.StateDir+"/") || strings.HasPrefix(constants.StateDir, dir+"/"):
		p.add(path+".kubeletDir", dir+" overlaps antlerd's state directory", "use kubelet's --root-dir, for example "+DefaultKubeletDir)
	}

	if k.MaxVolumes < 0 {
		p.add(path+".maxVolumes", fmt.Sprintf("%d is negative", k.MaxVolumes), "use 0 for no limit")
	}

	if k.Kubeconfig != "" && !isPath(k.Kubeconfig) {
		p.add(path+".kubeconfig", fmt.Sprintf("%q is not a clean absolute path", k.Kubeconfig),
			"use the file's path on the metadata nodes, for example /etc/rancher/k3s/k3s.yaml, or omit the key")
	}

	k.DeadNode.validate(p, path+".deadNode")
}

func (d DeadNode) validate(p *Problems, path string) {
	if !d.Release {
		if d != (DeadNode{}) {
			p.add(path, "has settings but release is off", "set release: true, or remove the settings")
		}

		return
	}

	if d.After != 0 && (d.After < MinDeadAfter || d.After > MaxDeadAfter) {
		p.add(path+".after", fmt.Sprintf("%s is outside the range %s..%s", d.After, MinDeadAfter, MaxDeadAfter),
			fmt.Sprintf("omit the key for the default of %s; a node self-fences %s earlier", DefaultDeadAfter, DeadWait))
	}
}

func (c Cluster) validateMembers(p *Problems) {
	if len(c.Nodes) == 0 {
		p.add("cluster.nodes", "is empty", "add at least one node")
	}

	seen := map[string]string{}

	for i, m := range c.Nodes {
		path := index("cluster.nodes", i)

		if !dnsLabel.MatchString(m.Name) {
			p.add(path+".name", invalidName(m.Name), nameHint)
		} else if first, taken := seen[m.Name]; taken {
			p.add(path+".name", fmt.Sprintf("%q is already the name of %s", m.Name, first), "use a unique value for each node")
		} else {
			seen[m.Name] = path
		}

		m.validateRoles(p, path+".roles")
	}
}

// Roles returns all node roles.
func Roles() []Role {
	return []Role{RoleMetadata, RoleWitness, RoleChunkserver, RoleMetalogger, RoleClient}
}

func (m Member) validateRoles(p *Problems, path string) {
	if len(m.Roles) == 0 {
		p.add(path, m.Name+" has no roles", fmt.Sprintf("add one or more of %v", Roles()))
	}

	for i, role := range m.Roles {
		if !slices.Contains(Roles(), role) {
			p.add(index(path, i), fmt.Sprintf("unknown role %q", role), fmt.Sprintf("use one of %v", Roles()))
		} else if slices.Index(m.Roles, role) < i {
			p.add(index(path, i), fmt.Sprintf("%s is listed twice", role), "remove one")
		}
	}

	if m.Has(RoleMetadata) && m.Has(RoleWitness) {
		p.add(path, m.Name+" is both metadata and witness", "remove witness, because a metadata node already votes")
	}
}

// validateVoters checks that the voters of a cluster with the drbd engine can form a majority, and that there is a
// standby to fail over to.
func (c Cluster) validateVoters(p *Problems) {
	const path = "cluster.nodes"

	metadata, voters := c.WithRole(RoleMetadata), c.Voters()

	switch {
	case len(metadata) == 0:
		p.add(path, "no node has the role metadata, so the master cannot run", "add the role to two nodes, and witness to a third")
	case len(metadata) == 1 && len(c.Nodes) > 1:
		p.add(path, fmt.Sprintf("only %s has the role metadata, so failover is impossible", joinNames(metadata)),
			"add the role to a second node, and witness to a third")
	case len(metadata) > 2:
		p.add(path, fmt.Sprintf("%d nodes have the role metadata (%s), but DRBD 8.4 replicates to one peer only", len(metadata), joinNames(metadata)),
			"keep the role on two nodes, and make the others witness or chunkserver; or "+raftHint)
	}

	if len(voters) > 0 && len(voters)%2 == 0 {
		p.add(path, fmt.Sprintf("%d voters (%s) are an even number, so an even split leaves neither half with a quorum", len(voters), joinNames(voters)),
			"add the role witness to one more node, or remove it from one (metadata nodes and witnesses vote)")
	}
}

func (c Cluster) validateStorage(p *Problems) {
	chunkservers := len(c.WithRole(RoleChunkserver))

	switch copies := c.Storage.Copies; {
	case copies < 1 || copies > 9:
		p.add("cluster.storage.copies", fmt.Sprintf("%d is outside the range 1..9", copies), "2 is recommended")
	case copies > chunkservers:
		p.add("cluster.storage.copies", fmt.Sprintf("%d copies need as many chunkservers, but the cluster has %d", copies, chunkservers),
			"add the role chunkserver to more nodes, or store fewer copies")
	}

	if c.Storage.TrashTime < 0 {
		p.add("cluster.storage.trashTime", fmt.Sprintf("%d is negative", c.Storage.TrashTime), "use a number of seconds, or 0 to disable the trash")
	}

	switch c.Storage.Durability {
	case DurabilitySafe, DurabilityLoseSecondsOnPowerCut:
	default:
		p.add("cluster.storage.durability", fmt.Sprintf("unknown durability %q", c.Storage.Durability),
			fmt.Sprintf("use %s or %s", DurabilitySafe, DurabilityLoseSecondsOnPowerCut))
	}
}
