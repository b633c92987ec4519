// Package statuscode defines and recognizes status messages: the errors and messages of tasks, the messages of updates,
// and the reasons of decisions. Writers make such a text with its [Code].
//
// No new decision reads a text. It gets a field in [cluster.StatusDetails] or [cluster.UpdateDetails], and asks
// [CauseOf] or [UpdateOf]. These fall back to the patterns in table.go where the field is missing.
//
// The texts that package cluster and its protocol export as constants stay there, and are never reworded.
package statuscode

import (
	"fmt"
	"regexp"
)

// Code is the meaning of a text, or of a part of it. One text may have several codes.
type Code struct {
	format  string
	pattern *regexp.Regexp
}

func code(format, pattern string) *Code { return &Code{format, regexp.MustCompile(pattern)} }

// Text returns today's wording.
func (c *Code) Text(args ...any) string { return fmt.Sprintf(c.format, args...) }

// In reports whether text has the code.
func (c *Code) In(text string) bool { return text != "" && c.pattern.MatchString(text) }

// Object returns the name or id that the code's part of text is about, "" if there is none.
func (c *Code) Object(text string) string {
	if m := c.pattern.FindStringSubmatch(text); len(m) > 1 {
		return m[1]
	}
	return ""
}

// Cut slices text around the code's part, as strings.Cut does.
func (c *Code) Cut(text string) (before, after string, found bool) {
	if at := c.pattern.FindStringIndex(text); at != nil {
		return text[:at[0]], text[at[1]:], true
	}
	return text, "", false
}

// First returns the first of the codes that text has, nil if it has none.
func First(text string, codes ...*Code) *Code {
	for _, c := range codes {
		if c.In(text) {
			return c
		}
	}
	return nil
}
