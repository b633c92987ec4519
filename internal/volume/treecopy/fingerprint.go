package treecopy

import (
	"context"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"
)

// Fingerprint sums up the files of a tree, to tell later whether it has changed. It is empty if the tree could not be
// read completely. Directories, sockets and devices hold no data, and do not count.
type Fingerprint = string

// Changed reports whether a tree may have changed between two fingerprints. Without one of them, it may have.
func Changed(then, now Fingerprint) bool { return then == "" || then != now }

// FingerprintOf is for a tree that no container uses. It reads no file, because a new writer changes the inode's time.
func FingerprintOf(ctx context.Context, dir string) Fingerprint {
	return fingerprint(ctx, dir, func(_ *walker, n *node, sum io.Writer) error {
		_, err := fmt.Fprintf(sum, "%q %d %d %d\n", n.path, n.stat.Ino, n.stat.Size, n.stat.Ctim.Nano())
		return err
	})
}

// ContentFingerprintOf is for a tree in use, where a write through mmap can leave all times as they are. It reads the
// files that count, so a copy has the same fingerprint.
func ContentFingerprintOf(ctx context.Context, dir string, counts func(path string) bool) Fingerprint {
	return fingerprint(ctx, dir, func(w *walker, n *node, sum io.Writer) error {
		if !counts(n.path) {
			return nil
		}
		e, err := w.entry(n, "")
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, "%q %q %d\n", e.path, e.link, e.size)
		for offset := int64(0); offset < e.size; offset += blockSize {
			offset = n.nextData(offset) / blockSize * blockSize
			block, err := w.readChunk(n, offset, min(offset+blockSize, e.size))
			if err != nil {
				return err
			}
			if !isZero(block) { // a copy has a hole there
				fmt.Fprintln(sum, offset, xxh3.Hash128(block))
			}
		}
		return nil
	})
}

func fingerprint(ctx context.Context, dir string, add func(*walker, *node, io.Writer) error) Fingerprint {
	w, sum := &walker{meter: &meter{ctx: ctx}}, xxh3.New()
	w.visit = func(n *node, _ string) error {
		if n.kind() != unix.S_IFREG && n.kind() != unix.S_IFLNK {
			return nil
		}
		return add(w, n, sum)
	}
	if w.walk(dir) != nil || w.Unsteady > 0 {
		return ""
	}
	return fmt.Sprintf("%x", sum.Sum128().Bytes())
}
