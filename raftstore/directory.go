package raftstore

import "github.com/miniswarm/miniswarm/raftstore/internal/disk"

// Exists reports whether dir has a store.
func Exists(dir string) bool { return disk.Exists(dir) }

// CheckDiskSpace returns an error if the file system of dir has no space for the log of a store to grow. To find out,
// it creates and removes an empty segment of the log.
func CheckDiskSpace(dir string) error { return disk.CheckSpace(dir) }

// PreallocatedBytes returns how many bytes the running store in dir frees when it ends: it has prepared a segment of
// the log for later.
func PreallocatedBytes(dir string) uint64 { return disk.PreallocatedBytes(dir) }
