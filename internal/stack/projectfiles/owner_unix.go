//go:build unix

package projectfiles

import (
	"io/fs"
	"syscall"
)

func owner(info fs.FileInfo) (uid, gid int) {
	st := info.Sys().(*syscall.Stat_t)
	return int(st.Uid), int(st.Gid)
}

// inode returns two integers, whose types depend on the system.
func inode(info fs.FileInfo) (device, number any) {
	st := info.Sys().(*syscall.Stat_t)
	return st.Dev, st.Ino
}
