package doctor

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// FreeSpaceAdvice says how to free space on the file system of a state directory. engineDir is where the engine keeps
// images and containers, "" if that is not known.
func FreeSpaceAdvice(stateDir, engineDir string) string {
	var ways []string
	// Package node keeps this log when it recovers a cluster.
	if former := filepath.Join(stateDir, "raft.former"); dirSize(former) > 0 {
		ways = append(ways, fmt.Sprintf("delete %s (%s), the cluster's data from before the latest recovery",
			former, formatBytes(dirSize(former))))
	}
	if engineDir != "" && device(engineDir) == device(stateDir) {
		ways = append(ways, "'docker system prune' removes unused images and containers")
	}
	if len(ways) == 0 {
		ways = append(ways, "delete unneeded files, or enlarge the file system")
	}
	return "Free space on the file system of " + stateDir + ": " + strings.Join(ways, "; ")
}

// dirSize returns the size of a directory's files, as far as they can be read.
func dirSize(dir string) (n uint64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if fi, err := d.Info(); err == nil {
				n += uint64(fi.Size())
			}
		}
		return nil
	})
	return n
}

// device returns the number of a path's file system, 0 if there is none.
func device(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return uint64(st.Dev)
}
