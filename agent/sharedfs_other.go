//go:build !linux

package agent

// isOnSharedFileSystem only lets the package compile: nodes run Linux.
func isOnSharedFileSystem(string) bool { return false }
