package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// entry returns the filter's entry in filters, nil if it has none.
func (f Filter) entry() *filter {
	for i := range filters {
		if filters[i].id == f {
			return &filters[i]
		}
	}
	return nil
}

func (f Filter) String() string {
	if e := f.entry(); e != nil {
		return e.name
	}
	return "filter(" + strconv.Itoa(int(f)) + ")"
}

// MarshalText returns the filter's name, for JSON.
func (f Filter) MarshalText() ([]byte, error) { return []byte(f.String()), nil }

// UnmarshalText reads a filter's name.
func (f *Filter) UnmarshalText(text []byte) error {
	for _, e := range filters {
		if e.name == string(text) {
			*f = e.id
			return nil
		}
	}
	return unknownFilterError(text)
}

// unknownFilterError is an [errors.ErrUnsupported], so that readers can tell a newer version from damaged data.
type unknownFilterError string

func (e unknownFilterError) Error() string {
	return fmt.Sprintf("unknown scheduler filter %q: it may be from a newer version; upgrade miniswarm here", string(e))
}

func (unknownFilterError) Unwrap() error { return errors.ErrUnsupported }

// explanation says that n nodes failed the filter.
func (f Filter) explanation(n int) string {
	e := f.entry()
	switch {
	case e == nil:
		return ""
	case e.text == nil:
		return "the " + e.name + " excludes " + humanize.Count(n, "node")
	}
	return e.text.Text(humanize.Count(n, "node"))
}

// filterCounts counts nodes by the first filter that they failed.
type filterCounts [filterCount]int

// String returns the failures with Swarm's texts, the most frequent first.
func (c *filterCounts) String() string {
	var fs []Filter
	for f, n := range c {
		if n > 0 {
			fs = append(fs, Filter(f))
		}
	}
	slices.SortStableFunc(fs, func(a, b Filter) int { return cmp.Compare(c[b], c[a]) })
	parts := make([]string, len(fs))
	for i, f := range fs {
		parts[i] = f.explanation(c[f])
	}
	return strings.Join(parts, "; ")
}

// Reasons returns the filters that an explanation names ([Result.Explanation], also in a task's status). Metrics count
// by them.
func Reasons(explanation string) []Filter {
	if !statuscode.NoSuitableNode.In(explanation) {
		return nil
	}
	var out []Filter
	for _, f := range filters {
		if f.text != nil && f.text.In(explanation) {
			out = append(out, f.id)
		}
	}
	slices.Sort(out)
	return out
}
