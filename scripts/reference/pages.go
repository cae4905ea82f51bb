package main

import (
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"antler/api/events"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/cmd/antlerctl/command"
	"antler/services/server"
)

func configurationPage(types *typeIndex) *page {
	p := newPage("Configuration reference", "api/config")
	p.block("All files are YAML, and an unknown key is an error. Durations are written like `90s` or `1h30m`.")

	for _, file := range []struct{ title, intro, root string }{
		{"Cluster file", "You write this file. `antlerctl gen config` generates the other two from it.", "gen.ClusterFile"},
		{"Node configuration", "Each node reads its own file, which contains secrets.", "config.Config"},
		{"Client configuration", "antlerctl reads `admin.yaml` or `reader.yaml`.", "config.Client"},
	} {
		p.block("## " + file.title)
		p.block(file.intro)
		p.table(types.keys(file.root, ""), "Key", "Type", "Description")
	}

	return p
}

func resourcesPage(types *typeIndex) *page {
	p := newPage("Resources", "api/resources")
	p.block("antlerd keeps its state in these resources. Show one with `antlerctl get ALIAS --node NODE`. " +
		"The [failover](../design/failover.md) page explains how they depend on each other.")

	for _, info := range resources.All() {
		definition := info.Resource.ResourceDefinition()
		spec := reflect.Indirect(reflect.ValueOf(info.Resource.Spec())).Type()

		p.block("## " + definition.Type)
		p.block(sentence(info.Description) + " Alias: " + codeList(definition.Aliases) + ".")
		p.table(types.keys(spec.String(), ""), "Field", "Type", "Description")

		if definition.Type == resources.NodeConfigType {
			p.block("Its fields are those of the [node configuration](configuration.md#node-configuration).")
		}
	}

	return p
}

func commandsPage() *page {
	p := newPage("antlerctl reference", "cmd/antlerctl")
	addCommand(p, command.New(command.Environment{}))

	return p
}

func addCommand(p *page, cmd *cobra.Command) {
	p.block("## " + cmd.CommandPath())
	p.block(prose(sentence(cmd.Short)))
	p.verbatim(cmd.UseLine() + "\n\n" + cmd.Long)

	if len(cmd.Aliases) > 0 {
		p.block("Aliases: " + codeList(cmd.Aliases) + ".")
	}

	for _, section := range [][2]string{{"Flags:", cmd.NonInheritedFlags().FlagUsages()}, {"Examples:", cmd.Example}} {
		if section[1] != "" {
			p.block(section[0])
			p.verbatim(section[1])
		}
	}

	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			addCommand(p, sub)
		}
	}
}

func eventsPage() *page {
	var rows [][]string
	for _, info := range events.Kinds() {
		rows = append(rows, []string{code(info.Kind), info.Description})
	}

	p := newPage("Events", "api/events")
	p.block("`antlerctl events` shows the events of all nodes. Kinds are stable; messages can change between releases.")
	p.table(rows, "Kind", "Emitted when")

	return p
}

func metricsPage() *page {
	var rows [][]string
	for _, metric := range server.Metrics() {
		rows = append(rows, []string{code(metric.Name), metric.Type, codeList(metric.Labels), metric.Help})
	}

	p := newPage("Metrics", "services/server")
	p.block("Every node exports these metrics. [Monitoring](../operate/monitoring.md) shows how to scrape them.")
	p.table(rows, "Name", "Type", "Labels", "Description")

	return p
}

func reasonsPage() *page {
	p := newPage("Reason codes", "api/reasons")
	p.block("Programs should match reason codes, not messages. The [runbooks](../runbooks/README.md) list the action for each.")

	for _, section := range []struct {
		title string
		scope reasons.Scope
	}{
		{"Status problems", reasons.InStatus}, {"API errors", reasons.InAPIError}, {"Client errors", reasons.InCLIError},
	} {
		var rows [][]string

		for _, info := range reasons.All() {
			if info.Scope.Has(section.scope) {
				rows = append(rows, []string{code(info.Reason), info.Description})
			}
		}

		p.block("## " + section.title)
		p.table(rows, "Reason", "Meaning")
	}

	return p
}

func sentence(text string) string {
	if text == "" {
		return ""
	}

	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}
