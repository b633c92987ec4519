package screen

import (
	"strings"
	"testing"
)

// The result is the same wherever one write ends and the next begins.
func TestEscaping(t *testing.T) {
	for text, want := range map[string]string{
		"a\tb\n":               "a\tb\n",
		"ä € 🐳 \ufffd":         "ä € 🐳 \ufffd",
		"\x1b[2J\x1b]0;T\a":    `\u001b[2J\u001b]0;T\u0007`,
		"\u009b2J \x7f \u202e": `\u009b2J \u007f \u202e`,
		"good\rbad\b":          `good\u000dbad\u0008`,
		"\x9b2J \xe2\x82.":     `\x9b2J \xe2\x82.`,
	} {
		for cut := range len(text) {
			var got strings.Builder
			w := Escaping(&got)
			for _, part := range []string{text[:cut], text[cut:]} {
				if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
					t.Fatalf("wrote %d bytes of %q: %v", n, part, err)
				}
			}
			if got.String() != want {
				t.Errorf("%q, cut at %d: %q, want %q", text, cut, got.String(), want)
			}
		}
	}
	if got := Escape("a line of ssh\r\n"); got != "a line of ssh\r\n" {
		t.Errorf("the end of a line became %q", got)
	}
}

func TestOutputCannotControlTheTerminal(t *testing.T) {
	if got := WithoutControls("\x1b[31mred\x1b[0m\té\x1b]0;x\a\r\n"); got != "red\té]0;x" {
		t.Errorf("got %q", got)
	}
}
