// Package strategy runs a custom placement strategy in simulations: a Starlark script with a function score(task,
// node). docs/strategies.md describes what a script sees.
//
// script.go compiles and calls a script, values.go has the task and the nodes that it sees, score.go reads what it
// returns, and steps.go bounds its time and memory. Nothing here reads a clock or depends on the platform.
package strategy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.starlark.net/resolve"
	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
	"github.com/miniswarm/miniswarm/scheduler"
)

// MaxSize is the size of the longest script, in bytes.
const MaxSize = 32 << 10

// maxText is the length to which a printed line or a message is cut.
const maxText = 300

// Script is a compiled strategy. It never changes, so simulations may share it.
type Script struct {
	name   string
	score  *starlark.Function
	budget *Budget
	// interrupted returns an error once a pass is to end.
	interrupted func() error
	returns     []int // see returnLines
}

// Error is a mistake in a script.
type Error struct {
	File string
	// Line is 0 if the mistake has none.
	Line    int
	Message string
	// Service and Node name the task and the node at hand. They are empty unless score was running.
	Service, Node string
}

func (e *Error) Error() string {
	text := e.File
	if e.Line > 0 {
		text += fmt.Sprintf(", line %d", e.Line)
	}
	if e.Node != "" {
		text += fmt.Sprintf(", for a task of %s on %s", e.Service, e.Node)
	}
	return text + ": " + e.Message
}

// Compile reads a script and runs its top level. name is for messages. Its errors are of the type [*Error].
func Compile(name string, source []byte) (*Script, error) {
	s := &Script{name: name, interrupted: context.Background().Err}
	globals, err := s.run(source)
	if err != nil {
		return nil, s.locateError(err)
	}
	s.score, _ = globals["score"].(*starlark.Function)
	if s.score == nil {
		return nil, s.locateError(errors.New(`there is no function score: begin with "def score(task, node):"`))
	}
	if n := s.score.NumParams(); n < 2 || n > 3 {
		return nil, s.locateError(errors.New("score must take (task, node) or (task, node, nodes)"))
	}
	return s, nil
}

// run runs the top level. The globals are frozen, so that no call of score can leave anything to the next one.
func (s *Script) run(source []byte) (starlark.StringDict, error) {
	if len(source) > MaxSize {
		return nil, fmt.Errorf("a script has at most %d KiB: shorten it", MaxSize>>10)
	}
	text, err := inputfile.Text(source)
	if err != nil {
		return nil, err
	}
	options := syntax.FileOptions{Set: true, While: true, TopLevelControl: true, GlobalReassign: true}
	file, err := options.Parse(s.name, text, 0)
	if err != nil {
		return nil, err
	}
	s.returns = returnLines(file)
	if err := countSteps(file); err != nil {
		return nil, err
	}
	program, err := starlark.FileProgram(file, predeclared.Has)
	if err != nil {
		return nil, err
	}
	thread := newThread(func(string) {}) // no simulation has begun that could show it
	globals, err := program.Init(thread, predeclared)
	if err != nil {
		return nil, err
	}
	for _, name := range globals.Keys() {
		if err := charge(thread, globals[name]); err != nil { // freezing visits all of it
			return nil, err
		}
	}
	globals.Freeze()
	return globals, nil
}

func newThread(print func(string)) *starlark.Thread {
	thread := &starlark.Thread{Print: func(_ *starlark.Thread, line string) { print(shortened(line)) }}
	thread.SetMaxExecutionSteps(maxSteps)
	thread.OnMaxSteps = func(*starlark.Thread) { thread.Cancel(errTooManySteps.Error()) }
	return thread
}

func shortened(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "..."
}

// Name returns the name that Compile was given.
func (s *Script) Name() string { return s.name }

// WithContext returns a copy that fails when ctx ends, because a single pass may take long.
func (s *Script) WithContext(ctx context.Context) *Script {
	return &Script{s.name, s.score, s.budget, ctx.Err, s.returns}
}

// Begin returns the function that scores nodes in one pass of the scheduler over snap. print gets what it prints.
func (s *Script) Begin(snap *cluster.Snapshot, print func(string)) scheduler.ScoreFunc {
	thread, steps := newThread(print), uint64(0)
	return func(t *cluster.Task, nodes []scheduler.NodeState) ([]scheduler.Score, error) {
		task, all := taskValue(snap, t), nodeValues(snap, nodes)
		scores := make([]scheduler.Score, len(nodes))
		for i := range nodes {
			if !nodes[i].Fits {
				continue
			}
			if err := s.interrupted(); err != nil {
				return nil, err
			}
			thread.Steps = 0
			result, err := starlark.Call(thread, s.score, starlark.Tuple{task, all[i], all}[:s.score.NumParams()], nil)
			if err == nil && len(s.returns) == 0 {
				err = errors.New(`score returns nothing, which excludes every node: end it with "return" and a number`)
			} else if err == nil {
				scores[i], err = scoreOf(result)
			}
			steps += thread.Steps
			if paid := s.budget.spend(thread.Steps); err == nil && (!paid || steps > maxPassSteps) {
				err = errLongPass
			}
			if err != nil {
				e := s.locateError(err)
				e.Service, e.Node = t.ServiceAnnotations.Name, nodes[i].Node.Name()
				s.budget.recordError(e)
				return nil, e
			}
		}
		return scores, nil
	}
}

// locateError finds the line of an error. One without a line is about score as a whole.
func (s *Script) locateError(err error) *Error {
	e := &Error{File: s.name, Message: err.Error()}
	if s.score != nil {
		e.Line = int(s.score.Position().Line)
	}
	if errors.Is(err, errBadScore) {
		e.Line = 0 // of several returns, Starlark does not tell which it took
		if len(s.returns) == 1 {
			e.Line = s.returns[0]
		}
	}
	if bad, ok := errors.AsType[syntax.Error](err); ok {
		e.Line, e.Message = int(bad.Pos.Line), withHint(bad.Msg)
		atEnd := strings.HasPrefix(bad.Msg, "got newline, want '") || bad.Msg == "not an identifier"
		if atEnd && bad.Pos.Col == 1 { // the parser has already read the end of the line
			e.Line--
		}
	} else if bad, ok := errors.AsType[resolve.ErrorList](err); ok {
		e.Line, e.Message = int(bad[0].Pos.Line), withHint(bad[0].Msg)
	} else if bad, ok := errors.AsType[*starlark.EvalError](err); ok {
		for _, frame := range slices.Backward(bad.CallStack) {
			if frame.Pos.Line > 0 { // built-in functions have none
				e.Line = int(frame.Pos.Line)
				break
			}
		}
	}
	e.Message = shortened(strings.TrimPrefix(e.Message, "Starlark computation cancelled: "))
	return e
}

// withHint explains the habits from Python that Starlark only calls unexpected or undefined. It has no codes for them.
func withHint(message string) string {
	switch plain, _, _ := strings.Cut(message, " (did you mean"); {
	case plain == "undefined: nodes":
		return plain + `; add it as a parameter, as in "def score(task, node, nodes):"`
	case plain == "undefined: round":
		return plain + "; Starlark has no round, so write (x + 0.5) // 1"
	case strings.HasPrefix(message, "got for,"):
		return message + "; Starlark has no generators, so write a list: sum([n.tasks for n in nodes])"
	case strings.HasPrefix(message, "got is,"):
		return message + "; Starlark has no is, so write == None or != None"
	case strings.HasPrefix(message, "got string literal"):
		return message + `; if this is an f-string, write "{}".format(x) instead`
	case strings.HasPrefix(message, "got '**'"):
		return message + "; Starlark has no **, so write x * x"
	case strings.HasPrefix(message, "got import"), strings.HasPrefix(message, "got from"):
		return message + "; a strategy cannot import anything"
	case strings.Contains(message, "indent"):
		return message + "; indent the lines of a block alike, all with spaces or all with tabs"
	}
	return message
}

// returnLines returns the lines in which score returns a value. It has a single 0 if no plain def makes score.
func returnLines(file *syntax.File) []int {
	lines := []int{0}
	syntax.Walk(file, func(n syntax.Node) bool {
		def, isDef := n.(*syntax.DefStmt)
		if isDef && def.Name.Name == "score" {
			lines = nil
		} else if r, ok := n.(*syntax.ReturnStmt); ok && r.Result != nil {
			lines = append(lines, int(r.Return.Line))
		}
		return !isDef || def.Name.Name == "score"
	})
	return lines
}
