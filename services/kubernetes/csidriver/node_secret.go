package csidriver

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// secretPassword is the key of the password in a node-stage secret. A StorageClass that names a secret in the claim's
// namespace requires the users of its volumes to know it.
const secretPassword = "password"

// checkSecrets rejects a secret whose password is neither the cluster's nor its SHA-256. The hash cannot mount
// anything, so it is safe to hand out. Errors never include secret values.
func (n *NodeServer) checkSecrets(secrets map[string]string) error {
	hash := fmt.Appendf(nil, "%x", sha256.Sum256([]byte(n.Password)))

	for _, key := range slices.Sorted(maps.Keys(secrets)) {
		if key != secretPassword {
			return invalid("secrets: unknown key %.100q: the only valid key is %s", key, secretPassword)
		}

		if given := []byte(secrets[key]); subtle.ConstantTimeCompare(given, hash) != 1 && subtle.ConstantTimeCompare(given, []byte(n.Password)) != 1 {
			return status.Errorf(codes.PermissionDenied, "secrets.%s: wrong MooseFS password: use the SHA-256 of cluster.password in the node configuration", secretPassword)
		}
	}

	return nil
}
