package csidriver

import (
	"fmt"
	"strings"

	"github.com/google/uuid"

	"antler/services/volume"
)

// Template generates a volume name from the names of its claim and persistent volume, for example
// "${pvc.namespace}-${pvc.name}-${pv.name}". The zero value is the empty template.
type Template []templatePart

// templatePart is either literal text or the name of a variable.
type templatePart struct{ text, variable string }

// Template variables.
const (
	varClaim     = "pvc.name"
	varNamespace = "pvc.namespace"
	varPV        = "pv.name"
)

// MaxTemplateLength is the maximum length of a template in bytes.
const MaxTemplateLength = 256

// ParseTemplate parses a template. The template must contain the persistent volume's name, which is unique, so that no
// two volumes get the same name.
func ParseTemplate(text string) (Template, error) {
	if len(text) > MaxTemplateLength {
		return nil, fmt.Errorf("is %d bytes long: the maximum is %d", len(text), MaxTemplateLength)
	}

	var (
		out  Template
		pv   bool
		rest = text
	)

	for rest != "" {
		before, after, found := strings.Cut(rest, "${")
		if before != "" {
			out = append(out, templatePart{text: before})
		}

		if !found {
			break
		}

		name, tail, closed := strings.Cut(after, "}")
		if !closed {
			return nil, fmt.Errorf("%q has a \"${\" without a closing \"}\"", text)
		}

		if name != varClaim && name != varNamespace && name != varPV {
			return nil, fmt.Errorf("unknown variable ${%.50s}: use ${%s}, ${%s} or ${%s}", name, varPV, varNamespace, varClaim)
		}

		pv = pv || name == varPV
		out, rest = append(out, templatePart{variable: name}), tail
	}

	if !pv {
		return nil, fmt.Errorf("%q does not contain ${%s}, so two claims could get the same volume: add it", text, varPV)
	}

	// A template that fails with minimal valid values can never produce a valid name.
	if _, err := out.render(map[string]string{paramPV: "pvc-" + uuid.Nil.String(), paramClaim: "a", paramNamespace: "a"}); err != nil {
		return nil, fmt.Errorf("%q cannot produce a valid volume name: %w", text, err)
	}

	return out, nil
}

// render returns the volume name for the parameters that the provisioner sets. If the name is too long, it drops the
// start of the claim name, and then the start of the namespace. ${pv.name} alone keeps the name unique.
func (t Template) render(parameters map[string]string) (string, error) {
	values := map[string]string{varClaim: parameters[paramClaim], varNamespace: parameters[paramNamespace], varPV: parameters[paramPV]}

	for _, p := range t {
		if p.variable != "" && values[p.variable] == "" {
			return "", fmt.Errorf("the request has no value for ${%s}", p.variable)
		}
	}

	name := t.substitute(values)

	for _, variable := range []string{varClaim, varNamespace} {
		if over := len(name) - volume.MaxName; over > 0 {
			values[variable] = truncateLeft(values[variable], len(values[variable])-over)
			name = t.substitute(values)
		}
	}

	// This prefix is reserved for hashed names.
	if strings.HasPrefix(name, hashPrefix) {
		return "", fmt.Errorf("volume name %q must not begin with %q", name, hashPrefix)
	}

	return name, volume.CheckName(name)
}

// substitute replaces the template's variables with their values.
func (t Template) substitute(values map[string]string) string {
	var b strings.Builder

	for _, p := range t {
		b.WriteString(p.text + values[p.variable])
	}

	return b.String()
}

// truncateLeft keeps the last length bytes of value, or one byte if length is smaller. It then trims leading
// characters that cannot start a name.
func truncateLeft(value string, length int) string {
	return strings.TrimLeft(value[max(0, len(value)-max(length, 1)):], "-.")
}
