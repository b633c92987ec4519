package projectmounts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// Blobs downloads the archives of project files that 'stack deploy' has uploaded to the managers. Each is stored like
// an image, as a manifest with one layer. *blobfetch.Fetcher implements it.
type Blobs interface {
	Manifest(ctx context.Context, digest string) ([]byte, error)
	// Read passes a blob to use, again if it retries. The content is verified only once Read returns nil.
	Read(ctx context.Context, digest string, use func(io.Reader) error) error
}

// SetAccessFunc makes a new file, directory or link accessible to containers: it sets the SELinux label and remaps the
// owner, if the engine needs that.
type SetAccessFunc = func(path string, info fs.FileInfo) error

// Store keeps project files unpacked on a node's disk for as long as tasks mount them. It is safe for concurrent use.
type Store struct {
	dir     string
	blobs   Blobs
	volumes Volumes // may be nil

	// refsMu is held while a task registers as a user of an archive, or an unused archive is removed.
	refsMu sync.Mutex

	mu   sync.Mutex
	busy map[string]chan struct{} // by the path that is being filled, closed on unlock; guarded by mu
}

// New returns the store in dir. It creates nothing. Without volumes, it refuses the mounts of volumes.
func New(dir string, blobs Blobs, volumes Volumes) *Store {
	return &Store{dir: dir, blobs: blobs, volumes: volumes, busy: make(map[string]chan struct{})}
}

// Provide prepares the project mounts and subpaths of a task, and changes the sources to what the engine must mount. It
// may be repeated.
func (s *Store) Provide(ctx context.Context, taskID string, mounts []mount.Mount, setAccess SetAccessFunc) (err error) {
	for i := range mounts {
		m := &mounts[i]
		if id, ok := cluster.SentFiles(*m); ok {
			m.Source, err = s.provideFiles(ctx, id, taskID, i, m.ReadOnly, setAccess)
		} else if cluster.IsProjectMount(*m) {
			err = s.provideVolume(ctx, *m, setAccess)
		} else if WritesToSubpath(*m) {
			// The subpath may exist where this daemon cannot see it. If it is missing, the engine says so.
			_ = s.provideSubpath(ctx, *m, mounts)
		}
		if err != nil {
			return fmt.Errorf("cannot prepare the mount at %s: %w", m.Target, err)
		}
	}
	return nil
}

// provideFiles unpacks the archive with the digest id, unless that is done, and returns the path to mount. Read-only
// mounts share one copy, and each writable mount gets its own.
func (s *Store) provideFiles(
	ctx context.Context, id, taskID string, index int, readOnly bool, setAccess SetAccessFunc,
) (source string, err error) {
	sum, err := digest.Parse(id)
	if err != nil {
		return "", fmt.Errorf("the files %q: %w", id, err)
	}
	archive := filepath.Join(s.dir, sum.Encoded())
	taskDir := filepath.Join(archive, "tasks", taskID)
	s.refsMu.Lock()
	err = os.MkdirAll(taskDir, 0o700)
	s.refsMu.Unlock()
	if err != nil {
		return "", err
	}
	dest := filepath.Join(archive, "shared")
	if !readOnly {
		dest = filepath.Join(taskDir, strconv.Itoa(index))
	}
	unlock, err := s.lock(ctx, dest)
	if err != nil {
		return "", err
	}
	defer unlock()
	source = filepath.Join(dest, projectfiles.Root)
	if _, err := os.Lstat(source); !errors.Is(err, fs.ErrNotExist) {
		return source, err
	}
	if err := os.MkdirAll(dest, 0o700); err != nil {
		return "", err
	}
	return source, s.unpack(ctx, id, source, func(content string) error { return install(content, source, setAccess) })
}

// lock waits until nobody else fills dest.
func (s *Store) lock(ctx context.Context, dest string) (unlock func(), err error) {
	for {
		s.mu.Lock()
		done, isBusy := s.busy[dest]
		if !isBusy {
			done = make(chan struct{})
			s.busy[dest] = done
		}
		s.mu.Unlock()
		if !isBusy {
			return func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				delete(s.busy, dest)
				close(done)
			}, nil
		}
		select {
		case <-done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// unpack extracts an archive into a staging directory beside path, calls use, and removes that directory.
func (s *Store) unpack(ctx context.Context, id, path string, use func(content string) error) error {
	layer, err := s.layerOf(ctx, id)
	if err != nil {
		return err
	}
	staging := path + ".new"
	defer os.RemoveAll(staging) // the next attempt removes what is left
	err = s.blobs.Read(ctx, layer, func(r io.Reader) error {
		if err := errors.Join(os.RemoveAll(staging), os.Mkdir(staging, 0o700)); err != nil {
			return err
		}
		_, err := treecopy.Import(ctx, staging, r, treecopy.ImportOptions{KeepOutsideLinks: true})
		return err
	})
	if err != nil {
		return fmt.Errorf("unpack the project's files: %w", err)
	}
	content := filepath.Join(staging, projectfiles.Root)
	if info, err := os.Lstat(content); err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return fmt.Errorf(
			"%s is not a file or directory that 'stack deploy' has sent", id) // the engine would follow a link
	}
	return use(content)
}

// install moves unpacked content to a path, where there is nothing or an empty directory.
func install(content, path string, setAccess SetAccessFunc) error {
	if err := setMetadata(content, setAccess); err != nil {
		return err
	}
	if err := replace(content, path); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(path))
}

// replace is a rename that also replaces an empty directory, which os.Rename refuses.
func replace(from, to string) error {
	if err := syscall.Rename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func (s *Store) layerOf(ctx context.Context, id string) (string, error) {
	text, err := s.blobs.Manifest(ctx, id)
	if err != nil {
		return "", fmt.Errorf("fetch the project's files: %w", err)
	}
	var manifest oci.Manifest
	if err := json.Unmarshal(text, &manifest); err != nil || len(manifest.Layers) != 1 {
		return "", fmt.Errorf("%s is not a file or directory that 'stack deploy' has sent", id)
	}
	return manifest.Layers[0].Digest.String(), nil
}

// setMetadata calls setAccess for unpacked files, and sets their times to now. An archive has no times, and the caches
// of web servers and compilers detect a change by them.
func setMetadata(root string, setAccess SetAccessFunc) error {
	now := time.Now()
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if err := setAccess(path, info); err != nil || info.Mode().Type() == fs.ModeSymlink {
			return err
		}
		return os.Chtimes(path, now, now)
	})
}

// Tasks returns the ids of the tasks that use files. The same id may occur several times.
func (s *Store) Tasks() (ids []string) {
	for _, taskDir := range s.taskDirs() {
		ids = append(ids, filepath.Base(taskDir))
	}
	return ids
}

// taskDirs returns the relative paths DIGEST/tasks/TASK, each of which records that a task uses an archive.
func (s *Store) taskDirs() []string {
	names, _ := fs.Glob(os.DirFS(s.dir), "*/tasks/*") // the pattern is valid
	return names
}

// Remove forgets tasks whose containers are gone, and removes the files that no other task uses.
func (s *Store) Remove(taskIDs ...string) error {
	s.refsMu.Lock()
	defer s.refsMu.Unlock()
	var errs []error
	used := make(map[string]bool)
	for _, taskDir := range s.taskDirs() {
		if slices.Contains(taskIDs, filepath.Base(taskDir)) {
			errs = append(errs, os.RemoveAll(filepath.Join(s.dir, taskDir)))
		} else {
			used[filepath.Dir(filepath.Dir(taskDir))] = true
		}
	}
	archives, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, archive := range archives {
		if !used[archive.Name()] {
			errs = append(errs, s.removeArchive(archive.Name()))
		}
	}
	if len(used) == 0 {
		_ = os.Remove(s.dir) // it may not exist
	}
	return errors.Join(errs...)
}

// removeArchive renames the directory before deleting it, so that a crash leaves no partial archive in its place.
func (s *Store) removeArchive(name string) error {
	dir := filepath.Join(s.dir, name)
	if !strings.HasSuffix(name, ".old") {
		if err := errors.Join(os.RemoveAll(dir+".old"), os.Rename(dir, dir+".old")); err != nil {
			return err
		}
		dir += ".old"
	}
	return os.RemoveAll(dir)
}
