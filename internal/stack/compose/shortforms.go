package compose

import (
	"strings"

	"go.yaml.in/yaml/v4"
)

// expandShortForms rewrites the abbreviations that miniswarm accepts but the compose-go library rejects, such as a
// single value in place of a list. It edits the service's YAML nodes before compose-go reads them.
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
