package command

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"antler/api/client"
)

// failure describes why a command failed. Its JSON form is a public format, documented in rootHelp.
type failure struct {
	// Code is the name of a gRPC status code, and Reason refines it.
	Code    string `json:"code"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Hints are suggested next steps.
	Hints []string `json:"hints"`
	// Fields lists the invalid fields of the request.
	Fields   []fieldError `json:"fields"`
	ExitCode int          `json:"exit_code"`
}

// fieldError is an invalid request field, named by its flag or argument if it has one.
type fieldError struct {
	Field       string `json:"field"`
	Description string `json:"description"`
}

// reasonError is an error that originates in antlerctl and has a reason code for scripts to match.
type reasonError struct {
	error

	code   codes.Code
	reason string
}

// newFailure converts the error that cmd returned.
func newFailure(cmd *cobra.Command, err error) failure {
	out := failure{Message: err.Error(), Hints: []string{}, Fields: []fieldError{}, ExitCode: exitFailed}

	var (
		usage       usageError
		unknownNode *client.UnknownNodeError
		local       reasonError
	)

	switch {
	case errors.As(err, &usage), errors.As(err, &unknownNode):
		out.Code, out.Reason, out.ExitCode = codes.InvalidArgument.String(), "USAGE", exitUsage

		return out
	case errors.As(err, &local):
		out.Code, out.Reason = local.code.String(), local.reason

		return out
	}

	details := client.DecodeError(err)
	out.Code, out.Reason, out.Message = details.Code.String(), details.Reason, errorMessage(details)
	out.Hints = append(out.Hints, details.Hints...)

	for _, violation := range details.Fields {
		name, suffix := commandLineName(cmd, violation.Field), ": "+violation.Description
		out.Fields = append(out.Fields, fieldError{name, violation.Description})
		out.Message = strings.Replace(out.Message, violation.Field+suffix, name+suffix, 1)
	}

	if details.Code == codes.InvalidArgument {
		out.ExitCode = exitUsage
	}

	return out
}

// errorMessage returns the message of an error, and suggests --timeout where that can help.
func errorMessage(details client.ErrorDetails) string {
	switch {
	case !details.TimedOut:
		return details.Message
	case details.Reason == client.ReasonUnreachable:
		// The message ends with one line per endpoint.
		return details.Message + "\nRetry, or increase --timeout"
	default:
		return details.Message + ": retry, or increase --timeout"
	}
}

// commandLineName returns the flag or argument of cmd that sets an API field.
func commandLineName(cmd *cobra.Command, field string) string {
	flag := strings.ReplaceAll(strings.TrimSuffix(field, "_bytes"), "_", "-")
	arguments, _, _ := strings.Cut(cmd.Use, "-")

	switch {
	// Arguments take precedence: every command has --node, even one that takes NODE as an argument.
	case slices.Contains(strings.Fields(arguments), strings.ToUpper(field)):
		return strings.ToUpper(field)
	case cmd.Flags().Lookup(flag) != nil:
		return "--" + usedFlagName(cmd, flag)
	case field == "stores":
		return "DISK"
	case field == "target":
		return "NODE"
	case strings.Contains(cmd.Use, strings.ToUpper(field)):
		return strings.ToUpper(field)
	default:
		return field
	}
}

// text returns the human-readable form: the message, then the hints and the invalid fields.
func (f failure) text() string {
	var b strings.Builder

	b.WriteString("antlerctl: " + f.Message)

	for _, hint := range f.Hints {
		b.WriteString("\n  -> " + hint)
	}

	for _, field := range f.Fields {
		if line := field.Field + ": " + field.Description; !strings.Contains(f.Message, line) {
			b.WriteString("\n  " + line)
		}
	}

	return b.String()
}

// json returns the JSON form, on one line.
func (f failure) json() string {
	raw, err := json.Marshal(map[string]failure{"error": f})
	if err != nil {
		return f.text()
	}

	return string(raw)
}
