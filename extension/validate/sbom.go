package validate

import "encoding/json"

// sbomFile returns the path at which Talos reads the extension's SBOM.
func (c *checker) sbomFile() string { return rootfs + "/usr/local/share/spdx/" + c.Name + ".spdx.json" }

// sbom checks that the SBOM is readable. Talos reads the SBOMs of all extensions in turn, and stops at the first one
// that it cannot parse.
func (c *checker) sbom() {
	e, found := c.files[c.sbomFile()]
	if !found {
		return
	}
	var doc struct {
		Packages []struct{ Name string }
	}
	if err := json.Unmarshal(e.Data, &doc); err != nil {
		c.reject(c.sbomFile(), "write SPDX as JSON", "%v", err)
		return
	}
	for _, p := range doc.Packages {
		if p.Name != "" {
			return
		}
	}
	c.reject(c.sbomFile(), "list the extension's packages", "the SBOM lists no packages")
}
