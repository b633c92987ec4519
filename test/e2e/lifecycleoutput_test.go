package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// updateVariable makes the lifecycle tests rewrite testdata/output, which has what the applications' deployments print.
const updateVariable = "MINISWARM_UPDATE_OUTPUT"

// variableOutput has the parts of the output that differ between runs, with their replacements.
var variableOutput = [][2]string{
	{`(?ms)^Building .*^(Pushed|The cluster already has) .*?$`, "[build]"},
	{`(?m)^(Waiting|  \| ).*\n`, ""},
	{`(?m)^(  start  \S+ on \w+).*`, "$1: [reason]"},
	{`for linux/\w+`, "for PLATFORM"},
	{`; last failure: .*`, ""},
	{`\bvm\d\b`, "vmN"},
	{`\(id: \w+\)`, "(id: ID)"},
	{`succeeded in [\d.]+s`, "succeeded in TIME"},
}

var (
	progressLines = regexp.MustCompile(`(?m)(^(Creat(ing|ed) s|Updat(ing|ed) s|S)ervice .*\n)+`)
	// A stateless replica may or may not get the same node again, and its row is printed only if it does not.
	statelessRows = regexp.MustCompile(`\nSERVICE .*\n(.*  -\n)+\n`)
)

func withoutVariation(out string) string {
	for _, v := range variableOutput {
		out = regexp.MustCompile(v[0]).ReplaceAllString(out, v[1])
	}
	return progressLines.ReplaceAllStringFunc(out, func(block string) string { // services get ready in any order
		lines := slices.Sorted(strings.Lines(block))
		verb := func(line string) string { return strings.Fields(line)[0] }
		slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(verb(b), verb(a)) })
		return strings.Join(lines, "")
	})
}

// expectOutput compares a deployment's output with a section of the application's golden file.
func (w *lifecycle) expectOutput(t *testing.T, section, out string) {
	t.Helper()
	if os.Getenv("PUBLIC_IMAGES") == "1" { // their volumes and health checks can change at any time
		return
	}
	path := filepath.Join("testdata", "output", w.name+w.variant+".txtar")
	text, _ := os.ReadFile(path) // without a file, every section differs
	golden, got := txtar.Parse(text), strings.ReplaceAll(withoutVariation(out), w.Registry()+"/", "")
	i := slices.IndexFunc(golden.Files, func(f txtar.File) bool { return f.Name == section })
	if i < 0 {
		i, golden.Files = len(golden.Files), append(golden.Files, txtar.File{Name: section})
	}
	if os.Getenv(updateVariable) != "" {
		golden.Files[i].Data = []byte(got)
		if err := os.WriteFile(path, txtar.Format(golden), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if want := string(golden.Files[i].Data); got != want {
		t.Errorf("%s, %s: got\n%s\nwant\n%s\nTo accept this, set %s=1.", path, section, got, want, updateVariable)
	}
}
