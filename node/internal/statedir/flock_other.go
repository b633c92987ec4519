//go:build !unix

package statedir

import (
	"fmt"
	"os"
	"path/filepath"
)

// Lock only creates the file where there is no flock. Containers run on unix only.
func Lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot open the lock of the state directory: %w; "+
			"choose a directory that you may write to with --state-dir", err)
	}
	return f, nil
}
