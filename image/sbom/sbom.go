// Package sbom writes a software bill of materials in SPDX format. It lists Debian packages, and the Go modules
// recorded in each program's build information.
package sbom

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
)

// document is the subset of SPDX 2.3 that a package list needs: https://spdx.github.io/spdx-spec/v2.3/
type document struct {
	SPDXVersion       string         `json:"spdxVersion"`
	DataLicense       string         `json:"dataLicense"`
	SPDXID            string         `json:"SPDXID"`
	Name              string         `json:"name"`
	DocumentNamespace string         `json:"documentNamespace"`
	CreationInfo      creation       `json:"creationInfo"`
	Packages          []pkg          `json:"packages"`
	Relationships     []relationship `json:"relationships"`
}

type creation struct {
	Created  string   `json:"created"`
	Creators []string `json:"creators"`
}

type pkg struct {
	SPDXID           string      `json:"SPDXID"`
	Name             string      `json:"name"`
	VersionInfo      string      `json:"versionInfo,omitempty"`
	Supplier         string      `json:"supplier,omitempty"`
	DownloadLocation string      `json:"downloadLocation"`
	FilesAnalyzed    bool        `json:"filesAnalyzed"`
	Checksums        []checksum  `json:"checksums,omitempty"`
	LicenseConcluded string      `json:"licenseConcluded"`
	LicenseDeclared  string      `json:"licenseDeclared"`
	CopyrightText    string      `json:"copyrightText"`
	Comment          string      `json:"comment,omitempty"`
	ExternalRefs     []reference `json:"externalRefs,omitempty"`
}

type checksum struct {
	Algorithm string `json:"algorithm"`
	Value     string `json:"checksumValue"`
}

type reference struct {
	Category string `json:"referenceCategory"`
	Type     string `json:"referenceType"`
	Locator  string `json:"referenceLocator"`
}

type relationship struct {
	Element string `json:"spdxElementId"`
	Type    string `json:"relationshipType"`
	Related string `json:"relatedSpdxElement"`
}

const (
	noAssertion = "NOASSERTION"
	subjectID   = "SPDXRef-subject"
)

// Document is the SBOM of one image.
type Document struct{ document }

// New returns an empty document. To keep the document reproducible, created must not be the current time.
func New(subject, version, arch string, created time.Time) *Document {
	doc := &Document{document{
		SPDXVersion: "SPDX-2.3", DataLicense: "CC0-1.0", SPDXID: "SPDXRef-DOCUMENT",
		Name:         subject + "-" + version + "-" + arch,
		CreationInfo: creation{Created: created.UTC().Format(time.RFC3339), Creators: []string{"Tool: " + subject + "-" + version}},
	}}
	doc.Packages = append(doc.Packages, newPackage(subjectID, subject, version))
	doc.relate(doc.SPDXID, "DESCRIBES", subjectID)
	return doc
}

// newPackage returns a package whose license, copyright and download location are NOASSERTION.
func newPackage(id, name, version string) pkg {
	return pkg{
		SPDXID: id, Name: name, VersionInfo: version,
		DownloadLocation: noAssertion, LicenseConcluded: noAssertion, LicenseDeclared: noAssertion, CopyrightText: noAssertion,
	}
}

// Debian describes a Debian package.
type Debian struct {
	Name, Version, Suite string
	// Arch and SHA256 describe the package archive, and are optional.
	Arch, SHA256 string
	Comment      string
}

// AddDebian adds a Debian package.
func (d *Document) AddDebian(p Debian) { d.contain(debianPackage("deb", p)) }

func debianPackage(kind string, p Debian) pkg {
	arch := ""
	if p.Arch != "" {
		arch = "arch=" + p.Arch + "&"
	}
	added := newPackage(spdxID(kind, p.Name), p.Name, p.Version)
	added.Supplier, added.Comment, added.Checksums = "Organization: Debian", p.Comment, sha256(p.SHA256)
	added.ExternalRefs = []reference{{"PACKAGE-MANAGER", "purl",
		fmt.Sprintf("pkg:deb/debian/%s@%s?%sdistro=%s", purlEscape(p.Name), purlEscape(p.Version), arch, p.Suite)}}
	return added
}

// Patched describes programs that are built from a Debian source package with changes.
type Patched struct {
	Name, Version, License, Comment string
	Source                          Debian
}

// AddPatched adds patched programs, and their source package so that a scanner finds its vulnerabilities.
func (d *Document) AddPatched(p Patched) {
	added := newPackage(spdxID("program", p.Name), p.Name, p.Version)
	added.LicenseConcluded, added.LicenseDeclared, added.Comment = p.License, p.License, p.Comment
	d.contain(added)
	p.Source.Arch = "source"
	source := debianPackage("source", p.Source)
	d.Packages = append(d.Packages, source)
	d.relate(added.SPDXID, "GENERATED_FROM", source.SPDXID)
}

// AddProgram adds an Antler program and the Go modules linked into it.
func (d *Document) AddProgram(path, version string) error {
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the build information of %s: %w", path, err)
	}
	d.addProgram(filepath.Base(path), version, info)
	return nil
}

func (d *Document) addProgram(name, version string, info *debug.BuildInfo) {
	added := newPackage(spdxID("program", name), name, version)
	added.LicenseConcluded, added.LicenseDeclared = "Apache-2.0", "Apache-2.0"
	d.contain(added)
	modules := []*debug.Module{{Path: "stdlib", Version: strings.TrimPrefix(info.GoVersion, "go")}}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		modules = append(modules, m)
	}
	for _, m := range modules {
		d.relate(added.SPDXID, "STATIC_LINK", d.addModule(m))
	}
}

// Prebuilt describes a binary that is supplied to the build and whose components are unknown.
type Prebuilt struct {
	Name, Version, License, SHA256, Comment string
}

// AddPrebuilt adds a prebuilt binary.
func (d *Document) AddPrebuilt(w Prebuilt) {
	added := newPackage(spdxID("program", w.Name), w.Name, w.Version)
	added.LicenseDeclared, added.Comment, added.Checksums = w.License, w.Comment, sha256(w.SHA256)
	d.contain(added)
}

func sha256(sum string) []checksum {
	if sum == "" {
		return nil
	}
	return []checksum{{"SHA256", sum}}
}

func (d *Document) contain(p pkg) {
	d.Packages = append(d.Packages, p)
	d.relate(subjectID, "CONTAINS", p.SPDXID)
}

// addModule adds a Go module once and returns its id.
func (d *Document) addModule(m *debug.Module) string {
	id := spdxID("go", m.Path+"-"+m.Version)
	if slices.ContainsFunc(d.Packages, func(p pkg) bool { return p.SPDXID == id }) {
		return id
	}
	segments := strings.Split(m.Path, "/")
	for i, s := range segments {
		segments[i] = purlEscape(s)
	}
	added := newPackage(id, m.Path, m.Version)
	added.ExternalRefs = []reference{{"PACKAGE-MANAGER", "purl", fmt.Sprintf("pkg:golang/%s@%s", strings.Join(segments, "/"), purlEscape(m.Version))}}
	d.Packages = append(d.Packages, added)
	return id
}

func (d *Document) relate(element, kind, related string) {
	d.Relationships = append(d.Relationships, relationship{element, kind, related})
}

// Encode returns the document as JSON. The namespace is derived from the contents, so the same packages yield the same
// document.
func (d *Document) Encode() ([]byte, error) {
	d.DocumentNamespace = ""
	content, err := json.Marshal(d.document)
	if err != nil {
		return nil, err
	}
	d.DocumentNamespace = "urn:uuid:" + uuid.NewSHA1(uuid.NameSpaceOID, content).String()
	text, err := json.MarshalIndent(d.document, "", "  ")
	return append(text, '\n'), err
}

var notInSPDXID = regexp.MustCompile(`[^a-zA-Z0-9.-]`)

// spdxID builds an SPDX identifier from an arbitrary name. It hex-encodes disallowed characters instead of dropping
// them, so that different names do not collide.
func spdxID(kind, name string) string {
	escape := func(s string) string { return fmt.Sprintf("-%x-", s) }
	return "SPDXRef-" + kind + "-" + notInSPDXID.ReplaceAllStringFunc(name, escape)
}

// purlEscape percent-encodes a package URL component, in which "+" does not mean a space:
// https://github.com/package-url/purl-spec
func purlEscape(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "%7E", "~")
}
