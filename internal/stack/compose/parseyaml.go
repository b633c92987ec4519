package compose

import (
	"errors"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file parses a Compose file into YAML nodes, which keep their line numbers, and has helpers to traverse them.

// parse returns the documents of a file.
func (s *Stack) parse(f File) ([]*yaml.Node, error) {
	roots, err := s.budget.ParseYAML(f.Text)
	if err != nil {
		return nil, inFile(f.Name, err)
	}
	if !slices.ContainsFunc(roots, func(root *yaml.Node) bool { return root.Kind == yaml.MappingNode }) {
		return nil, &FileError{File: f.Name, Line: 1, Text: "not a Compose file: expected a top-level 'services:' key"}
	}
	return roots, nil
}

// inFile returns an error of the package inputfile with the name of its file.
func inFile(name string, err error) *FileError {
	if e, ok := errors.AsType[*inputfile.Error](err); ok {
		return &FileError{File: name, Line: e.Line, Text: e.Text}
	}
	return &FileError{File: name, Text: err.Error()}
}

// entry is a key of a mapping, or the index of an item of a list, with its value.
type entry struct {
	key   string
	line  int
	value *yaml.Node
	slot  **yaml.Node // where the value, or its alias, is stored
}

// entries returns the entries of a mapping or list. It follows aliases and merge keys.
func entries(n *yaml.Node) (all []entry) {
	if n.Kind == yaml.SequenceNode {
		for i, item := range n.Content {
			all = append(all, entry{strconv.Itoa(i), item.Line, followAlias(item), &n.Content[i]})
		}
		return all
	}
	var merged []entry
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := followAlias(pair[0]), followAlias(pair[1])
		if key.ShortTag() != "!!merge" {
			all = append(all, entry{key.Value, key.Line, value, &pair[1]})
			continue
		}
		for _, item := range items(value) {
			merged = append(merged, entries(item.value)...)
		}
	}
	seen := make(map[string]bool)
	return slices.DeleteFunc(append(all, merged...), func(e entry) bool {
		overridden := seen[e.key]
		seen[e.key] = true
		return overridden
	})
}

// items returns the items of a list. Another value counts as a list of one.
func items(n *yaml.Node) []entry {
	if n.Kind == yaml.SequenceNode || isNull(n) {
		return entries(n)
	}
	return []entry{{"0", n.Line, n, &n}}
}

func followAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// get returns the value of a key. The value of a missing key is null.
func get(n *yaml.Node, key string) *yaml.Node {
	for _, e := range entries(n) {
		if e.key == key && !isNull(e.value) {
			return e.value
		}
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" || n.Tag == "!reset" }
