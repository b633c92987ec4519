package implicitstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// flush syncs an anonymous volume or a mounted file to disk, before a replica's new task starts with it. Otherwise a
// power loss could truncate a file from the image or the project, which would then count as changed by a task.
func flush(source string) error {
	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Readdirnames(1); errors.Is(err, io.EOF) || errors.Is(err, unix.ENOTDIR) {
		return errors.Join(f.Sync(), safefile.SyncDir(filepath.Dir(source)))
	}
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd()))) // far faster than a call for each file
}
