// Package hiddenfiles finds the files that a new image has changed, but that a named volume hides. The engine copies an
// image's files only into an empty volume, so a new image never updates the static files in a volume.
//
// The leader compares the layers of two stored images, with [Changed]. Nodes compare the result with their volumes, in
// [Handler], because a volume may be new, or the program may have refreshed it.
package hiddenfiles

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/klauspost/compress/gzip"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

const (
	// maxFiles and maxPath bound the memory for one image's files.
	maxFiles = 50_000
	maxPath  = 512
	// maxSample is how many changed files of a volume the nodes check.
	maxSample = 100
)

// File is a regular file of an image, below the target of a named volume.
type File struct {
	// Path is its path in the container, and InVolume the one relative to the root of Volume.
	Path, Volume, InVolume string
	Size                   int64
	SHA256                 string
}

// Open opens a layer.
type Open func(cluster.Blob) (io.ReadCloser, error)

// FilledFromImage reports whether a mount is a named volume that gets its first files from the image.
func FilledFromImage(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && m.Source != "" && !cluster.IsProjectMount(m) &&
		(m.VolumeOptions == nil || !m.VolumeOptions.NoCopy)
}

// Changed returns a sample of the files below named volumes that the layers after have added or changed, sorted by
// path. It does not read the layers that both images begin with.
func Changed(ctx context.Context, open Open, before, after []cluster.Blob, mounts []mount.Mount) ([]File, error) {
	for len(before) > 0 && len(after) > 0 && before[0].Digest == after[0].Digest {
		before, after = before[1:], after[1:]
	}
	files, err := readLayers(ctx, open, after, mounts)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	old, err := readLayers(ctx, open, before, mounts)
	if err != nil {
		return nil, err
	}
	var changed []File
	count := make(map[string]int) // by volume
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if f := files[name]; f != old[name] && count[f.Volume] < maxSample {
			changed = append(changed, f)
			count[f.Volume]++
		}
	}
	return changed, nil
}

// readLayers returns the files below named volumes, by path.
func readLayers(ctx context.Context, open Open, layers []cluster.Blob, mounts []mount.Mount) (map[string]File, error) {
	files := make(map[string]File)
	for _, layer := range layers {
		content, err := open(layer)
		if err != nil {
			return nil, fmt.Errorf("open layer %s: %w", layer.Digest, err)
		}
		err = applyLayer(ctx, files, content, mounts)
		_ = content.Close() // it was only read
		if err != nil {
			return nil, fmt.Errorf("read layer %s: %w", layer.Digest, err)
		}
	}
	return files, nil
}

// applyLayer applies a tar archive, which may be compressed with gzip, to the files of the layers below it.
func applyLayer(ctx context.Context, files map[string]File, layer io.Reader, mounts []mount.Mount) error {
	content, err := decompress(layer)
	if err != nil {
		return err
	}
	archive := tar.NewReader(contextReader{ctx, content})
	added := make(map[string]File) // whiteouts apply only to the layers below
	for len(files)+len(added) < maxFiles {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			maps.Copy(files, added)
			return nil
		} else if err != nil {
			return err
		}
		name := path.Join("/", header.Name)
		if removed, ok := whiteout(name); ok {
			maps.DeleteFunc(files, func(p string, _ File) bool { return pathname.Within(p, removed) })
			continue
		}
		delete(files, name)
		f, ok := locate(name, mounts)
		if !ok || header.Typeflag != tar.TypeReg || len(name) > maxPath {
			continue
		}
		f.Size = header.Size
		if f.SHA256, err = checksum(ctx, archive); err != nil {
			return err
		}
		added[name] = f
	}
	return errors.New("too many files below the volumes")
}

func decompress(r io.Reader) (io.Reader, error) {
	buffered := bufio.NewReaderSize(r, 64<<10)
	magic, _ := buffered.Peek(2) // the next read reports an error
	if bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		return gzip.NewReader(buffered)
	}
	return buffered, nil
}

// whiteout returns the path that an entry of a layer removes or empties, as the OCI image format defines it.
func whiteout(name string) (removed string, ok bool) {
	dir, base := path.Split(name)
	if base == ".wh..wh..opq" {
		return path.Clean(dir), true
	}
	base, ok = strings.CutPrefix(base, ".wh.")
	return dir + base, ok
}

// locate returns the location of a file in its volume, if its innermost mount is filled from the image.
func locate(name string, mounts []mount.Mount) (File, bool) {
	var inner mount.Mount
	for _, m := range mounts {
		m.Target = path.Clean(m.Target)
		if pathname.Within(name, m.Target) && len(m.Target) > len(inner.Target) {
			inner = m
		}
	}
	if !FilledFromImage(inner) {
		return File{}, false
	}
	var subpath string
	if inner.VolumeOptions != nil {
		subpath = inner.VolumeOptions.Subpath
	}
	return File{Path: name, Volume: inner.Source, InVolume: path.Join(".", subpath, name[len(inner.Target):])}, true
}

func checksum(ctx context.Context, r io.Reader) (string, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, contextReader{ctx, r})
	return fmt.Sprintf("%x", hash.Sum(nil)), err
}

// contextReader fails once its context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
