package csidriver

import (
	"crypto/subtle"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// secretPassword is the key of the password in a node-stage secret. The node already knows the MooseFS password. A
// StorageClass that names a secret in the claim's namespace requires the users of its volumes to know it too.
const secretPassword = "password"

// checkSecrets rejects a secret whose password differs from the cluster's. Errors never include secret values.
func (n *NodeServer) checkSecrets(secrets map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(secrets)) {
		if key != secretPassword {
			return invalid("secrets: unknown key %.100q: the only valid key is %s", key, secretPassword)
		}

		if subtle.ConstantTimeCompare([]byte(secrets[key]), []byte(n.Password)) != 1 {
			return status.Errorf(codes.PermissionDenied, "secrets.%s: wrong MooseFS password: use the value of cluster.password in the node configuration", secretPassword)
		}
	}

	return nil
}
