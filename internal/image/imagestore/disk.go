package imagestore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

const (
	// reserve is the free space that blobs never take: a manager stops when its log cannot grow.
	reserve = 512 << 20
	// syncEvery bounds the bytes that wait to be written. The log's fsync may have to wait for all of them, and a
	// manager that waits too long causes an election.
	syncEvery = 8 << 20
	// bufferSize is the memory of one transfer.
	bufferSize = 256 << 10

	algorithm     = "sha256:"
	partialPrefix = "partial-"
)

var digestPattern = regexp.MustCompile(`^sha256:[0-9a-f]{64}$`)

// errWrongBytes says that content does not have the size or digest of its blob.
var errWrongBytes = apierror.BadRequest("the content does not match its digest and size")

// checkBlobs refuses what is not a blob. A digest becomes a file's name, so every digest from outside passes here.
func checkBlobs(blobs ...cluster.Blob) error {
	for _, b := range blobs {
		if !digestPattern.MatchString(b.Digest) {
			return apierror.BadRequest("invalid digest %q: it must be sha256: and 64 hexadecimal digits", b.Digest)
		}
		if b.Size < 0 || b.Size > 1<<40 {
			return apierror.BadRequest("invalid size %d of blob %s: the limit is 1 TiB", b.Size, b.Digest)
		}
	}
	return nil
}

func digestOf(sum []byte) string { return algorithm + hex.EncodeToString(sum) }

// disk is the directory of blobs. A file gets its name when it is complete, checked and durable. Its time of
// modification is when it was checked last.
type disk struct {
	dir  string
	free func(dir string) (int64, error)
}

func freeSpace(dir string) (int64, error) {
	space, err := diskspace.Of(dir)
	if errors.Is(err, fs.ErrNotExist) {
		space, err = diskspace.Of(filepath.Dir(dir))
	}
	return int64(space.Free), err
}

func (d *disk) path(digest string) string {
	return filepath.Join(d.dir, strings.TrimPrefix(digest, algorithm))
}

func (d *disk) has(b cluster.Blob) bool {
	info, err := os.Stat(d.path(b.Digest))
	return err == nil && info.Size() == b.Size
}

// list returns the blobs by their digests.
func (d *disk) list() (map[string]fs.FileInfo, error) {
	entries, err := os.ReadDir(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list the images' files: %w", err)
	}
	found := map[string]fs.FileInfo{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && digestPattern.MatchString(algorithm+e.Name()) {
			found[algorithm+e.Name()] = info
		}
	}
	return found, nil
}

func (d *disk) removePartial() {
	entries, _ := os.ReadDir(d.dir) // list reports the error
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), partialPrefix) {
			_ = os.RemoveAll(filepath.Join(d.dir, e.Name())) // it costs only space, and the next start tries again
		}
	}
}

// checkFreeSpace refuses bytes that would cut into the reserve.
func (d *disk) checkFreeSpace(bytes int64) error {
	free, err := d.free(d.dir)
	if err != nil {
		return fmt.Errorf("cannot measure the free space at %s: %w", d.dir, err)
	}
	if free-bytes >= reserve {
		return nil
	}
	return apierror.NoRoomForImage.Mark(apierror.New(http.StatusInsufficientStorage,
		"not enough space for %s of images at %s: %s are free, and %s stay free for the cluster's own data",
		units.BytesSize(float64(bytes)), d.dir, units.BytesSize(float64(free)), units.BytesSize(reserve)))
}

// store writes a blob, and leaves nothing behind if that fails.
func (d *disk) store(b cluster.Blob, content io.Reader) error {
	if err := d.checkFreeSpace(b.Size); err != nil {
		return err
	}
	err := os.Mkdir(d.dir, 0o700)
	if err == nil {
		err = safefile.SyncDir(filepath.Dir(d.dir))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.CreateTemp(d.dir, partialPrefix)
	if err != nil {
		return err
	}
	if err = errors.Join(d.write(f, b, io.LimitReader(content, b.Size+1)), f.Close()); err == nil {
		err = os.Rename(f.Name(), d.path(b.Digest))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return safefile.SyncDir(d.dir)
}

// write lets one fsync run while it writes on, so that neither the disk nor the network is idle.
func (d *disk) write(f *os.File, b cluster.Blob, content io.Reader) (err error) {
	synced := make(chan error, 1)
	synced <- nil
	defer func() { err = errors.Join(err, <-synced) }()
	hash, buf := sha256.New(), make([]byte, min(bufferSize, b.Size+1))
	var size, unsynced int64
	for ended := false; !ended; {
		n, err := content.Read(buf)
		if ended = errors.Is(err, io.EOF); err != nil && !ended {
			return err
		}
		if _, err := f.Write(buf[:n]); err != nil {
			return err
		}
		size, unsynced = size+int64(n), unsynced+int64(n)
		hash.Write(buf[:n])
		if unsynced < syncEvery {
			continue
		}
		if err := d.checkFreeSpace(b.Size - size); err != nil { // others write to this disk, too
			return err
		}
		before := <-synced
		unsynced = 0
		go func() { synced <- f.Sync() }()
		if before != nil {
			return before
		}
	}
	if size != b.Size || digestOf(hash.Sum(nil)) != b.Digest {
		return errWrongBytes
	}
	return f.Sync()
}

// verify reads a blob, and removes it if it is damaged or cannot be read.
func (d *disk) verify(ctx context.Context, digest string) (damaged bool, err error) {
	path := d.path(digest)
	f, err := os.Open(path)
	if err != nil {
		return false, ignoreMissing(err)
	}
	defer f.Close()
	hash := sha256.New()
	for err == nil && ctx.Err() == nil {
		_, err = io.CopyN(hash, f, syncEvery)
	}
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case errors.Is(err, io.EOF) && digestOf(hash.Sum(nil)) == digest:
		return false, os.Chtimes(path, time.Time{}, time.Now())
	}
	read, err := f.Stat()
	if now, _ := os.Stat(path); err != nil || !os.SameFile(read, now) { // an upload has replaced it
		return true, err
	}
	return true, ignoreMissing(os.Remove(path))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
