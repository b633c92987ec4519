package replicastore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file reads the files of a volume, always through an os.Root, so that no link leads to the host's files.

type file struct {
	fs.FileInfo
	root *os.Root
	path string
}

// walk visits the files below a directory, level by level, until visit returns an error or fs.SkipAll.
func walk(ctx context.Context, dir string, visit func(file) error) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for queue := []string{"."}; len(queue) > 0 && err == nil; queue = queue[1:] {
		err = readDirectory(root, queue[0], func(f file) error {
			if f.IsDir() {
				queue = append(queue, f.path)
			}
			return cmp.Or(visit(f), ctx.Err())
		})
		if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) { // it may be deleted meanwhile
			err = nil
		}
	}
	if errors.Is(err, fs.SkipAll) {
		return nil
	}
	return err
}

// readDirectory returns io.EOF after the last entry.
func readDirectory(root *os.Root, path string, visit func(file) error) error {
	dir, err := root.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	for err == nil {
		var batch []fs.FileInfo
		batch, err = dir.Readdir(256)
		for _, info := range batch {
			if err := visit(file{info, root, filepath.Join(path, info.Name())}); err != nil {
				return err
			}
		}
	}
	return err
}

// topFiles visits the files nearest to the root. Their number is limited, because the service may be down meanwhile.
func topFiles(ctx context.Context, dir string, visit func(file)) {
	left := 2000
	_ = walk(ctx, dir, func(f file) error { // the search is incomplete in any case
		visit(f)
		if left--; left == 0 {
			return fs.SkipAll
		}
		return nil
	})
}

// isData reports whether creating the file counts as a write.
func (f file) isData() bool {
	isMountPoint := f.Size() == 0 && f.Mode() == 0o755 // as the engine creates it
	isFileOrLink := f.Mode().IsRegular() || f.Mode().Type() == fs.ModeSymlink
	return isFileOrLink && !isMountPoint && !f.isLeftover()
}

var pidLine = regexp.MustCompile(`^\s*\d{1,7}(\n|$)`)

// isLeftover reports whether the file is a socket or a PID file. A stale one keeps many servers from starting.
func (f file) isLeftover() bool {
	return f.Mode().Type() == fs.ModeSocket || filepath.Ext(f.path) == ".pid" && pidLine.Match(f.head())
}

// head returns the start of a regular file, and nothing for other files.
func (f file) head() []byte {
	if !f.Mode().IsRegular() {
		return nil
	}
	r, err := f.root.OpenFile(f.path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a task may have put a fifo there since
	if err != nil {
		return nil
	}
	defer r.Close()
	if info, err := r.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	start, _ := io.ReadAll(io.LimitReader(r, 8<<10)) // use what can be read
	return start
}

// stamp usually changes with a file's content. That saves reading, but never decides a deletion.
type stamp struct {
	inode      uint64
	size, time int64
}

func (f file) stamp() stamp {
	st := f.Sys().(*syscall.Stat_t)
	return stamp{st.Ino, st.Size, st.Ctim.Nano()}
}

// fingerprint sums up the data in one of the volume's directories. A scratch volume needs none.
func (r record) fingerprint(ctx context.Context, dir string) treecopy.Fingerprint {
	if r.Scratch {
		return ""
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return ""
	}
	defer root.Close()
	return treecopy.ContentFingerprintOf(ctx, dir, func(path string) bool {
		info, err := root.Lstat(path)
		return err != nil || file{info, root, path}.isData()
	})
}
