package compose

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// cleanText returns the text of a file in UTF-8, without a byte-order mark and with the line ends of Unix.
func cleanText(f File) (string, error) {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), f.Text)
	if err != nil {
		return "", &FileError{File: f.Name, Text: err.Error()}
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(decoded))
	for i, line := range strings.Split(text, "\n") {
		if strings.Contains(line, "\x00") || !utf8.ValidString(line) && !isComment(line) {
			return "", &FileError{File: f.Name, Line: i + 1, Text: "the text is not UTF-8: save the file as UTF-8"}
		}
	}
	return text, nil
}

func isComment(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }

// parse returns the documents of a file.
func parse(f File) ([]*yaml.Node, error) {
	text, err := cleanText(f)
	if err != nil {
		return nil, err
	}
	roots, err := parseDocuments(text)
	if err != nil {
		return nil, syntaxError(f.Name, text, err)
	}
	for _, root := range roots {
		if err := root.Decode(new(any)); err != nil { // a duplicate key, or aliases that expand without end
			e := errorWithLine(f.Name, err)
			if e.Line == 0 {
				e.Line = undecodableLine(root)
			}
			return nil, e
		}
	}
	if !slices.ContainsFunc(roots, func(root *yaml.Node) bool { return root.Kind == yaml.MappingNode }) {
		return nil, &FileError{File: f.Name, Line: 1, Text: "not a Compose file: expected a top-level 'services:' key"}
	}
	return roots, nil
}

// undecodableLine returns the line of the innermost value that cannot be decoded.
func undecodableLine(n *yaml.Node) int {
	for range 10 { // each level is decoded again
		i := slices.IndexFunc(n.Content, func(child *yaml.Node) bool { return child.Decode(new(any)) != nil })
		if i < 0 {
			break
		}
		n = n.Content[i]
	}
	return n.Line
}

func parseDocuments(text string) (roots []*yaml.Node, err error) {
	for dec := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		roots = append(roots, doc.Content...)
	}
}

// lineAndCause matches the first line that an error of the parser names, and its cause.
var lineAndCause = regexp.MustCompile(`line (\d+)(?:, column \d+)?: (?:line \d+(?:, column \d+)?: )?(.*)`)

func errorWithLine(file string, err error) *FileError {
	e := &FileError{File: file, Text: strings.TrimPrefix(err.Error(), "yaml: ")}
	if m := lineAndCause.FindStringSubmatch(e.Text); m != nil {
		e.Line, _ = strconv.Atoi(m[1]) // 0 stands for an unknown line
		e.Text = m[2]
	}
	return e
}

// maxParsedBytes limits how much text syntaxError parses.
const maxParsedBytes = 2 << 20

// syntaxError returns a YAML error with its line. The parser notices an error some lines late, so syntaxError goes back
// from there to the longest beginning of the file that is valid YAML. The error is in the line after it.
func syntaxError(file, text string, err error) error {
	e, lines := errorWithLine(file, err), strings.SplitAfter(text, "\n")
	valid := len(lines) - 1
	if i := strings.LastIndex(err.Error(), "line "); i >= 0 {
		_, _ = fmt.Sscanf(err.Error()[i:], "line %d", &valid) // without a number, the search begins at the end
	}
	for n, budget := min(valid, len(lines)-1), maxParsedBytes; n >= 0 && budget > 0; n-- {
		beginning := strings.Join(lines[:n], "")
		budget -= len(beginning)
		if _, err := parseDocuments(beginning); err == nil {
			e.Line = n + 1
			break
		}
	}
	switch near := strings.Join(lines[max(e.Line-2, 0):min(e.Line, len(lines))], ""); {
	case strings.Contains(near, "\u00a0"):
		e.Text += ": replace the no-break space (U+00A0) in or above this line with a normal space"
	case strings.Contains(near, "\t"):
		e.Text += ": indent with spaces, not with tabs"
	}
	return e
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
