//go:build !linux

package taskdb

func mayLockMemory() bool { return false }
