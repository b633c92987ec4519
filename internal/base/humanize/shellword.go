package humanize

import (
	"regexp"
	"strings"
)

// plain matches a word that needs no quotes in a shell.
var plain = regexp.MustCompile(`^[\w./-]+$`)

// ShellWord returns s as one word for a shell, in quotes only if it needs them.
func ShellWord(s string) string {
	if plain.MatchString(s) {
		return s
	}
	return ShellQuote(s)
}

// ShellQuote returns s in a shell's single quotes.
func ShellQuote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
