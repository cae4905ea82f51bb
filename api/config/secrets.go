package config

// Secret is a setting that must not be stored in a world-readable place.
type Secret struct {
	// Path is the setting's key, for example pki.key.
	Path string
	// Value points to the setting in the configuration.
	Value *string
}

// Secrets returns every secret of the configuration, in a stable order. An unset secret has an empty value.
func (c *Config) Secrets() []Secret {
	return []Secret{
		{"cluster.password", &c.Cluster.Password},
		{"cluster.adminPassword", &c.Cluster.AdminPassword},
		{"cluster.chunkserverSecret", &c.Cluster.ChunkserverSecret},
		{"pki.key", &c.PKI.Key},
		{"node.k3s.token", &c.Node.K3s.Token},
		{"node.k3s.registries", &c.Node.K3s.Registries},
		{"node.k3s.config", &c.Node.K3s.Config},
	}
}
