// Package plural puts a noun into the form that fits a number.
package plural

import "fmt"

// Count returns a number with its noun: "1 node", "2 nodes". The noun's plural must end with a plain s.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
