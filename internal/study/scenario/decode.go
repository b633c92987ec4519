package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file decodes the scenario files of 'miniswarm simulate' strictly, with line numbers in its errors.

// decode reads YAML or JSON into the struct that v points to, and refuses keys that it does not have.
func decode(text []byte, v any) error {
	roots, err := new(inputfile.Budget).ParseYAML(text)
	if err != nil {
		return err
	}
	if len(roots) == 0 {
		return errors.New("it is empty")
	}
	root := withoutAliases(roots[0])
	if err := normalize(root, reflect.TypeOf(v)); err != nil {
		return err
	}
	return root.Decode(v)
}

// withoutAliases returns a copy of a node in which aliases are replaced by their values.
func withoutAliases(n *yaml.Node) *yaml.Node {
	c := *cmp.Or(n.Alias, n)
	children := c.Content
	c.Anchor, c.Content = "", nil
	for _, child := range children {
		c.Content = append(c.Content, withoutAliases(child))
	}
	return &c
}

// normalize checks a node against the type that it is decoded into, and rewrites short forms: a single value for a
// list, a number for a group of nodes, a number of seconds for a duration.
func normalize(n *yaml.Node, t reflect.Type) error {
	switch kind := t.Kind(); {
	case n.ShortTag() == "!!null" || t == reflect.TypeFor[Stack]():
		return nil
	case kind == reflect.Pointer:
		return normalize(n, t.Elem())
	case t == reflect.TypeFor[time.Duration]():
		d, err := ParseDuration(n.Value)
		if err != nil {
			return fmt.Errorf("line %d: %w", n.Line, err)
		}
		n.SetString(d.String())
	case kind == reflect.Slice:
		if n.Kind != yaml.SequenceNode {
			*n = yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Content: []*yaml.Node{new(*n)}}
		}
		for _, item := range n.Content {
			if err := normalize(item, t.Elem()); err != nil {
				return err
			}
		}
	case t == reflect.TypeFor[Nodes]() && n.Kind == yaml.ScalarNode:
		key := &yaml.Node{Kind: yaml.ScalarNode, Value: "count"}
		*n = yaml.Node{Kind: yaml.MappingNode, Line: n.Line, Content: []*yaml.Node{key, new(*n)}}
		return normalizeMapping(n, t)
	case kind == reflect.Struct || kind == reflect.Map:
		return normalizeMapping(n, t)
	case n.Kind != yaml.ScalarNode:
		return fmt.Errorf("line %d: expected a single value, not a list or mapping", n.Line)
	case kind == reflect.Float64:
		number, err := strconv.ParseFloat(strings.ReplaceAll(n.Value, "_", ""), 64)
		if err != nil || !(number >= 0 && number < 1e15) {
			return fmt.Errorf("line %d: %q: a number such as 200 or 0.5 is expected here", n.Line, n.Value)
		}
		n.Tag, n.Style, n.Value = "!!float", 0, strconv.FormatFloat(number, 'e', -1, 64)
	case kind != reflect.String && kind != reflect.Bool:
		number, err := strconv.ParseUint(strings.ReplaceAll(n.Value, "_", ""), 10, t.Bits()-1)
		if errors.Is(err, strconv.ErrRange) {
			return fmt.Errorf("line %d: the number %s is too large", n.Line, n.Value)
		}
		if err != nil {
			return fmt.Errorf("line %d: %q: a whole number, 0 or more, is expected here", n.Line, n.Value)
		}
		n.Tag, n.Style, n.Value = "!!int", 0, strconv.FormatUint(number, 10)
	}
	return nil
}

func normalizeMapping(n *yaml.Node, t reflect.Type) error {
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected a mapping (KEY: VALUE)", n.Line)
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		var err error
		switch key, value := n.Content[i], n.Content[i+1]; {
		case key.ShortTag() == "!!merge":
			err = normalize(value, reflect.SliceOf(t))
		case t.Kind() == reflect.Map:
			err = normalize(value, t.Elem())
		case !strings.HasPrefix(key.Value, "x-"): // as in Compose files, such a key only holds anchors
			err = normalizeField(key, value, t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func normalizeField(key, value *yaml.Node, t reflect.Type) error {
	var known []string
	for f := range t.Fields() {
		name := cmp.Or(f.Tag.Get("yaml"), strings.ToLower(f.Name))
		if !f.IsExported() || name == "-" {
			continue
		}
		if strings.EqualFold(name, strings.ReplaceAll(key.Value, "-", "_")) {
			key.SetString(name)
			return normalize(value, f.Type)
		}
		known = append(known, name)
	}
	if t == reflect.TypeFor[Scenario]() && (key.Value == "services" || key.Value == "version" || key.Value == "name") {
		return fmt.Errorf("line %d: %q is a Compose file key: pass the file with -c, or put it below \"stack:\"",
			key.Line, key.Value)
	}
	return fmt.Errorf("line %d: unknown key %q; use %s", key.Line, key.Value, strings.Join(known, ", "))
}

// ParseDuration reads a duration such as 1m30s, or a number of seconds.
func ParseDuration(text string) (time.Duration, error) {
	plain := strings.ToLower(strings.ReplaceAll(text, " ", ""))
	if _, err := strconv.ParseFloat(plain, 64); err == nil {
		plain += "s"
	}
	d, err := time.ParseDuration(plain)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("invalid time %q: use a duration such as 10s or 1m30s", text)
	}
	return d, nil
}
