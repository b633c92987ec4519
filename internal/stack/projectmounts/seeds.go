package projectmounts

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/docker/docker/api/types/volume"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// A seed is the uploaded archive of a project directory, which fills a volume. This file records which seeds a volume
// has received, and a listing of each seed's files. Comparing the volume with the listings shows what tasks have
// written.

// seedAttribute is an extended attribute of a volume's directory, so it travels with moves, copies and archives. It has
// the id of the seed, or several ids while each file may be from any of them. Without it, the volume's label counts.
const seedAttribute = "user.miniswarm.seed"

// writtenMark follows the ids in seedAttribute after a merge. The volume then stays protected even if it equals its
// seed, as when production's files were copied into the project. Nodes of 0.6 take the mark for an unknown seed, and
// leave the volume alone.
const writtenMark = "written"

// seedsOf returns the ids of the seeds that a volume has got. The id "" stands for no files.
func seedsOf(v volume.Volume) []string {
	return strings.Split(strings.TrimSuffix(seedValue(v), ","+writtenMark), ",")
}

func hasSeed(v volume.Volume, id string) bool { return slices.Equal(seedsOf(v), []string{id}) }

func seedValue(v volume.Volume) string {
	value := make([]byte, 4096)
	if n, err := unix.Getxattr(v.Mountpoint, seedAttribute, value); err == nil {
		return string(value[:n])
	}
	return v.Labels[cluster.LabelSeed]
}

func setSeeds(data string, ids ...string) error {
	if err := unix.Setxattr(data, seedAttribute, []byte(strings.Join(ids, ",")), 0); err != nil {
		return &os.PathError{Op: "setxattr", Path: data, Err: err}
	}
	return safefile.SyncDir(data)
}

type (
	listing = api.Listing
	entry   = api.ListedFile
)

const isDirectory = api.ListedDirectory

// entryAt describes a path, which may not exist. isData is false for what the engine creates as a mount point: a
// directory, or an empty file with its mode.
func entryAt(root *os.Root, path string) (e entry, isData bool, err error) {
	info, err := root.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return e, false, nil
	} else if err != nil {
		return e, true, err
	}
	st := info.Sys().(*syscall.Stat_t)
	e = entry{Mode: info.Mode(), UID: st.Uid, GID: st.Gid}
	switch info.Mode().Type() {
	case fs.ModeDir:
		e.Content = isDirectory
	case fs.ModeSymlink:
		target, err := root.Readlink(path)
		e.Content = api.ListedLink + target
		return e, true, err
	case 0:
		f, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a task may have put a fifo there since
		if err != nil {
			return e, true, err
		}
		defer f.Close()
		e.Content, e.Text, err = projectfiles.Digest(io.LimitReader(f, projectfiles.MaxBytes+1))
		if info.Size() > projectfiles.MaxBytes { // an image may ship such a file, and a task may change its end
			e.Content += fmt.Sprint(" ", info.Size(), info.ModTime().UnixNano())
		}
		return e, info.Size() > 0 || info.Mode() != 0o755, err
	}
	return e, false, nil
}

// listingPrefix begins the names of listings beside a volume's data. They outlast the seeds stored on the managers.
const listingPrefix = "miniswarm-listing-"

func listingFile(data, id string) string {
	return filepath.Join(filepath.Dir(data), listingPrefix+digest.FromString(id).Encoded())
}

// saveListing lists the unpacked content of a seed, before its owners are remapped.
func saveListing(data, id, content string) (listing, error) {
	root, err := os.OpenRoot(content)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	l, text := listing{}, new(bytes.Buffer)
	err = filepath.WalkDir(content, func(path string, _ fs.DirEntry, err error) error { // an fs.FS needs UTF-8 names
		if err == nil {
			path, _ = filepath.Rel(content, path)
			l[path], _, err = entryAt(root, path)
		}
		return err
	})
	if err := errors.Join(err, gob.NewEncoder(text).Encode(l)); err != nil {
		return nil, err
	}
	return l, safefile.Write(listingFile(data, id), text.Bytes(), 0o600)
}

// StoredListing returns the listing of a seed that was unpacked beside a volume's data.
func StoredListing(data, id string) (l api.Listing, ok bool) {
	text, _ := os.ReadFile(listingFile(data, id)) // without the file, nothing is decoded
	err := gob.NewDecoder(bytes.NewReader(text)).Decode(&l)
	return l, err == nil
}

// listingOf fetches the seed for a volume that was moved here, or that an earlier release has filled.
func (s *Store) listingOf(ctx context.Context, data, id string) (l listing, err error) {
	if l, ok := StoredListing(data, id); ok || id == "" {
		return l, nil
	}
	if _, err := digest.Parse(id); err != nil { // a task can write the attribute
		return nil, fmt.Errorf("the files %q: %w", id, err)
	}
	err = s.unpack(ctx, id, data, func(content string) (err error) {
		l, err = saveListing(data, id, content)
		return err
	})
	return l, err
}

// sent has the listings of the seeds that a volume has got.
type sent []listing

// has reports whether any seed has that content at a path.
func (all sent) has(path, content string) bool {
	return slices.ContainsFunc(all, func(l listing) bool { return l[path].Content == content })
}

// check returns an error unless a file has what was sent for a path. Owners and modes do not count, because many images
// set them at each start.
func (all sent) check(root *os.Root, file, path string) error {
	e, isData, err := entryAt(root, file)
	if err == nil && !slices.ContainsFunc(all, func(l listing) bool {
		return l[path].Content == e.Content || l[path].Content == "" && !isData
	}) {
		return fmt.Errorf("a task has changed %q in it", path)
	}
	return err
}

var errWritten = errors.New("tasks have written to it")

// openEdit begins an edit of a volume. The caller closes its data.
func (s *Store) openEdit(ctx context.Context, v volume.Volume) (*edit, error) {
	var all sent
	for _, id := range seedsOf(v) {
		l, err := s.listingOf(ctx, v.Mountpoint, id)
		if err != nil {
			return nil, fmt.Errorf("a task may have changed it, and its initial content is unknown (%w)", err)
		}
		all = append(all, l)
	}
	root, err := os.OpenRoot(v.Mountpoint)
	if err != nil {
		return nil, err
	}
	e := &edit{old: all, data: root, written: errWritten}
	if !strings.HasSuffix(seedValue(v), ","+writtenMark) {
		e.written = all.checkAll(ctx, root)
	}
	return e, nil
}

// checkAll returns an error if a volume may have anything but what was sent.
func (all sent) checkAll(ctx context.Context, root *os.Root) error {
	seen := make(map[string]bool)
	err := fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if seen[path] = true; err != nil {
			return err
		}
		return errors.Join(context.Cause(ctx), all.check(root, path, path))
	})
	for path := range all[0] {
		if err == nil && !seen[path] && !slices.ContainsFunc(all, func(l listing) bool { return l[path] == entry{} }) {
			err = fmt.Errorf("a task has removed %q from it", path)
		}
	}
	return err
}

// withOtherSeed calls use with the volume of that name, unless it has that seed and no other one.
func (s *Store) withOtherSeed(ctx context.Context, name, id string, use func(volume.Volume) error) error {
	return s.withVolume(ctx, name, func(v volume.Volume) error {
		switch {
		case hasSeed(v, id):
			return nil
		case !isPlain(v):
			return errNotPlain
		}
		return use(v)
	})
}

var errNotPlain = errors.New("it has a driver or options of its own")

func isPlain(v volume.Volume) bool { return v.Driver == "local" && len(v.Options) == 0 }

// withVolume calls use with the volume of that name, while no other task prepares it.
func (s *Store) withVolume(ctx context.Context, name string, use func(volume.Volume) error) error {
	if s.volumes == nil {
		return errNoVolumes
	}
	unlock, err := s.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()
	v, err := s.volumes.InspectVolume(ctx, name)
	if err != nil {
		return err
	}
	return use(v)
}
