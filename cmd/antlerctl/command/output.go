package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

const (
	formatTable = "table"
	formatJSON  = "json"
	formatYAML  = "yaml"
)

func formats() []string { return []string{formatTable, formatJSON, formatYAML} }

func (a *app) checkOutput() error {
	if slices.Contains(formats(), a.output) {
		return nil
	}

	return usageError{fmt.Errorf("--output %s: use %s", a.output, strings.Join(formats(), ", "))}
}

// show prints a response. It calls table for the table format, and prints the whole message for JSON and YAML.
func (a *app) show(response proto.Message, table func(io.Writer) error) error {
	if a.output == formatTable {
		return table(a.Out)
	}

	return a.showData(response, "  ")
}

// showResult prints a result that antlerctl produced itself: text for the table format, and result otherwise.
func (a *app) showResult(result any, text string) error {
	if a.output == formatTable {
		_, err := fmt.Fprintln(a.Out, text)

		return err
	}

	raw, err := json.Marshal(result)
	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	return a.showRaw(raw, "  ")
}

// showItem prints one message of a stream. In JSON each message is one line.
func (a *app) showItem(response proto.Message, line func(io.Writer) error) error {
	if a.output == formatTable {
		return line(a.Out)
	}

	return a.showData(response, "")
}

func (a *app) showData(response proto.Message, indent string) error {
	// Use the field names of the .proto files and include zero values, so that scripts find every key.
	raw, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(response)
	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	return a.showRaw(raw, indent)
}

// showRaw prints encoded JSON in the selected format, JSON or YAML.
func (a *app) showRaw(raw []byte, indent string) error {
	if a.output == formatYAML {
		return a.showYAML(raw)
	}

	var (
		out bytes.Buffer
		err error
	)

	// protojson deliberately varies its whitespace. Normalize it, so that the output can be diffed.
	if indent == "" {
		err = json.Compact(&out, raw)
	} else {
		err = json.Indent(&out, raw, "", indent)
	}

	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	_, err = fmt.Fprintln(a.Out, out.String())

	return err
}

func (a *app) showYAML(raw []byte) error {
	var value any

	err := yaml.Unmarshal(raw, &value)
	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	out, err := yaml.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode the output: %w", err)
	}

	_, err = fmt.Fprintf(a.Out, "---\n%s", out)

	return err
}

// table writes rows in aligned columns. The first row is the header.
func table(w io.Writer, rows [][]string) error {
	writer := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)

	for _, row := range rows {
		for i, cell := range row {
			if cell == "" {
				row[i] = "-"
			}
		}

		// Flush returns any write error.
		_, _ = fmt.Fprintln(writer, strings.Join(row, "\t"))
	}

	return writer.Flush()
}
