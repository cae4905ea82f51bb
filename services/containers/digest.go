package containers

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"antler/api/resources"
)

// Digest hashes the parts of a spec that determine the running process. It omits Generation and the settings for
// stopping and supervision.
//
// The digest is stable across antlerd versions that know the same fields. Unset fields do not contribute, so an
// upgrade that adds a field restarts nothing. The Go field names, including those of resources.ContainerMount, are
// hashed as JSON keys: renaming one would restart the MooseFS processes.
func Digest(spec resources.ContainerSpecSpec) string {
	type file struct {
		Content string
		World   bool `json:",omitempty"`
		Owner   int  `json:",omitempty"`
	}

	files := make(map[string]file, len(spec.Files))
	for name, f := range spec.Files {
		files[name] = file(f)
	}

	text, err := json.Marshal(struct {
		Args         []string
		Env          []string                   `json:",omitempty"`
		Files        map[string]file            `json:",omitempty"`
		Mounts       []resources.ContainerMount `json:",omitempty"`
		Fuse         bool                       `json:",omitempty"`
		Capabilities []string                   `json:",omitempty"`
		OOMScoreAdj  int                        `json:",omitempty"`
		OpenFiles    uint64                     `json:",omitempty"`
		Nice         int                        `json:",omitempty"`
		TimerSlack   time.Duration              `json:",omitempty"`
	}{
		spec.Args, spec.Env, files, spec.Mounts, spec.Fuse, spec.Capabilities, spec.OOMScoreAdj, spec.OpenFiles,
		spec.Nice, spec.TimerSlack,
	})
	if err != nil {
		// Strings, numbers and booleans always marshal.
		panic(fmt.Sprintf("marshal a container spec: %v", err))
	}

	sum := sha256.Sum256(text)

	return hex.EncodeToString(sum[:])
}
