package pathname

import "strings"

// Within reports whether a path is dir, or is below it. Every absolute path is within "/".
func Within(path, dir string) bool { return HasPrefix(path, strings.TrimSuffix(dir, "/")) }

// HasPrefix reports whether a path begins with the whole segments of prefix. The prefix "/" matches only itself.
func HasPrefix(path, prefix string) bool {
	rest, has := strings.CutPrefix(path, prefix)
	return has && (rest == "" || rest[0] == '/')
}
