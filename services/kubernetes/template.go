package kubernetes

import (
	"fmt"
	"strings"

	"github.com/google/uuid"

	"antler/services/volume"
)

// Template makes the name of a volume of the names of what it is for, for
// example "${pvc.namespace}-${pvc.name}-${pv.name}". The zero value has no
// parts.
type Template []templatePart

// templatePart is text, or the name of a variable.
type templatePart struct{ text, variable string }

// The variables of a template.
const (
	varClaim     = "pvc.name"
	varNamespace = "pvc.namespace"
	varPV        = "pv.name"
)

// MaxTemplateLength is the longest template in bytes.
const MaxTemplateLength = 256

// ParseTemplate reads a template. It must tell any two volumes apart: by the
// persistent volume's name, which no two have.
func ParseTemplate(text string) (Template, error) {
	if len(text) > MaxTemplateLength {
		return nil, fmt.Errorf("has %d bytes: write at most %d", len(text), MaxTemplateLength)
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
			return nil, fmt.Errorf("%q has a \"${\" without its \"}\"", text)
		}

		if name != varClaim && name != varNamespace && name != varPV {
			return nil, fmt.Errorf("${%.50s} is no variable: use ${%s}, ${%s} and ${%s}", name, varPV, varNamespace, varClaim)
		}

		pv = pv || name == varPV
		out, rest = append(out, templatePart{variable: name}), tail
	}

	if !pv {
		return nil, fmt.Errorf("%q has no ${%s}, so two claims could get the same volume: add it", text, varPV)
	}

	// What it can't be with harmless values it can never be.
	if _, err := out.render(map[string]string{paramPV: "pvc-" + uuid.Nil.String(), paramClaim: "a", paramNamespace: "a"}); err != nil {
		return nil, fmt.Errorf("%q makes no name that a volume can have: %w", text, err)
	}

	return out, nil
}

// render returns the volume's name for the parameters that the provisioner sets. Of a name
// that would be too long the beginning of the claim's is left out, and then that of its
// namespace: ${pv.name} alone tells volumes apart.
func (t Template) render(parameters map[string]string) (string, error) {
	values := map[string]string{varClaim: parameters[paramClaim], varNamespace: parameters[paramNamespace], varPV: parameters[paramPV]}

	for _, p := range t {
		if p.variable != "" && values[p.variable] == "" {
			return "", fmt.Errorf("nobody says what ${%s} is", p.variable)
		}
	}

	name := t.substitute(values)

	for _, variable := range []string{varClaim, varNamespace} {
		if over := len(name) - volume.MaxName; over > 0 {
			values[variable] = truncateLeft(values[variable], len(values[variable])-over)
			name = t.substitute(values)
		}
	}

	// A name with this beginning stands for another one.
	if strings.HasPrefix(name, hashPrefix) {
		return "", fmt.Errorf("volume name %q must not begin with %q", name, hashPrefix)
	}

	return name, volume.CheckName(name)
}

// substitute is the template with its variables' values.
func (t Template) substitute(values map[string]string) string {
	var b strings.Builder

	for _, p := range t {
		b.WriteString(p.text + values[p.variable])
	}

	return b.String()
}

// truncateLeft returns at most the last length bytes of a value, at least one, and begins them as a
// name may begin.
func truncateLeft(value string, length int) string {
	return strings.TrimLeft(value[max(0, len(value)-max(length, 1)):], "-.")
}
