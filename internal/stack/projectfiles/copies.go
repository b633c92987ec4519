package projectfiles

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// This file compares the copies of a source on different machines.

// FileID tells a file or directory from its copies, also on other machines. It is "" except on Linux.
func FileID(source string) string {
	boot, bootErr := os.ReadFile("/proc/sys/kernel/random/boot_id")
	info, err := os.Stat(source)
	if bootErr != nil || err != nil {
		return ""
	}
	device, number := inode(info)
	return fmt.Sprintf("%s:%d:%d", strings.TrimSpace(string(boot)), device, number)
}

// TreeDigest returns a digest of the names, modes and contents in a source, "" if it could not be uploaded.
func TreeDigest(source string) string {
	listing, err := List(source)
	if err != nil {
		return ""
	}
	hash := digest.Canonical.Digester()
	for _, name := range slices.Sorted(maps.Keys(listing)) {
		fmt.Fprintf(hash.Hash(), "%q %o %q\n", name, listing[name].Mode, listing[name].Content)
	}
	return hash.Digest().String()
}

// modifiedSince returns the first paths in a source that were modified after a time. A directory is modified when
// files are added or deleted. It skips what it cannot read, and gives up on a huge source.
func modifiedSince(source string, since time.Time, withDirectories bool) (paths []string) {
	const maxPaths, maxVisits = 100, 5 * MaxEntries
	root, err := filepath.EvalSymlinks(pathname.Local(runtime.GOOS, source))
	if err != nil {
		return nil
	}
	visits := 0
	_ = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error { // it returns no error
		switch visits++; {
		case visits > maxVisits || len(paths) == maxPaths:
			return fs.SkipAll
		case err != nil, entry.IsDir() && entry.Name() == ".git":
			return fs.SkipDir
		case entry.IsDir() && !withDirectories:
			return nil
		}
		if info, err := entry.Info(); err == nil && info.ModTime().After(since) {
			paths = append(paths, source+filepath.ToSlash(name[len(root):]))
		}
		return nil
	})
	return paths
}
