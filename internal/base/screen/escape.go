package screen

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// isControl reports whether a terminal may act on a character instead of showing it.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// Escape spells out control characters, except tabs and line ends, so that a label or an error cannot inject terminal
// escape codes. The spelling, \u001b, is that of JSON: a JSON text stays valid and keeps its values.
func Escape(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1: // to some terminals, such a byte is a control character
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case isControl(r) && r != '\t' && r != '\n' && !strings.HasPrefix(text, "\r\n"):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// Escaping returns a writer that applies Escape to all that it passes on to out.
func Escaping(out io.Writer) io.Writer { return &escapingWriter{out: Raw(out)} }

// Raw undoes Escaping, for data that must stay as it is and for a command's own escape codes. It returns any other
// writer as it is.
func Raw(out io.Writer) io.Writer {
	if w, ok := out.(*escapingWriter); ok {
		return w.out
	}
	return out
}

type escapingWriter struct {
	out io.Writer

	mu    sync.Mutex
	begun string // the first bytes of a character that the next write completes
}

func (w *escapingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := w.begun + string(p)
	whole := max(0, len(text)-utf8.UTFMax+1)
	for whole < len(text) && utf8.FullRuneInString(text[whole:]) {
		whole++
	}
	w.begun = text[whole:]
	if _, err := io.WriteString(w.out, Escape(text[:whole])); err != nil {
		return 0, err
	}
	return len(p), nil
}

// terminalCodes matches the escape sequences for colours and cursor movements.
var terminalCodes = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

// WithoutControls removes what a terminal would execute instead of showing it.
func WithoutControls(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\t' {
			return -1
		}
		return r
	}, terminalCodes.ReplaceAllString(text, ""))
}
