package strategy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/miniswarm/miniswarm/scheduler"
)

// This file converts the result of a custom placement strategy, a Starlark function score(task, node), into a value by
// which the scheduler ranks the node. None excludes the node.

// maxParts is the length of the longest tuple that is a score.
const maxParts = 16

var errBadScore = errors.New("score returned")

// score has numbers, of which the first counts most. A single number is a tuple of one.
type score []starlark.Value

// scoreOf reads what a script has returned. It returns nil for None.
func scoreOf(result starlark.Value) (scheduler.Score, error) {
	parts := score{result}
	switch v := result.(type) {
	case starlark.NoneType:
		return nil, nil
	case starlark.Tuple:
		parts = score(slices.Clone(v))
	case *starlark.List:
		parts = slices.Collect(v.Elements())
	}
	if len(parts) == 0 || len(parts) > maxParts {
		return nil, fmt.Errorf("%w %d values: return from 1 to %d", errBadScore, len(parts), maxParts)
	}
	for i, part := range parts {
		if b, ok := part.(starlark.Bool); ok {
			parts[i] = number(b)
		} else if f, ok := starlark.AsFloat(part); !ok {
			return nil, fmt.Errorf("%w a value of type %s: return a number, a tuple of numbers, or None",
				errBadScore, part.Type())
		} else if math.IsNaN(f) {
			return nil, fmt.Errorf("%w nan, which is neither higher nor lower than a number", errBadScore)
		}
	}
	return parts, nil
}

// number returns 1 for True and 0 for False, which Starlark does not count as numbers. It leaves other values.
func number(v starlark.Value) starlark.Value {
	switch v {
	case starlark.True:
		return starlark.MakeInt(1)
	case starlark.False:
		return starlark.MakeInt(0)
	}
	return v
}

func (s score) Compare(other scheduler.Score) int {
	o := other.(score)
	for i := range min(len(s), len(o)) {
		if less, _ := starlark.Compare(syntax.LT, s[i], o[i]); less { // numbers always compare
			return -1
		}
		if more, _ := starlark.Compare(syntax.GT, s[i], o[i]); more {
			return 1
		}
	}
	return cmp.Compare(len(s), len(o))
}

func (s score) String() string {
	text := starlark.Tuple(s).String()
	if len(s) == 1 {
		text = strings.Trim(text, "(,)")
	}
	return shortened(text)
}
