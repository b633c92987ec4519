package projectmounts

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file lets package replicastore use seeds and merges. To it, an image's directory is just another seed.

// Seed is a seed that is unpacked beside a volume's data.
type Seed struct {
	ID, Dir string
	Listing api.Listing
}

// NewSeed lists a directory beside a volume's data, and makes it ready to take the data's place.
func NewSeed(id, dir string) (Seed, error) {
	l, err := saveListing(dir, id, dir)
	if err == nil && len(l) > 1 {
		err = treecopy.SyncFileSystem(dir) // a file that a power cut has truncated would count as written
	}
	if err != nil {
		return Seed{}, err
	}
	_ = setSeeds(dir, id) // without it, every file counts as written
	return Seed{ID: id, Dir: dir, Listing: l}, nil
}

// Unpack gives an empty directory to containers, and puts an uploaded file into it, unless id is "".
func (s *Store) Unpack(ctx context.Context, id, dir string, setAccess SetAccessFunc) error {
	if err := setDirectoryAccess(dir, setAccess); err != nil || id == "" {
		return err
	}
	path := filepath.Join(dir, projectfiles.Root)
	return s.unpack(ctx, id, path, func(content string) error { return install(content, path, setAccess) })
}

// SeedsOf returns the seeds that a directory has got, and whether it is marked as written.
func SeedsOf(data string) (ids []string, written bool) {
	value, written := strings.CutSuffix(seedValue(volume.Volume{Mountpoint: data}), ","+writtenMark)
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' }), written
}

// SetSeeds stores what SeedsOf returns.
func SetSeeds(data string, ids []string, written bool) error {
	if written {
		ids = append(slices.Clip(ids), writtenMark)
	}
	return setSeeds(data, ids...)
}

// HasContent reports whether a file has the content of a listing's entry.
func HasContent(root *os.Root, path, content string) bool {
	e, _, err := entryAt(root, path)
	return err == nil && e.Content == content
}

// Merge brings a seed to written data, whose seeds have the listings old. It uses up the seed's directory.
func Merge(ctx context.Context, data string, old []api.Listing, next Seed) api.EditCheck {
	root, err := os.OpenRoot(data)
	if err != nil {
		return resultOf(nil, err)
	}
	defer root.Close()
	seeds, _ := SeedsOf(data)
	e := &edit{old: old, next: next.Listing, content: next.Dir, data: root, written: errWritten}
	return resultOf(e.merge(ctx, seeds, next.ID))
}
