package main

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"antler/cmd/antlerctl/command"
)

func (r release) writeShare() error {
	files, err := shareFiles(r.version)
	if err != nil {
		return err
	}

	return writeFiles(r.out, files...)
}

// shareFiles returns the shell completions and man pages, laid out as below PREFIX/share.
func shareFiles(version string) ([]file, error) {
	var bash, zsh, fish bytes.Buffer

	root := command.New(command.Environment{})

	err := errors.Join(root.GenBashCompletionV2(&bash, true), root.GenZshCompletion(&zsh), root.GenFishCompletion(&fish, true))
	if err != nil {
		return nil, fmt.Errorf("generate completions: %w", err)
	}

	return append([]file{
		{"bash-completion/completions/antlerctl", 0o644, bash.Bytes()},
		{"zsh/site-functions/_antlerctl", 0o644, zsh.Bytes()},
		{"fish/vendor_completions.d/antlerctl.fish", 0o644, fish.Bytes()},
	}, manPages(root, version)...), nil
}

// manPages returns the pages of cmd and of the commands below it.
func manPages(cmd *cobra.Command, version string) []file {
	pages := []file{{"man/man1/" + manName(cmd) + ".1", 0o644, manPage(cmd, version)}}

	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			pages = append(pages, manPages(child, version)...)
		}
	}

	return pages
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage renders a command's help as man(7). Help texts are preformatted, so the page keeps their lines. cobra's own
// generator would parse them as Markdown, which joins the lines of YAML examples and lists.
func manPage(cmd *cobra.Command, version string) []byte {
	page := fmt.Appendf(nil, ".TH %s 1 \"\" \"Antler %s\" \"Antler Manual\"\n.SH NAME\n%s \\- %s\n",
		strings.ToUpper(manName(cmd)), roff(version), manName(cmd), roff(cmd.Short))

	var related strings.Builder

	for _, other := range append([]*cobra.Command{cmd.Parent()}, cmd.Commands()...) {
		if other != nil && other.IsAvailableCommand() {
			fmt.Fprintf(&related, "%-40s %s\n", manName(other)+"(1)", other.Short)
		}
	}

	for _, section := range [][2]string{
		{"SYNOPSIS", cmd.UseLine()},
		{"DESCRIPTION", cmd.Long},
		{"OPTIONS", cmd.LocalFlags().FlagUsagesWrapped(90)},
		{"GLOBAL OPTIONS", cmd.InheritedFlags().FlagUsagesWrapped(90)},
		{"EXAMPLES", cmd.Example},
		{"SEE ALSO", related.String()},
	} {
		if text := strings.TrimRight(section[1], "\n"); text != "" {
			page = fmt.Appendf(page, ".SH %s\n.nf\n\\&%s\n.fi\n", section[0], roff(text))
		}
	}

	return page
}

// roff escapes text, so that no line is a request and commands can be copied from the page (groff_char(7)).
var roff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`, "\n", "\n\\&").Replace
