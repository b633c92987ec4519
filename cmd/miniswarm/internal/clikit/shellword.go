package clikit

import (
	"regexp"
	"strings"
)

// plainShellWord matches a word that needs no quotes in a shell.
var plainShellWord = regexp.MustCompile(`^[\w./-]+$`)

// ShellWord returns s as one word for a shell, in quotes only if it needs them.
func ShellWord(s string) string {
	if plainShellWord.MatchString(s) {
		return s
	}
	return ShellQuote(s)
}

// ShellQuote returns s in a shell's single quotes.
func ShellQuote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
