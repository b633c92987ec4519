package main

import (
	"regexp"
	"strings"
)

// plainShellWord matches a word that needs no quotes in a shell.
var plainShellWord = regexp.MustCompile(`^[\w./-]+$`)

// shellWord returns s as one word for a shell, in quotes only if it needs them.
func shellWord(s string) string {
	if plainShellWord.MatchString(s) {
		return s
	}
	return shellQuote(s)
}

// shellQuote returns s in a shell's single quotes.
func shellQuote(s string) string {
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
