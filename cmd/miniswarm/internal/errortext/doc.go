// Package errortext rewrites errors for the terminal: it replaces Docker's wording with miniswarm's, and adds the next
// step to take.
package errortext
