package bootconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/image/layout"
)

// Files on the boot partition.
const (
	// File is the configuration.
	File = layout.ConfigFile
	// StatusFile reports the result of the import.
	StatusFile = layout.StatusFile
	// originalFile is the name of File, still with its secrets, between the rename and the wipe.
	originalFile = "antler-taken.yaml"
	// maxSize is far larger than any configuration. The content of the boot partition is untrusted.
	maxSize = 1 << 20
)

// SecretPlaceholder replaces a secret in antler.yaml once the node has stored it.
const SecretPlaceholder = layout.SecretPlaceholder

// Partition is the mounted boot partition.
type Partition interface {
	// Dir returns the mount point. The mount is initially read-only.
	Dir() string
	// MakeWritable is called before any write. It must be idempotent.
	MakeWritable() error
}

// Result is the outcome of an import. If Rejected is set, the stored configuration, if any, is unchanged.
type Result struct {
	// Message is for the console. It is empty if there is nothing to report.
	Message string
	// Rejected is the reason why antler.yaml was not applied.
	Rejected error
	// Incomplete reports a failure to update the boot partition. It does not prevent the configuration from being
	// applied.
	Incomplete error
}

// Note returns a warning for the operator about a configuration that is valid and applied on this image, or "".
type Note func(*config.Config) string

// Import validates antler.yaml and stores it at storedPath. Its certificates must be valid at now.
func Import(boot Partition, storedPath string, now time.Time, note Note) Result {
	return importFile(boot, storedPath, now, note, importMode{force: len(forceRequests(boot.Dir())) > 0})
}

// ImportInTrial is Import for a trial boot. It leaves a change to the stored configuration for the next boot, because
// the previous image has to read that file after a rollback, and rejects keys that it does not know.
func ImportInTrial(boot Partition, storedPath string, now time.Time, note Note) Result {
	return importFile(boot, storedPath, now, note, importMode{force: len(forceRequests(boot.Dir())) > 0, trial: true})
}

type importMode struct {
	// force allows another CA or floating address.
	force bool
	// trial defers a change to the stored configuration.
	trial bool
}

// importFile implements Import.
func importFile(boot Partition, storedPath string, now time.Time, note Note, mode importMode) Result {
	raw, err := read(boot.Dir(), File)
	if errors.Is(err, fs.ErrNotExist) {
		return handleMissingFile(boot, storedPath, note)
	}

	if err != nil {
		return reject(boot, storedPath, err)
	}

	last := loadStored(storedPath)

	next, err := loadWithSecrets(raw, last, now)
	if err == nil {
		err = checkSuccessor(last, next, mode.force)
	}

	if err != nil {
		return reject(boot, storedPath, err)
	}

	// Do not rewrite an equivalent configuration. An image in a trial boot may write settings unknown to the previous
	// image, which has to read the file again after a rollback.
	changed := last == nil || !last.Equal(next)
	if changed && last != nil && mode.trial {
		return deferImport(boot, raw)
	}

	if changed {
		err = store(storedPath, last, next)
	}

	if err != nil {
		return Result{Rejected: fmt.Errorf("store the configuration: %w", err)}
	}

	result := Result{Incomplete: errors.Join(removeForceRequests(boot), clearSecrets(boot, raw, next, note(next)))}
	if changed {
		result.Message = fmt.Sprintf("imported the configuration of node %s of cluster %s from %s", next.Node.Name, next.Cluster.Name, File)
	}

	return result
}

// deferImport reports that a valid file waits for the next boot. The file and ForceFile stay as they are.
func deferImport(boot Partition, raw []byte) Result {
	const message = File + " has changed, but this is the trial boot of an upgrade: it is applied at the next boot"

	text := message + ".\n\nThis node continues with its previous configuration. Reboot it once the upgrade has finished.\n"
	if holdsKey(raw) {
		text += "Until then the file contains secrets, which anyone who has this card can read.\n"
	}

	return Result{Message: message, Incomplete: writeStatus(boot, text)}
}

// handleMissingFile handles a boot partition without antler.yaml. That is valid on a configured node, and also occurs
// after a power cut that directly follows the rename in clearSecrets.
func handleMissingFile(boot Partition, storedPath string, note Note) Result {
	last := loadStored(storedPath)
	if last == nil {
		return reject(boot, storedPath, fmt.Errorf("the boot partition has no %s and this node was never configured: "+
			"copy the file that `antlerctl gen config` generated for this node to the partition", File))
	}

	original, err := read(boot.Dir(), originalFile)
	if err != nil {
		return Result{Incomplete: writeStatus(boot, fmt.Sprintf(
			"This partition has no %s. The node continues with its stored configuration: this is node %s of cluster %s.\n",
			File, last.Node.Name, last.Cluster.Name))}
	}

	return Result{Incomplete: clearSecrets(boot, original, last, note(last))}
}

// read returns the content of a file on the boot partition, unless it exceeds maxSize.
func read(dir, name string) ([]byte, error) {
	path := filepath.Join(dir, name)

	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}

	if info.Size() > maxSize {
		return nil, fmt.Errorf("%s is too large for a configuration (%d bytes)", name, info.Size())
	}

	return os.ReadFile(path)
}

// loadStored returns the stored configuration, or nil if it is missing or unreadable.
func loadStored(storedPath string) *config.Config {
	raw, err := os.ReadFile(storedPath)
	if err != nil {
		return nil
	}

	last, err := config.Load(raw)
	if err != nil {
		return nil
	}

	return last
}

// loadWithSecrets decodes raw, replaces placeholders with the stored secrets, and validates the result.
func loadWithSecrets(raw []byte, last *config.Config, now time.Time) (*config.Config, error) {
	next, err := config.Load(raw)
	if err != nil {
		return nil, err
	}

	var storedSecrets []config.Secret
	if last != nil && last.Cluster.ID == next.Cluster.ID && last.Node.Name == next.Node.Name {
		storedSecrets = last.Secrets()
	}

	var missing config.Problems

	for i, secret := range next.Secrets() {
		if *secret.Value != SecretPlaceholder {
			continue
		}

		if storedSecrets == nil || *storedSecrets[i].Value == "" {
			missing = append(missing, config.Problem{
				Path: secret.Path, Reason: "is " + SecretPlaceholder + ", but this node has no stored value",
				Hint: "replace this file with the complete one that `antlerctl gen config` generated for this node",
			})

			continue
		}

		*secret.Value = *storedSecrets[i].Value
	}

	if len(missing) > 0 {
		return nil, missing
	}

	return next, next.ValidateForImage(raw, last, now)
}

// store atomically replaces the stored configuration. If the node's key changes, the last configuration remains as
// PATH.previous.
func store(path string, last, next *config.Config) error {
	if last != nil && last.PKI.Key != next.PKI.Key {
		err := store(path+".previous", nil, last)
		if err != nil {
			return err
		}
	}

	raw, err := yaml.Marshal(next)
	if err != nil {
		return err
	}

	return replaceFile(path, raw)
}

func reject(boot Partition, storedPath string, err error) Result {
	outcome := "This node stays idle until the error is fixed."
	if loadStored(storedPath) != nil {
		outcome = "This node continues with its previous configuration."
	}

	// Truncate the reason, so that the advice after it is never lost.
	reason := printable(err.Error(), maxSection/2)

	text := fmt.Sprintf("%s: %s\n\n%s\nCorrect %s on this boot partition and reboot the node.\n", File, reason, outcome, File)
	if raw, _ := read(boot.Dir(), File); holdsKey(raw) {
		text += "The rejected file still contains secrets, which anyone who has this card can read.\n"
	}

	return Result{
		Rejected:   fmt.Errorf("%s on the boot partition: %s\n%s", File, reason, outcome),
		Incomplete: writeStatus(boot, text),
	}
}
