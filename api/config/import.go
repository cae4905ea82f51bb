package config

// validateImports checks that a cluster with imported chunks does not create an empty file system.
func (c *Config) validateImports(p *Problems) {
	for i, store := range c.Node.Chunks {
		if store.Import && !c.Cluster.Metadata.AwaitRestore {
			p.add(index("node.chunks", i)+".import", "a new cluster would create an empty file system, to which these chunks do not belong",
				"set metadata: {awaitRestore: true}")
		}
	}
}
