package config

import (
	"encoding"
	"fmt"
	"net/netip"
	"path"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"
)

// Values of the struct tag `form`.
const (
	// FormSeconds is a number of seconds, which may also be written as a duration.
	FormSeconds = "seconds"
	// formMAC is a MAC address. It is stored in lower case, with colons.
	formMAC = "mac"
	// formDevice and formPath are paths on a node. They are stored without repeated and trailing slashes.
	formDevice = "device"
	formPath   = "path"
	// formWord is a name without spaces or commas, so a list of them may be written as text.
	formWord = "word"
	// formMembers is a list of at most MaxNodes entries.
	formMembers = "members"
)

// Enum is a string type with a fixed set of values. A file may write them in any case.
type Enum interface {
	// Values returns the valid values.
	Values() []string
}

// Values implements Enum.
func (Role) Values() []string {
	var values []string

	for _, role := range Roles() {
		values = append(values, string(role))
	}

	return values
}

// Values implements Enum.
func (Durability) Values() []string {
	return []string{string(DurabilitySafe), string(DurabilityLoseSecondsOnPowerCut)}
}

// Values implements Enum.
func (K3sRole) Values() []string { return []string{string(K3sServer), string(K3sAgent)} }

// isWord reports whether values of the type never contain a space or a comma.
func isWord(t reflect.Type) bool {
	return t == reflect.TypeFor[netip.Addr]() || t == reflect.TypeFor[netip.Prefix]() || t.Implements(reflect.TypeFor[Enum]())
}

// example returns a valid value of the type, as a file would have it.
func example(t reflect.Type, form string) string {
	if text := map[string]string{
		FormSeconds: "7d", formMAC: "52:54:00:12:34:56", formDevice: "/dev/disk/by-id/...", formPath: "/var/...",
	}[form]; text != "" {
		return text
	}

	switch value := reflect.Zero(t).Interface().(type) {
	case netip.Addr:
		return "192.168.1.11"
	case netip.Prefix:
		return "192.168.1.11/24"
	case time.Duration:
		return "1h"
	case Enum:
		return value.Values()[0]
	case bool:
		return "true"
	case int:
		return "2"
	case Network:
		return "{dhcp: true}"
	case ChunkStore:
		return "{device: /dev/disk/by-id/...}"
	}

	if fields := Fields(t); len(fields) > 0 {
		return fmt.Sprintf("{%s: %s}", fields[0].Key, example(fields[0].Type, fields[0].Form))
	}

	return "..."
}

// valueError says why a value cannot be read, and what to write instead.
type valueError struct{ reason, hint string }

func invalid(text, reason, hint string) *valueError {
	return &valueError{reason: quote(text) + " " + reason, hint: hint}
}

func (r *reader) scalar(node *yaml.Node, out reflect.Value, at place) {
	if node.Kind != yaml.ScalarNode {
		hint := "remove the brackets or the dash; for text of several lines, put | after the key"
		if value := example(out.Type(), at.form); value != "..." {
			hint = "write, for example, " + value
		}

		r.fail(at, "must be a single value", hint)

		return
	}

	text := node.Value

	if node.ShortTag() == "!!binary" && node.Decode(&text) != nil {
		r.fail(at, "is not valid Base64", "write the value as text")

		return
	}

	if node.Style == 0 {
		text = withoutSmartQuotes(text)
	}

	err := r.checkCharacters(text, at.form)
	if err == nil {
		err = r.set(out, text, at)
	}

	if err != nil && !r.setAsReleased(node, out) {
		r.fail(at, err.reason, err.hint)
	}
}

// setAsReleased reads a value as release 3c1fa3d did, if the reader is lenient and the node could have started with it.
func (r *reader) setAsReleased(node *yaml.Node, out reflect.Value) bool {
	return r.lenient && !isEnum(out) && node.Decode(out.Addr().Interface()) == nil
}

func isEnum(value reflect.Value) bool { return value.Type().Implements(reflect.TypeFor[Enum]()) }

// checkCharacters never quotes the text, which may be a secret.
func (r *reader) checkCharacters(text, form string) *valueError {
	// Paths and text of several lines can contain any visible character on purpose.
	freeText := form == formPath || strings.Contains(text, "\n")

	for _, c := range text {
		switch {
		case c == '\r' && strings.Contains(text, "-----BEGIN "):
		case isInvisible(c), isLookalike(c) && !freeText:
			reason, hint := describeCharacter(c)

			return &valueError{reason: reason, hint: hint}
		case c > unicode.MaxASCII && r.guessedEncoding:
			return &valueError{reason: "contains a character outside ASCII, and the file is not in UTF-8 (it may be in Windows-1252)", hint: plainTextHint}
		}
	}

	return nil
}

func (r *reader) set(out reflect.Value, text string, at place) (err *valueError) {
	trimmed := strings.TrimSpace(text)

	switch target := out.Addr().Interface().(type) {
	case *netip.Addr:
		*target, err = parseAddress(trimmed)
	case *netip.Prefix:
		*target, err = parsePrefix(trimmed)
	case *time.Duration:
		*target, err = parseDuration(trimmed)
	case encoding.TextUnmarshaler:
		if cause := target.UnmarshalText([]byte(trimmed)); cause != nil {
			err = &valueError{reason: cause.Error()}
		}
	case Enum:
		text, err = parseEnum(trimmed, target.Values())
		out.SetString(text)
	default:
		err = r.setByKind(out, text, at)
	}

	return err
}

func (r *reader) setByKind(out reflect.Value, text string, at place) *valueError {
	switch {
	case out.Kind() == reflect.String:
		value, err := normalize(text, at.form)
		out.SetString(value)

		return err
	case out.Kind() == reflect.Bool:
		value, err := parseBool(strings.TrimSpace(text))
		out.SetBool(value)

		return err
	case out.CanInt() || out.CanUint():
		return r.setInteger(out, strings.TrimSpace(text), at)
	}

	return &valueError{reason: "cannot be set in a file", hint: "remove the key"}
}

func (r *reader) setInteger(out reflect.Value, text string, at place) *valueError {
	parse := parseInteger
	if at.form == FormSeconds {
		parse = parseSeconds
	}

	value, err := parse(text)

	switch {
	case err != nil:
		return err
	case out.CanInt() && !out.OverflowInt(value):
		out.SetInt(value)
	case out.CanUint() && value >= 0 && !out.OverflowUint(uint64(value)):
		out.SetUint(uint64(value))
	default:
		return invalid(text, "is out of range", referenceHint)
	}

	if otherNotation.MatchString(text) {
		r.source.Warnings = append(r.source.Warnings, Problem{
			Line: at.line, Path: at.path, Reason: fmt.Sprintf("%s is read as %d", quote(text), value), Hint: "write it in decimal digits",
		})
	}

	return nil
}

func normalize(text, form string) (string, *valueError) {
	switch form {
	case formMAC:
		return parseMAC(strings.TrimSpace(text))
	case formWord:
		return strings.TrimSpace(text), nil
	case formDevice, formPath:
		// Validation rejects "..", whose meaning depends on symbolic links.
		if text = strings.Trim(text, " \t\n"); path.IsAbs(text) && !strings.Contains(text, "..") {
			return path.Clean(text), nil
		}
	}

	return text, nil
}

func parseBool(text string) (bool, *valueError) {
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on", "1", "enabled":
		return true, nil
	case "false", "no", "n", "off", "0", "disabled":
		return false, nil
	}

	return false, invalid(text, "is neither true nor false", "write true or false")
}

func parseEnum(text string, values []string) (string, *valueError) {
	if text == "" {
		return "", nil
	}

	for _, value := range values {
		if simplify(text) == simplify(value) {
			return value, nil
		}
	}

	if value := closest(text, values); value != "" {
		return "", invalid(text, "is unknown", "did you mean "+strconv.Quote(value)+"?")
	}

	return "", invalid(text, "is unknown", "use one of "+strings.Join(values, ", "))
}
