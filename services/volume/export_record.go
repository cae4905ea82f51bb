package volume

import (
	"crypto/md5"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// ExportSpec describes an export to create.
type ExportSpec struct {
	Name string
	// Exactly one of Volume and Path is set. Path starts at the MooseFS root.
	Volume, Path string
	ReadOnly     bool
	// Networks are IPv4 addresses or prefixes.
	Networks []string
	Password string
}

// Export lets the clients with its password and in its networks mount one directory.
type Export struct {
	// ID marks the export's sessions. It is never 0.
	ID   uint32
	Name string
	// Volume is empty unless Path is a volume's data directory.
	Volume, Path string
	ReadOnly     bool
	Networks     []string
	Created      time.Time
	// Missing is set while the directory does not exist, or belongs to a later volume of the same name.
	Missing bool

	// digest is the password's MD5, on which MooseFS's authentication is based. It is as good as the password.
	digest   string
	volumeID string
}

// An export is an extended attribute of /volumes, where mfsmaster reads it
// (image/moosefs/src/master/antler_exports.c). Its name ends with the ID. Format version 1 has these lines:
//
//	1, "ro" or "rw", digest, networks, path, volume ID, volume name, export name, creation time
const (
	exportAttr   = "user.antler.export.%08x"
	exportFormat = "1"
	exportLines  = 9
)

// These limits keep the list of attributes below 64 KiB, and a record below the 8 KiB that mfsmaster reads.
const (
	maxExports        = 1000
	maxExportNetworks = 64
)

var exportPassword = regexp.MustCompile(`^[A-Za-z0-9._-]{12,64}$`)

// toExport validates the spec.
func (spec ExportSpec) toExport() (Export, error) {
	e := Export{
		Name: spec.Name, Volume: spec.Volume, Path: spec.Path, ReadOnly: spec.ReadOnly,
		digest: fmt.Sprintf("%x", md5.Sum([]byte(spec.Password))),
	}

	var err error

	switch {
	case CheckName(spec.Name) != nil:
		err = failf(ErrInvalid, "the name must have 1 to %d lower-case letters, digits, '-' and single dots, and begin and end with a letter or digit", MaxName)
	case !exportPassword.MatchString(spec.Password):
		err = failf(ErrInvalid, "the password must have 12 to 64 letters, digits, '.', '_' and '-'")
	case (spec.Volume == "") == (spec.Path == ""):
		err = failf(ErrInvalid, "specify either a volume or a path")
	case spec.Volume != "":
		e.Path, err = "/"+volumesDir+"/"+spec.Volume+"/"+dataDir, CheckName(spec.Volume)
	case strings.ContainsFunc(spec.Path, unicode.IsControl):
		err = failf(ErrInvalid, "path %.200q contains a control character: rename the directory", spec.Path)
	default:
		_, err = parsePath(spec.Path)
	}

	if err != nil {
		return Export{}, err
	}

	e.Networks, err = canonicalNetworks(spec.Networks)

	return e, err
}

// canonicalNetworks returns sorted, distinct prefixes.
func canonicalNetworks(networks []string) ([]string, error) {
	if len(networks) == 0 || len(networks) > maxExportNetworks {
		return nil, failf(ErrInvalid, "specify 1 to %d networks", maxExportNetworks)
	}

	var out []string

	for _, text := range networks {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			prefix, err = netip.ParsePrefix(text + "/32")
		}

		switch {
		case err != nil || !prefix.Addr().Is4():
			return nil, failf(ErrInvalid, "network %.50q is not an IPv4 address or network, such as 192.168.1.0/24", text)
		case prefix != prefix.Masked():
			return nil, failf(ErrInvalid, "network %s has host bits: use %s for the network, or %s for one host", prefix, prefix.Masked(), prefix.Addr())
		}

		out = append(out, prefix.String())
	}

	slices.Sort(out)

	return slices.Compact(out), nil
}

// differences names the settings in which two exports differ.
func (e Export) differences(other Export) []string {
	var out []string

	for setting, same := range map[string]bool{
		"access":    e.ReadOnly == other.ReadOnly,
		"directory": e.Path == other.Path && e.volumeID == other.volumeID,
		"networks":  slices.Equal(e.Networks, other.Networks),
		"password":  e.digest == other.digest,
	} {
		if !same {
			out = append(out, setting)
		}
	}

	slices.Sort(out)

	return out
}

func (e Export) attr() string { return fmt.Sprintf(exportAttr, e.ID) }

func (e Export) access() string {
	if e.ReadOnly {
		return "ro"
	}

	return "rw"
}

func (e Export) encode() []byte {
	return []byte(strings.Join([]string{
		exportFormat, e.access(), e.digest, strings.Join(e.Networks, " "), e.Path, e.volumeID, e.Volume, e.Name, e.Created.Format(time.RFC3339),
	}, "\n") + "\n")
}

// parseExport decodes a record. A later release may add lines.
func parseExport(id uint32, raw []byte) (Export, error) {
	invalid := failf(ErrPrecondition, "the attribute "+exportAttr+" of /%s is damaged or from a later release: upgrade this node, or remove it with setfattr -x", id, volumesDir)

	lines := strings.Split(string(raw), "\n")
	if len(lines) <= exportLines || lines[0] != exportFormat {
		return Export{}, invalid
	}

	created, err := time.Parse(time.RFC3339, lines[8])
	if err != nil {
		return Export{}, invalid
	}

	return Export{
		ID: id, ReadOnly: lines[1] != "rw", digest: lines[2], Networks: strings.Fields(lines[3]), Path: lines[4],
		volumeID: lines[5], Volume: lines[6], Name: lines[7], Created: created,
	}, nil
}
