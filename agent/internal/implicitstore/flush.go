package implicitstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// flush makes a mount's content survive a power loss. A shipped file that was cut short would count as a task's change.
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
