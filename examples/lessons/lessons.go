// Package lessons has the lessons of "miniswarm ui". Each is a scenario file, which "miniswarm simulate" runs as well.
package lessons

import "embed"

// Files has the lessons. Their names begin with the number of their place in the order.
//
//go:embed *.yml
var Files embed.FS
