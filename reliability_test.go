package miniswarm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestEveryFailureHasATest checks that docs/explanation/reliability.md names a test for each of its failures, and that
// every test that it names exists.
func TestEveryFailureHasATest(t *testing.T) {
	const failures = 59
	page := read(t, "docs/explanation/reliability.md")
	named := regexp.MustCompile("`([a-z0-9/]+)\\.((?:Test|Fuzz)\\w+)`")
	rows := map[string]string{}
	for line := range strings.Lines(page) {
		if cells := strings.Split(line, "|"); len(cells) > 4 {
			rows[strings.TrimSpace(cells[1])] = line
		}
	}
	for i := 1; i <= failures; i++ {
		if row := rows[fmt.Sprintf("F%d", i)]; !named.MatchString(row) {
			t.Errorf("docs/explanation/reliability.md has no test for F%d: %q", i, row)
		}
	}
	for _, m := range named.FindAllStringSubmatch(page, -1) {
		if pkg, test := m[1], m[2]; !hasFunction(t, pkg, test) {
			t.Errorf("docs/explanation/reliability.md names %s.%s, which does not exist", pkg, test)
		}
	}
}

// hasFunction reports whether a test file of the package declares the function.
func hasFunction(t *testing.T, pkg, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(filepath.FromSlash(pkg), "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(source), "func "+name+"(") {
			return true
		}
	}
	return false
}
