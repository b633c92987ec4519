package humanize

import (
	"fmt"
	"strings"
)

// Count returns a number with its noun: "1 node", "2 nodes". The noun's plural must end with a plain s.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FirstFew joins up to most items, and counts the others: "a, b and 3 more".
func FirstFew(items []string, most int) string {
	if len(items) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), len(items)-most)
	}
	return strings.Join(items, ", ")
}
