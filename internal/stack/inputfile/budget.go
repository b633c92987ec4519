package inputfile

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// This file protects against input that expands enormously, as in the "billion laughs" attack. Readers of Compose
// files, env files and simulation scenarios add each step's cost to a [Budget], and stop when it exceeds a limit.

// Size is what reading costs. What an alias, an include or a variable repeats is counted each time.
type Size struct {
	// Bytes counts each value with the keys above it.
	Bytes, Values int
	Variables     int
	Files         int
	// marks are the characters at which a value of YAML may begin. They are known before the text is parsed.
	marks int
}

// limit is the most that all files of a stack or scenario may cost together. docs/reference/compose.md states it.
var limit = Size{Bytes: 32 << 20, Values: 1_000_000, Variables: 100_000, Files: 2000, marks: 400_000}

const (
	maxDepth = 100
	// maxKeys limits one mapping, because the parser compares each key with all others.
	maxKeys = 10_000
)

// Budget counts what the files of one stack or scenario cost. The zero value is ready to use.
type Budget struct{ used Size }

// Add counts a cost that arises in a line, and returns an [*Error] if the sum is too high.
func (b *Budget) Add(line int, s Size) error {
	u := &b.used
	*u = Size{u.Bytes + s.Bytes, u.Values + s.Values, u.Variables + s.Variables, u.Files + s.Files, u.marks + s.marks}
	const tooLarge = "too large: after expanding aliases, variables and other files, there are more than "
	switch {
	case u.Bytes > limit.Bytes:
		return limitError(line, tooLarge+"%d MiB of text; repeat less, or split the stack", limit.Bytes>>20)
	case u.Values > limit.Values:
		return limitError(line, tooLarge+"%d values; avoid excessive aliasing, or split the stack", limit.Values)
	case u.Variables > limit.Variables:
		return limitError(line, tooLarge+"%d variables, where many in one long line count more; use fewer",
			limit.Variables)
	case u.Files > limit.Files:
		return limitError(line, "too large: more than %d files are read; include fewer", limit.Files)
	case u.marks > limit.marks:
		return limitError(line, "too large: there are more than %d keys, items, commas and brackets; split the stack",
			limit.marks)
	}
	return nil
}

// Cost calls f, and returns what it has added.
func (b *Budget) Cost(f func() error) (Size, error) {
	was := b.used
	err := f()
	u := b.used
	return Size{
		u.Bytes - was.Bytes, u.Values - was.Values, u.Variables - was.Variables, u.Files - was.Files,
		u.marks - was.marks,
	}, err
}

// AddLines counts each line of a text as two values, because reading a variable takes about twice as long.
func (b *Budget) AddLines(text string) error {
	number := 0
	for line := range strings.Lines(text) {
		number++
		if err := b.Add(number, Size{Bytes: len(line), Values: 2, Variables: variablesIn(line)}); err != nil {
			return err
		}
	}
	return nil
}

// variablesIn returns the cost of replacing the variables of a text. For each ${NAME:-default}, compose-go searches the
// rest of the line again; 50 bytes take it as long as one variable.
func variablesIn(text string) (n int) {
	if !strings.Contains(text, "$") {
		return 0
	}
	const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
	for line := range strings.Lines(text) {
		n += strings.Count(line, "$")
		for _, rest, found := strings.Cut(line, "${"); found; _, rest, found = strings.Cut(rest, "${") {
			if after := strings.TrimLeft(rest, nameCharacters); after != "" && strings.Contains(":-+?", after[:1]) {
				n += len(rest) / 50
			}
		}
	}
	return n
}

// addMarks counts the marks of a YAML text. The parser needs up to 500 bytes for each.
func (b *Budget) addMarks(text string) error {
	number := 0
	for line := range strings.Lines(text) {
		marks := 0
		for i := range len(line) {
			switch line[i] {
			case ',', '[', '{', ':', '?':
				marks++
			case '-':
				if i+1 == len(line) || line[i+1] <= ' ' || line[i+1] > '~' { // YAML has line ends beyond ASCII
					marks++
				}
			}
		}
		number++
		if err := b.Add(number, Size{marks: marks}); err != nil {
			return err
		}
	}
	return nil
}

// AddNode counts a value of YAML with all its aliases expanded.
func (b *Budget) AddNode(n *yaml.Node) error {
	w := walk{budget: b, inside: make(map[*yaml.Node]bool)}
	return w.add(n, 0, 0, 0)
}

type walk struct {
	budget *Budget
	inside map[*yaml.Node]bool // the values with an anchor that are being counted
}

// add counts a value below keys of pathBytes. aliasLine is the line of the outermost alias that leads to it, or 0.
func (w walk) add(n *yaml.Node, depth, pathBytes, aliasLine int) error {
	line := cmp.Or(aliasLine, n.Line)
	switch {
	case n.Alias != nil && w.inside[n.Alias]:
		return w.budget.Add(line, Size{Values: 1}) // decoding names the loop
	case n.Alias != nil:
		return w.add(n.Alias, depth, pathBytes, line)
	case depth > maxDepth:
		return limitError(line, "values are nested deeper than the limit of %d levels", maxDepth)
	case n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys:
		return limitError(line, "this mapping has more keys than the limit of %d", maxKeys)
	case n.Anchor != "":
		w.inside[n] = true
		defer delete(w.inside, n)
	}
	err := w.budget.Add(line, Size{Bytes: pathBytes + len(n.Value), Values: 1, Variables: variablesIn(n.Value)})
	for i := 0; i < len(n.Content) && err == nil; i++ {
		child, keyBytes := n.Content[i], 0
		switch isMapping := n.Kind == yaml.MappingNode; {
		case isMapping && i%2 == 0 && child.Kind == yaml.ScalarNode:
			continue // a key counts with its values
		case isMapping && i%2 == 1:
			key := n.Content[i-1]
			if key.Alias != nil {
				key = key.Alias
			}
			keyBytes = len(key.Value)
		}
		err = w.add(child, depth+1, pathBytes+keyBytes+1, aliasLine)
	}
	return err
}
