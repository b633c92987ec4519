package namespaces

import (
	"io/fs"
	"syscall"
)

// IsDeleted reports whether a file has no name any more. A bind mount can still hold it.
func IsDeleted(file fs.FileInfo) bool {
	st, ok := file.Sys().(*syscall.Stat_t)
	return ok && st.Nlink == 0
}
