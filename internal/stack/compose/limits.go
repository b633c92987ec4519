package compose

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// This file limits how far a Compose file may expand through variables, port ranges and extends. Package inputfile
// limits the size of the text itself.

// maxExtends limits a chain of services that extend each other.
const maxExtends = 100

// count adds to the cost of the stack, and returns an error with the location if it is then too large.
func (s *Stack) count(at place, size inputfile.Size) error {
	if err := s.budget.Add(0, size); err != nil {
		return at.error(err.Error())
	}
	return nil
}

// isLimit reports whether an error says that a file is too large.
func isLimit(err error) bool {
	e, ok := errors.AsType[*inputfile.Error](err)
	return ok && e.IsLimit
}

// meter counts the values that variables are replaced with. Beyond the limit they are empty, so that nothing grows.
type meter struct {
	budget *inputfile.Budget
	err    error
	uses   map[string]int // by name, until there is an error
	last   string
}

func (m *meter) pass(name, value string) string {
	if m.err != nil {
		return ""
	}
	if m.uses != nil {
		m.uses[name]++
	}
	if m.last, m.err = name, m.budget.Add(0, inputfile.Size{Bytes: len(value)}); m.err != nil {
		return ""
	}
	return value
}

// line returns the line of a file of variables in which the limit was reached. The parser does not tell.
func (m *meter) line(text string) (number int) {
	use, left := regexp.MustCompile(`\$\{?`+regexp.QuoteMeta(m.last)+`\b`), m.uses[m.last]
	for line := range strings.Lines(text) {
		if number++; strings.Contains(line, m.last) && !inputfile.IsComment(line) {
			left -= len(use.FindAllStringIndex(line, left))
		}
		if left == 0 {
			break
		}
	}
	return number
}

var portRange = regexp.MustCompile(`(\d+)-(\d+)`)

// impliedSize returns what a value stands for beyond its text: the value of a variable that it names, or its ports.
func (d *document) impliedSize(e entry, value, pattern string) (size inputfile.Size) {
	switch pattern {
	case "services.*.environment.[]", "secrets.*.environment", "configs.*.environment":
		size.Bytes = len(d.env[value])
	case "services.*.environment.*":
		if isNull(e.value) {
			size.Bytes = len(d.env[e.key])
		}
	case "services.*.ports.[]", "services.*.ports.[].published":
		if m := portRange.FindStringSubmatch(value); m != nil {
			first, _ := strconv.ParseUint(m[1], 10, 16) // a malformed range is refused later
			last, _ := strconv.ParseUint(m[2], 10, 16)
			size.Values = 10 * max(int(last)-int(first), 0) // a port needs more memory than its five values
		}
	}
	return size
}

// readWhole returns the content of a file that is passed on as it is.
func readWhole(path string) ([]byte, error) {
	data, err := inputfile.ReadFile(path)
	if err == nil && len(data) > inputfile.MaxBytes {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB", shortPath(path), inputfile.MaxBytes>>20)
	}
	return data, err
}
