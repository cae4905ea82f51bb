package config

// API roles, stored in the Organization of a certificate's subject. A certificate that the cluster CA has signed
// grants the permissions of its role and no others.
const (
	// OrganizationAdmin may call every method.
	OrganizationAdmin = "antler:admin"
	// OrganizationReader may call read-only methods.
	OrganizationReader = "antler:reader"
	// OrganizationNode identifies a cluster member. The common name is the node's name.
	OrganizationNode = "antler:node"
)
