// Package shellword quotes the arguments of commands that messages suggest.
package shellword

import (
	"regexp"
	"strings"
)

// plain matches a word that needs no quotes in a shell.
var plain = regexp.MustCompile(`^[\w./-]+$`)

// Of returns s as one word for a shell, in quotes only if it needs them.
func Of(s string) string {
	if plain.MatchString(s) {
		return s
	}
	return Quote(s)
}

// Quote returns s in a shell's single quotes.
func Quote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
