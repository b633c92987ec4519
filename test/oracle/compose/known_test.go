package compose

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	knownFile  = "testdata/differences.txt"
	manualPage = "../../../docs/reference/compose-differences.md"
)

// pattern matches differences that a row of the manual explains.
type pattern struct {
	row, text                string
	fact, compose, miniswarm *regexp.Regexp
	// machineDependent is set if the difference does not appear on every machine.
	machineDependent bool
}

func (p pattern) explains(r result) bool {
	return r.differs() && p.fact.MatchString(r.fact) &&
		p.compose.MatchString(r.compose) && p.miniswarm.MatchString(r.miniswarm)
}

type patterns []pattern

func readKnown(t *testing.T) patterns {
	t.Helper()
	text, err := os.ReadFile(knownFile)
	check(t, err)
	return parseKnown(t, string(text))
}

func parseKnown(t *testing.T, text string) patterns {
	t.Helper()
	whole := func(expr string) *regexp.Regexp {
		re, err := regexp.Compile("^(?:" + expr + ")$")
		check(t, err)
		return re
	}
	var known patterns
	var row string
	for line := range strings.Lines(text) {
		content, optional := strings.CutPrefix(strings.TrimSpace(line), "? ")
		switch parts := strings.Split(content, " | "); {
		case content == "" || content[0] == '#':
		case line[0] != '\t':
			row = content
		case len(parts) == 3:
			known = append(known, pattern{row, content, whole(parts[0]), whole(parts[1]), whole(parts[2]), optional})
		default:
			t.Fatalf("%s: %q is not of the form FACT | COMPOSE | MINISWARM", knownFile, content)
		}
	}
	return known
}

func (known patterns) unexplained(results []result) []result {
	return slices.DeleteFunc(slices.Clone(results), func(r result) bool {
		return !r.differs() || slices.ContainsFunc(known, func(p pattern) bool { return p.explains(r) })
	})
}

func (known patterns) check(results []result) error {
	if unknown := known.unexplained(results); len(unknown) > 0 {
		return fmt.Errorf("fix these differences (fact | Compose | miniswarm), or add them to %s and %s:\n%s",
			manualPage, knownFile, format(unknown))
	}
	return nil
}

// stale returns the patterns that explain nothing. A partial run checks only those whose facts it has observed.
func (known patterns) stale(results []result, complete bool) patterns {
	return slices.DeleteFunc(slices.Clone(known), func(p pattern) bool {
		observed := slices.ContainsFunc(results, func(r result) bool { return p.fact.MatchString(r.fact) })
		return p.machineDependent || slices.ContainsFunc(results, p.explains) || !observed && !complete
	})
}

func TestPatterns(t *testing.T) {
	known := parseKnown(t, "# comment\nMTU\n\tstart: MTU: (a|b) | 1500 | 1450\n\t? start: MTU: a | 1500 | 1400\n")
	for name, c := range map[string]struct {
		result             result
		complete           bool
		unexplained, stale int
	}{
		"known":                 {result{"start: MTU: a", "1500", "1450"}, true, 0, 0},
		"fixed":                 {result{"start: MTU: a", "1500", "1500"}, false, 0, 1},
		"our value changed":     {result{"start: MTU: a", "1500", "14500"}, false, 1, 1},
		"their value changed":   {result{"start: MTU: a", "9000", "1450"}, false, 1, 1},
		"another subject":       {result{"start: MTU: c", "1500", "1450"}, false, 1, 0},
		"fact no longer exists": {result{"start: user: a", "0", "0"}, true, 0, 1},
	} {
		results := []result{c.result}
		if got := len(known.unexplained(results)); got != c.unexplained {
			t.Errorf("%s: %d unexplained differences, want %d", name, got, c.unexplained)
		}
		if got := len(known.stale(results, c.complete)); got != c.stale {
			t.Errorf("%s: %d stale patterns, want %d", name, got, c.stale)
		}
	}
}

func TestManualListsTheKnownDifferences(t *testing.T) {
	page, err := os.ReadFile(manualPage)
	check(t, err)
	known := readKnown(t)
	rows := map[string]bool{}
	compared, _, _ := strings.Cut(string(page), "## Outside the comparison")
	for line := range strings.Lines(compared) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		row := cells[0]
		if line[0] != '|' || row == "Topic" || row == "---" {
			continue
		}
		rows[row] = true
		if len(cells) != 5 || slices.Contains(cells, "") {
			t.Errorf("the row %q needs both behaviors, a reason and a workaround", row)
		}
		if !slices.ContainsFunc(known, func(p pattern) bool { return p.row == row }) {
			t.Errorf("the row %q has no pattern in %s", row, knownFile)
		}
	}
	for _, p := range known {
		if !rows[p.row] {
			t.Errorf("%s has no row %q", manualPage, p.row)
		}
	}
}
