package validate

import (
	"errors"
	"io"
	"regexp"
	"strings"

	"bytes"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"
)

var (
	// names matches DNS labels, because the name is used for files, a service and a resource.
	names = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	// versions matches valid image tags.
	versions = regexp.MustCompile(`^[A-Za-z0-9_][-A-Za-z0-9._]{0,127}$`)
)

// manifest checks that the manifest has all required fields and no unknown ones.
func (c *checker) manifest() {
	e, found := c.files[manifestFile]
	if !found {
		return
	}
	var m extensions.Manifest
	if err := decode(e.Data, &m); err != nil {
		c.reject(manifestFile, "see Talos's documentation of extensions", "%v", err)
		return
	}
	data := m.Metadata
	if m.Version != "v1alpha1" {
		c.reject("manifest.version", "write v1alpha1", "unknown version %q", m.Version)
	}
	if !names.MatchString(data.Name) || data.Name != c.Name {
		c.reject("manifest.metadata.name", "write "+c.Name, "%q is not the extension's name", data.Name)
	}
	if !versions.MatchString(data.Version) {
		c.reject("manifest.metadata.version", "use a valid image tag", "invalid version %q", data.Version)
	}
	if strings.TrimSpace(data.Author) == "" {
		c.reject("manifest.metadata.author", "name the author", "must not be empty")
	}
	if strings.TrimSpace(data.Description) == "" {
		c.reject("manifest.metadata.description", "describe the extension", "must not be empty")
	}
	c.compatibility(data.Compatibility.Talos.Version)
}

// compatibility requires a version constraint. Without one, a Talos version that lacks features the service needs
// would accept the extension.
func (c *checker) compatibility(constraint string) {
	const path = "manifest.metadata.compatibility.talos.version"
	if strings.TrimSpace(constraint) == "" {
		c.reject(path, `write ">= v1.13.0", for example`, "must not be empty")
		return
	}
	_, err := semver.ParseRange(strings.ReplaceAll(constraint, "v", ""))
	if err != nil {
		c.reject(path, `write ">= v1.13.0", for example`, "invalid constraint %q: %v", constraint, err)
	}
}

// decode parses exactly one YAML document and rejects unknown keys.
func decode(raw []byte, into any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(raw))
	decoder.KnownFields(true)
	if err := decoder.Decode(into); err != nil {
		return err
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return errors.New("the file has more than one YAML document")
	}
	return nil
}
