package template

import (
	"errors"
	"fmt"
	"strings"
	"text/template"
	"text/template/parse"
)

// Users write the templates in a service's spec, and managers expand them, so a template must not exhaust memory or run
// forever. text/template has no such limits. This file caps the output, and inserts a counting call into the parse tree
// for each "round": a template call or an iteration of a range.

// Limits of one expansion, far above what a service needs.
const (
	maxText   = 1 << 20
	maxRounds = 100_000
	// roundName is a function that each template calls when it begins and in each round of a range. It returns no text.
	roundName = "miniswarm_round"
)

var (
	errText   = errors.New("the template output exceeds 1 MiB: make the template produce less text")
	errRounds = errors.New("the template exceeds 100000 range iterations and template calls: " +
		"shorten its loops or its recursion")
)

// bounded is a builder that does not grow beyond maxText.
type bounded struct{ strings.Builder }

func (b *bounded) Write(p []byte) (int, error) {
	if b.Len()+len(p) > maxText {
		return 0, errText
	}
	return b.Builder.Write(p)
}

// builtin replaces text/template's functions that make text from text. Their results are limited to maxText: a template
// that applies them to their own results again and again could otherwise fill the memory without any output.
var builtin = template.FuncMap{
	"printf":   func(format string, args ...any) (string, error) { return within(fmt.Sprintf(format, args...)) },
	"print":    func(args ...any) (string, error) { return within(fmt.Sprint(args...)) },
	"println":  func(args ...any) (string, error) { return within(fmt.Sprintln(args...)) },
	"html":     func(args ...any) (string, error) { return within(template.HTMLEscaper(args...)) },
	"js":       func(args ...any) (string, error) { return within(template.JSEscaper(args...)) },
	"urlquery": func(args ...any) (string, error) { return within(template.URLQueryEscaper(args...)) },
}

func within(text string) (string, error) {
	if len(text) > maxText {
		return "", errText
	}
	return text, nil
}

// countCalls makes every call of a template and every round in it count. Templates that call each other twice double
// the work each time.
func countCalls(t *template.Template) {
	countRounds(t.Root)
	t.Root.Nodes = append([]parse.Node{round(t.Root.Pos, 0)}, t.Root.Nodes...)
}

// countRounds makes every round of every range below a node count.
func countRounds(n parse.Node) {
	list := func(l *parse.ListNode) {
		if l != nil {
			countRounds(l)
		}
	}
	switch n := n.(type) {
	case *parse.ListNode:
		for _, m := range n.Nodes {
			countRounds(m)
		}
	case *parse.IfNode:
		list(n.List)
		list(n.ElseList)
	case *parse.WithNode:
		list(n.List)
		list(n.ElseList)
	case *parse.RangeNode:
		list(n.List)
		list(n.ElseList)
		n.List.Nodes = append([]parse.Node{round(n.Pos, n.Line)}, n.List.Nodes...)
	}
}

// round returns a call of the counting function.
func round(at parse.Pos, line int) parse.Node {
	call := &parse.CommandNode{
		NodeType: parse.NodeCommand,
		Pos:      at,
		Args:     []parse.Node{parse.NewIdentifier(roundName).SetPos(at)},
	}
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Pos: at, Line: line, Cmds: []*parse.CommandNode{call}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: at, Line: line, Pipe: pipe}
}
