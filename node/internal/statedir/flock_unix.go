//go:build unix

package statedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Lock keeps a second daemon from running with the same state directory. The lock ends with the file or the process.
func Lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot lock the state directory: %w", err)
	}
	switch err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); {
	case errors.Is(err, syscall.EWOULDBLOCK):
		f.Close()
		return nil, fmt.Errorf("cannot lock the state directory: another daemon uses %s; "+
			"stop that daemon or choose another directory with --state-dir "+
			"(MINISWARM_STATE_DIR in /etc/default/miniswarm)", dir)
	case err != nil:
		f.Close()
		return nil, fmt.Errorf("cannot lock the state directory %s: %w; its file system must support file locks: "+
			"choose a directory on a local disk with --state-dir "+
			"(MINISWARM_STATE_DIR in /etc/default/miniswarm)", dir, err)
	}
	return f, nil
}
