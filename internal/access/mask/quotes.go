package mask

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
)

// Errors of tasks can quote commands, environment variables and mount options, which may have credentials. This file
// redacts these quotations for callers that may not see the spec's values, such as read-only keys. Capture groups are
// the text that is kept.

// unquoted matches a value whose end nothing marks: all up to the last cause that the kernel gives, or else the rest.
const unquoted = `(?:.*(: (?:no such file or directory|permission denied|not a directory|invalid argument|` +
	`connection refused|connection timed out|no route to host|operation not permitted|no such device))|.*)`

// quotation matches what an error of a task quotes from its spec or its container. Its groups stay.
var quotation = regexp.MustCompile(`(?s)(its health check printed )"(?:[^"\\]|\\.)*"?` +
	`|(exec: )"(?:[^"\\]|\\.)*"?(?:: stat ` + unquoted + `)?` +
	`|(, data: )` + unquoted +
	`|(invalid environment variable:? |expanding env "[^"]*": |failed to initialize logging driver: ).*`)

// Quotes is [Error], and also hides the commands, variables, options and output of health checks that a text quotes.
func Quotes(text string) string { return Error(quotation.ReplaceAllString(text, "$1$2$4$6***$3$5")) }

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// Responses applies [Quotes] to the strings in the JSON lines that h writes. It is for text that the leader derives
// from the unfiltered state, such as the findings of doctor.
func Responses(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept-Encoding")
		lines := &lineWriter{ResponseWriter: w}
		h.ServeHTTP(lines, r)
		_ = lines.send(len(lines.rest)) // fails only if the client is gone
	})
}

type lineWriter struct {
	http.ResponseWriter
	rest []byte // the beginning of a line
}

func (w *lineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *lineWriter) WriteHeader(status int) {
	w.Header().Del("Content-Length")
	w.ResponseWriter.WriteHeader(status)
}

func (w *lineWriter) Write(p []byte) (int, error) {
	before := len(w.rest)
	w.rest = append(w.rest, p...)
	if end := bytes.LastIndexByte(p, '\n'); end >= 0 {
		return len(p), w.send(before + end + 1)
	}
	return len(p), nil
}

func (w *lineWriter) send(n int) error {
	_, err := w.ResponseWriter.Write(jsonString.ReplaceAllFunc(w.rest[:n], maskString))
	w.rest = w.rest[n:]
	return err
}

func maskString(literal []byte) []byte {
	var text string
	if !bytes.ContainsRune(literal, ' ') || json.Unmarshal(literal, &text) != nil { // only sentences quote
		return literal
	}
	if masked := Quotes(text); masked != text {
		literal, _ = json.Marshal(masked) // strings have no errors
	}
	return literal
}
