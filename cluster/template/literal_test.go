package template

import (
	"cmp"
	"strings"
	"testing"
)

// expansions has what a container gets for a value in a Compose file, "" for the value itself.
var expansions = map[string]string{
	"{{ created_year }}/{{ title }}": "", "{{range .}}{{.Message}}{{end}}": "", "pa{{ss": "", "}}{{{{{": "",
	"{{ .Alert.Node }} {{.ServiceName}} .Task": "", "a {{- x -}} b": "", `{{"a"}}{{b}}`: "",
	"{{.Task.Slot}}": "7", `{{"{{"}} a }}`: "{{ a }}", "{{.Task.Slot}}/{{ title }}": "7/{{ title }}",
	"{{.Task.Slott}}": "error", "{{a}}{{$.Task.Slott}}": "error", "{{.Task.Slot": "error",
	"{{with .Task}}{{.Slott}}{{end}}": "error", "{{ lower .Node.ID }}": "error",
}

func TestForeignTemplatesAreText(t *testing.T) {
	var c Context
	c.Task.Slot = "7"
	for in, want := range expansions {
		got, err := c.plain(new(Context).escape(in))
		if err != nil {
			got = "error"
		}
		if got != cmp.Or(want, in) {
			t.Errorf("%s becomes %q (%v)", in, got, err)
		}
	}
	if text, ok := Literal("{{.Task.Slot}}"); ok {
		t.Errorf("the slot is the literal %q", text)
	}
}

func FuzzEscape(f *testing.F) {
	for in := range expansions {
		f.Add(in)
	}
	f.Fuzz(func(t *testing.T, in string) {
		var c Context
		escaped := c.escape(in)
		_, err := c.plain(in)
		if err == nil && escaped != in || c.escape(escaped) != escaped {
			t.Fatalf("a valid value has changed: %q, %q", in, escaped)
		}
		mayBeSwarms := strings.Contains(in, ".Task") || strings.Contains(in, ".Node") || strings.Contains(in, ".Service")
		if text, _ := Literal(escaped); err != nil && !mayBeSwarms && len(in) <= maxText && text != in {
			t.Fatalf("%q becomes %q", in, text)
		}
	})
}
