//go:build !unix

package projectfiles

import "io/fs"

func owner(fs.FileInfo) (uid, gid int) { return 0, 0 }

func inode(fs.FileInfo) (device, number any) { return 0, 0 }
