package main

import (
	"fmt"
	"os"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const apiPackage = "antler.v1"

// apiPage documents the gRPC API. The descriptors come from a file because those in the generated Go code have no
// comments.
func apiPage(descriptors string) (*page, error) {
	raw, err := os.ReadFile(descriptors)
	if err != nil {
		return nil, fmt.Errorf("read the API's descriptors: %w", err)
	}

	set := &descriptorpb.FileDescriptorSet{}
	if err = proto.Unmarshal(raw, set); err != nil {
		return nil, fmt.Errorf("decode %s: %w", descriptors, err)
	}

	files, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, fmt.Errorf("resolve %s: %w", descriptors, err)
	}

	p := newPage("API reference", "api/antler/v1")
	p.block("Every node serves the gRPC package `" + apiPackage + "`. The Go package `antler/api/client` adds connection " +
		"setup and endpoint failover. Errors carry a [reason code](reasons.md).")

	for _, entry := range set.GetFile() {
		if entry.GetPackage() != apiPackage {
			continue
		}

		file, err := files.FindFileByPath(entry.GetName())
		if err != nil {
			return nil, err
		}

		for i := range file.Services().Len() {
			addService(p, file.Services().Get(i))
		}

		addTypes(p, file.Messages(), file.Enums())
	}

	return p, nil
}

func addService(p *page, service protoreflect.ServiceDescriptor) {
	var rows [][]string

	for i := range service.Methods().Len() {
		m := service.Methods().Get(i)
		rows = append(rows, []string{
			code(m.Name()), stream(m.IsStreamingClient()) + link(m.Input()), stream(m.IsStreamingServer()) + link(m.Output()), comment(m),
		})
	}

	addHeading(p, "## ", service)
	p.table(rows, "Method", "Request", "Response", "Description")
}

func addTypes(p *page, messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range messages.Len() {
		message := messages.Get(i)
		if message.IsMapEntry() {
			continue
		}

		var rows [][]string

		for j := range message.Fields().Len() {
			field := message.Fields().Get(j)
			rows = append(rows, []string{code(field.Name()), fieldType(field), comment(field)})
		}

		addHeading(p, "### ", message)
		p.table(rows, "Field", "Type", "Description")
		addTypes(p, message.Messages(), message.Enums())
	}

	for i := range enums.Len() {
		var rows [][]string

		for j := range enums.Get(i).Values().Len() {
			value := enums.Get(i).Values().Get(j)
			rows = append(rows, []string{code(value.Name()), comment(value)})
		}

		addHeading(p, "### ", enums.Get(i))
		p.table(rows, "Value", "Description")
	}
}

func addHeading(p *page, level string, d protoreflect.Descriptor) {
	p.block(level + shortName(d))
	p.block(prose(comment(d)))
}

func fieldType(field protoreflect.FieldDescriptor) string {
	name := field.Kind().String()

	switch {
	case field.IsMap():
		return "map of " + fieldType(field.MapValue())
	case field.Message() != nil:
		name = link(field.Message())
	case field.Enum() != nil:
		name = link(field.Enum())
	}

	if field.IsList() {
		return "repeated " + name
	}

	return name
}

func link(d protoreflect.Descriptor) string {
	if d.ParentFile().Package() != apiPackage {
		return string(d.FullName())
	}

	return fmt.Sprintf("[%s](#%s)", shortName(d), strings.ToLower(strings.ReplaceAll(shortName(d), ".", "")))
}

func shortName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), apiPackage+".")
}

func comment(d protoreflect.Descriptor) string {
	location := d.ParentFile().SourceLocations().ByDescriptor(d)

	return location.LeadingComments + location.TrailingComments
}

func stream(streaming bool) string {
	if streaming {
		return "stream "
	}

	return ""
}
