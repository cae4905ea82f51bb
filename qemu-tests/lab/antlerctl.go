package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// CLI runs an antlerctl binary on the host, as the administrator of a cluster.
type CLI struct {
	program, config string
}

// CLI returns a CLI that runs the antlerctl binary at program against this cluster.
func (c *Cluster) CLI(program string) CLI {
	return CLI{program: program, config: c.ConfigFile("admin")}
}

// Command returns the antlerctl command with the given arguments, not yet started.
func (c CLI) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.program, args...)
	cmd.Env = append(cmd.Environ(), "ANTLERCONFIG="+c.config)

	return cmd
}

// Run runs antlerctl and returns its standard output. An error includes the standard error output.
func (c CLI) Run(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer

	cmd := c.Command(ctx, args...)
	cmd.Stderr = &stderr

	output, err := cmd.Output()
	if err != nil {
		err = &cliError{args: args, stderr: strings.TrimSpace(stderr.String()), err: err}
	}

	return string(output), err
}

// RunJSON runs antlerctl with `-o json` and decodes the last JSON value that it prints, which is the result, into
// result: a protobuf message or a pointer for encoding/json. ErrorReason returns the reason code of an error.
func (c CLI) RunJSON(ctx context.Context, result any, args ...string) error {
	output, err := c.Run(ctx, slices.Concat(args, []string{"-o", "json"})...)
	if err != nil {
		return err
	}

	err = decodeLast(output, result)
	if err != nil {
		return fmt.Errorf("decode the output of antlerctl %s: %w: %s", strings.Join(args, " "), err, output)
	}

	return nil
}

// decodeLast decodes the last of a sequence of JSON values into result.
func decodeLast(output string, result any) error {
	var last json.RawMessage

	for decoder := json.NewDecoder(strings.NewReader(output)); decoder.More(); {
		if err := decoder.Decode(&last); err != nil {
			return err
		}
	}

	if message, ok := result.(proto.Message); ok {
		return protojson.Unmarshal(last, message)
	}

	return json.Unmarshal(last, result)
}

// cliError is a failed run of antlerctl.
type cliError struct {
	args   []string
	stderr string
	err    error
}

func (e *cliError) Error() string {
	return fmt.Sprintf("antlerctl %s: %v: %s", strings.Join(e.args, " "), e.err, e.stderr)
}

func (e *cliError) Unwrap() error { return e.err }

// ErrorReason returns the reason code of an error from the API or from RunJSON, or "" if it has none.
func ErrorReason(err error) string {
	var failed *cliError
	if errors.As(err, &failed) {
		var printed struct {
			Error struct {
				Reason string `json:"reason"`
			} `json:"error"`
		}

		if decodeLast(failed.stderr, &printed) != nil {
			return ""
		}

		return printed.Error.Reason
	}

	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}

	return ""
}
