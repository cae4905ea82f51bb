package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// BackupStatusType is the type of BackupStatus.
const BackupStatusType = resource.Type("BackupStatuses.antler")

// BackupStatus is the resource that holds a BackupStatusSpec. It exists only on nodes with scheduled backups.
type BackupStatus = typed.Resource[BackupStatusSpec, BackupStatusExtension]

// BackupStatusID is the ID of the singleton BackupStatus.
const BackupStatusID = resource.ID("backup")

// NewBackupStatus returns the singleton BackupStatus with an empty spec.
func NewBackupStatus() *BackupStatus {
	return typed.NewResource[BackupStatusSpec, BackupStatusExtension](
		Metadata(BackupStatusType, BackupStatusID), BackupStatusSpec{})
}

// BackupStatusExtension defines the type for COSI.
type BackupStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (BackupStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(BackupStatusType, "backup")
}

// BackupStatusSpec is the state of this node's scheduled metadata backups.
type BackupStatusSpec struct {
	// Last is the start time of this node's newest backup, including those made before antlerd restarted. It is unset
	// if there is none.
	Last time.Time `yaml:"last,omitempty"`
	// Next is when the next backup is due. It is set only on the active node.
	Next time.Time `yaml:"next,omitempty"`
	// Error describes why the last attempt failed. It is set only on the active node, which makes the backups.
	Error string `yaml:"error,omitempty"`
	// ExportError describes why the last backup could not be copied from its directory to the configured volume.
	ExportError string `yaml:"exportError,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s BackupStatusSpec) DeepCopy() BackupStatusSpec { return s }
