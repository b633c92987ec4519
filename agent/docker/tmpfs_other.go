//go:build !linux

package docker

import "errors"

// MountMemory returns an error: only on Linux can secrets be kept in memory.
func MountMemory(string) error {
	return errors.New("secrets and configs in containers need Linux, but this node's miniswarm daemon runs on " +
		"another system; run the service on Linux nodes")
}

func unmount(string) error { return nil }
