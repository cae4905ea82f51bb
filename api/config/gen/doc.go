// Package gen generates a cluster's files from the cluster file: the CA with the cluster's secrets, a configuration
// for each node, client configurations for an administrator and a reader, and optionally Talos patches.
//
// Generating again keeps the CA and the secrets and renews the certificates, so the same command also adds a node or
// renews certificates. Everything is validated, with the same code that antlerd uses, before the first file is
// written.
package gen
