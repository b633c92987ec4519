package taskdb

import "golang.org/x/sys/unix"

// mayLockMemory reports whether this process may lock far more memory than the file ever needs. If it may not, bbolt
// would fail a write that grows the file.
func mayLockMemory() bool {
	const ample = 64 << 20
	probe, err := unix.Mmap(-1, 0, ample, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_LOCKED)
	return err == nil && unix.Munmap(probe) == nil
}
