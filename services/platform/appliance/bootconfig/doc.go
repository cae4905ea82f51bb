// Package bootconfig imports the configuration that the operator put on the boot partition: antler.yaml, on a FAT file
// system that any computer can read and write.
//
// The file is validated as a whole. A valid file becomes the node's configuration, and its secrets are moved off the
// boot partition. The file remains there for reading and editing, with SecretPlaceholder in place of each secret. When
// an edited file is imported, the placeholders are filled in from the stored configuration. An invalid file changes
// nothing except antler-status.txt next to it, where the operator can read the error on another computer.
//
// A configured node rejects the file of another node or cluster. It accepts another CA or floating address only
// together with ForceFile.
//
// The import is safe against power cuts. The stored configuration is on the state partition before the first secret is
// removed from the boot partition, and the next boot completes an interrupted import.
//
// Unchanged files are not rewritten, to limit flash wear.
package bootconfig
