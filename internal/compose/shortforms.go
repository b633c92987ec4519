package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"
)

// expandShortForms completes the short forms of a service that miniswarm takes and compose-go refuses.
func (d *document) expandShortForms(service entry) error {
	replace := func(e entry, value any) {
		n := d.stack.toNode(value)
		if e.value.Tag == "!override" {
			n.Tag = e.value.Tag
		}
		setLine(n, e.line)
		*e.slot, d.changed = n, true
	}
	for _, e := range entries(service.value) {
		switch e.key {
		case "depends_on":
			for _, item := range entries(e.value) {
				if item.value.Tag == "!!null" && e.value.Kind == yaml.MappingNode {
					replace(item, struct{}{})
				}
			}
		case "devices":
			for _, item := range entries(e.value) {
				if n := item.value; isNull(get(n, "target")) && !isNull(get(n, "source")) {
					n.Content, d.changed = append(n.Content, textNode("target"), get(n, "source")), true
				}
			}
		case "gpus", "profiles", "group_add", "dns_opt":
			if e.value.Kind != yaml.ScalarNode || e.value.Tag == "!reset" || e.key == "gpus" && e.value.Value == "all" {
				continue
			}
			path := "services." + service.key + "." + e.key
			value, err := d.interpolate(place{file: d.name, line: e.line, path: path, raw: e.value.Value})
			switch ids, hasIDs := strings.CutPrefix(value, "device="); {
			case err != nil:
				return err
			case value == "" || isNull(e.value):
				replace(e, []any{})
			case e.key != "gpus":
				replace(e, []any{value})
			case hasIDs || strings.ContainsAny(value[1:], ",-"):
				replace(e, []any{map[string]any{"device_ids": strings.Split(ids, ",")}})
			default:
				replace(e, []any{map[string]any{"count": value}})
			}
		}
	}
	return nil
}

func setLine(n *yaml.Node, line int) {
	n.Line = line
	for _, child := range n.Content {
		setLine(child, line)
	}
}

// copies are temporary files that stand in for included and extended files, which compose-go reads only from the disk.
// They are written only if such a file has a short form, or variables that compose-go would read in another way.
type copies struct {
	needed    bool
	redirects []func() // each makes one include or extends name the copies
	dir       string
	files     map[string]copiedFile // by the path of the copy
}

// copiedFile is a Compose file, or else a file of variables.
type copiedFile struct {
	docs []*document
	vars map[string]string
}

// add returns the path of a copy. A Compose file has one copy, however many services extend it.
func (c *copies) add(f copiedFile) string {
	path := filepath.Join(c.dir, fmt.Sprintf("%p-%p", f.docs, f.vars))
	c.files[path] = f
	return path
}

var inDoubleQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$")

func (c *copies) write() (err error) {
	if c.dir, err = os.MkdirTemp("", "miniswarm-compose-"); err != nil {
		return err
	}
	c.files = make(map[string]copiedFile)
	for _, redirect := range c.redirects {
		redirect()
	}
	for path, f := range c.files {
		var text []byte
		if f.docs != nil {
			text, err = encodeDocuments(f.docs)
		}
		for name, value := range f.vars {
			text = fmt.Appendf(text, "%s=\"%s\"\n", name, inDoubleQuotes.Replace(value))
		}
		if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// Accept, Load and Dir implement loader.ResourceLoader, so that paths in a copy stay relative to its original.

func (c *copies) Accept(path string) bool                             { return c.files[path].docs != nil }
func (c *copies) Load(_ context.Context, path string) (string, error) { return path, nil }
func (c *copies) Dir(path string) string                              { return c.files[path].docs[0].dir }
