// Package diskspace reports the free disk space of a file system.
package diskspace

import "golang.org/x/sys/unix"

// Space has the bytes and inodes of a file system. The bytes that are reserved for root are neither Free nor Used.
type Space struct {
	Free, Used, Total  uint64
	FreeInodes, Inodes uint64
}

// Of returns the space of a directory's file system.
func Of(dir string) (Space, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	block := uint64(st.Bsize)
	return Space{st.Bavail * block, (st.Blocks - st.Bfree) * block, st.Blocks * block, st.Ffree, st.Files}, err
}
