package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The module has a package that passes, one with failures of every kind, and one that does not build.
func TestSummary(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example.com/m\n\ngo 1.26\n",
		"good/a_test.go": "package good\n\nimport \"testing\"\n\nfunc TestGood(t *testing.T) {}\nfunc " +
			"TestSkipped(t *testing.T) { t.Skip() }\n",
		"bad/a_test.go": "package bad\n\nimport \"testing\"\n\nfunc TestBad(t *testing.T) {\n\tt.Run(\"two " +
			"words\", func(t *testing.T) {\n\t\tt.Errorf(\"got %d,\\nwant %d\", 1, 2)\n\t\tt.Log(\"==> daemon of " +
			"vm1\\nendless\")\n\t})\n}\n",
		"ends/a_test.go": "package ends\n\nimport (\n\t\"fmt\"\n\t\"os\"\n\t\"testing\"\n)\n\nfunc TestEnds(t " +
			"*testing.T) {\n\tfmt.Println(\"last words\")\n\tos.Exit(3)\n}\n",
		"wrong/a_test.go": "package wrong\n\nfunc f() { return 1 }\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var b strings.Builder
	ok, err := run(t.Context(), &b, 1, []string{"COLOUR=red go -C " + dir + " test ./..."})
	if ok || err != nil {
		t.Errorf("ok %v, error %v", ok, err)
	}
	_, summary, _ := strings.Cut(b.String(), "\n\nFAIL ")
	for _, want := range []string{
		"example.com/m/bad TestBad/two_words\n    a_test.go:7: got 1,\n        want 2\n" +
			"  run it again: COLOUR=red go -C " + dir + " test -count=1 -v example.com/m/bad -run '^TestBad$/^two_words$'\n",
		"did not end: TestEnds\nlast words",
		fmt.Sprintf("run it again: COLOUR=red go -C %s test -count=1 -v example.com/m/ends", dir),
		"too many return values",
		fmt.Sprintf("run it again: COLOUR=red go -C %s test -count=1 -v example.com/m/wrong\n", dir),
	} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary lacks %q", want)
		}
	}
	if strings.Contains(summary, "endless") {
		t.Error("the summary repeats the log of a host")
	}
	if !strings.HasSuffix(summary, "\n1 passed, 3 failed, 1 skipped\n") {
		t.Errorf("the last line does not count the tests")
	}
	if t.Failed() {
		t.Log(b.String())
	}
}

// The first test fails, and the second one does not end within the time limit.
func TestSummaryNamesATimeoutAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example.com/m\n\ngo 1.26\n",
		"a_test.go": "package m\n\nimport \"testing\"\n\nfunc TestFails(t *testing.T) { t.Error(\"wrong\") }\n" +
			"func TestHangs(t *testing.T) { <-t.Context().Done() }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var b strings.Builder
	if ok, err := run(t.Context(), &b, 1, []string{"go -C " + dir + " test -timeout 100ms ./..."}); ok || err != nil {
		t.Errorf("ok %v, error %v", ok, err)
	}
	_, summary, _ := strings.Cut(b.String(), "\n\nFAIL ")
	for _, want := range []string{
		"example.com/m TestFails\n",
		"FAIL example.com/m\n--- did not end: TestHangs\npanic: test timed out after 100ms\n",
		"\n0 passed, 2 failed, 0 skipped\n",
	} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary lacks %q:\n%s", want, b.String())
		}
	}
}

func TestStepsThatCannotRun(t *testing.T) {
	for _, args := range [][]string{nil, {"true"}, {"no-such-program test"}} {
		var b strings.Builder
		if ok, err := run(t.Context(), &b, 1, args); ok || err == nil {
			t.Errorf("%q: ok %v, error %v\n%s", args, ok, err, b.String())
		}
	}
}
