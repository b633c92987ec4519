package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// This file validates each key of a Compose file against Compose's JSON schema (a rule is a part of it), records its
// file and line, and adds notes: warnings about keys that are ignored or interpreted differently. A pattern is a key's
// path with wildcards, such as services.*.ports.[].

// scan checks an entry and everything below it, and records their locations. pattern is the path as Keys has it.
func (d *document) scan(e entry, r *rule, path []string, pattern string) error {
	s, n := d.stack, e.value
	at := place{file: d.name, line: e.line, path: strings.Join(path, ".")}
	switch {
	case n.Tag == "!reset" || n.Tag == "!override":
		s.noteOnce(at, differs("miniswarm applies !reset and !override", "docker stack deploy would ignore them"))
	case strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") && n.Tag != "!":
		return at.error("unknown tag: use !reset or !override; a text that begins with ! needs quotes")
	}
	if overrides := n.Tag == "!reset" || n.Tag == "!override"; overrides || slices.Equal(path, s.suspect) {
		s.suspect = nil // a malformed value may not matter if a later file replaces it
	}
	if n.Tag == "!reset" {
		return nil
	}
	if key := keysByPath[pattern]; key != nil && key.Support == Ignored {
		s.note(at, "ignored: "+key.Explanation)
	}
	if n.Kind == yaml.ScalarNode && !isNull(n) {
		var err error
		at.raw = n.Value
		if at.value, err = d.interpolate(at); err != nil {
			return err
		}
		s.hasText[pattern] = s.hasText[pattern] || typeOf(n) == "string"
		if s.suspect == nil && looksMalformed(pattern, at.value) {
			s.suspect = path
		}
	}
	if err := s.count(at, d.impliedSize(e, at.value, pattern)); err != nil {
		return err
	}
	if pattern == "services.*" {
		if err := d.scanExtended(n, r, path); err != nil {
			return err
		}
	}
	s.places[objectOf(path)] = append(s.places[objectOf(path)], at)
	d.noteValue(e, at, pattern)
	needsValue := pattern == "services" || pattern == "services.*.extends" || strings.HasSuffix(pattern, "[]")
	if isNull(n) && !needsValue { // a key without a value is as none
		return nil
	}
	r, allowed := r.forType(typeOf(n))
	switch {
	case r == nil && n.Kind == yaml.MappingNode && slices.Equal(allowed, []string{"a string"}):
		return at.error(`must be a string; a text with ": " or braces needs quotes`)
	case r == nil:
		// For a plain number or boolean, the schema allows a string only so that it can be a variable.
		i, t := slices.Index(allowed, "a string"), numberTypes()[pattern]
		if i >= 0 && len(allowed) > 1 && t != nil && t.PkgPath() == "" {
			allowed = slices.Delete(allowed, i, i+1)
		}
		return at.error("must be " + alternatives(allowed))
	case typeOf(n) == "number" && slices.Contains(sizeKeys, pattern): // compose-go would read 0
		return at.error("must be a whole number of bytes, or have a unit, as in 1.5g")
	case n.Kind != yaml.ScalarNode:
		return d.scanEntries(n, at, r, path, pattern)
	}
	if text := r.checkValue(e.key, at.value); text != "" && !s.opts.SkipInterpolation {
		return at.error(text)
	}
	return nil
}

var sizeKeys = []string{"services.*.mem_limit", "services.*.mem_reservation", "services.*.shm_size"}

func (d *document) scanEntries(n *yaml.Node, at place, r *rule, path []string, pattern string) error {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if key := followAlias(n.Content[i]); key.ShortTag() != "!!str" && key.ShortTag() != "!!merge" {
			return &FileError{d.name, key.Line, at.path, "the key " + key.Value + " must be a string: put it in quotes"}
		}
	}
	for _, e := range entries(n) {
		child, name := cmp.Or(r.Items, anything), "[]"
		if n.Kind == yaml.MappingNode {
			child, name = r.forKey(e.key)
		}
		path, pattern := append(slices.Clip(path), e.key), strings.TrimPrefix(pattern+"."+name, ".")
		if isUnused(pattern) {
			child = anything
		}
		if child == nil {
			return &FileError{d.name, e.line, strings.Join(path, "."), r.unknownKey(e.key)}
		}
		if err := d.scan(e, child, path, pattern); err != nil {
			return err
		}
	}
	for _, key := range r.Required {
		// Another file may complete a mapping, but not an item of a list.
		if strings.HasSuffix(pattern, "[]") && isNull(get(n, key)) {
			return at.error("the key " + key + " is missing")
		}
	}
	return nil
}

// noteValue adds the notes about a variable, label or extra host of a container.
func (d *document) noteValue(e entry, at place, pattern string) {
	name, value, hasValue := e.key, at.value, !isNull(e.value)
	switch pattern {
	case "services.*.environment.[]":
		name, value, hasValue = strings.Cut(at.value, "=")
		if strings.TrimRight(name, " \t") != name {
			d.stack.note(at, fmt.Sprintf("the name %q ends with a space: write NAME=value", name))
		}
	case "services.*.extra_hosts.[]":
		name, value, _ = cutHost(at.value)
		fallthrough
	case "services.*.extra_hosts.*":
		if e.value.Kind == yaml.ScalarNode && (name == "" || value == "") && !d.stack.opts.SkipInterpolation {
			d.stack.note(at, "ignored: needs a host name and an address, as in db=10.0.0.1")
		}
	case "services.*.environment.*", "services.*.labels.*", "services.*.deploy.labels.*":
		var read any
		if hasValue && at.raw != "" && e.value.Tag != "!!str" && e.value.Decode(&read) == nil &&
			!strings.EqualFold(fmt.Sprint(read), at.raw) {
			d.stack.note(at, fmt.Sprintf("YAML reads %s as %v; to keep it as written, put it in quotes", at.raw, read))
		}
	}
	switch {
	case !strings.HasPrefix(pattern, "services.*.environment."):
	case !hasValue:
		d.noteOrigin(at, name)
	case value == "":
		d.stack.noteEmpty(at, name)
	}
}
