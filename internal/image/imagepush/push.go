package imagepush

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/containerd/platforms"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// This file has the steps of "image push": read the image from the user's Docker into a temporary file (the spool),
// upload the blobs that the cluster lacks, and commit. A variant is the image for one platform, a part is a blob with
// its content, and the root is the top manifest or index.

// Source has images. [Docker] is one.
type Source interface {
	// ID returns the id of an image: the digest of its configuration, or in the containerd store that of its root.
	ID(ctx context.Context, image string) (string, error)
	// Save passes the archive of an image to read.
	Save(ctx context.Context, id string, read func(io.Reader) error) error
	// Blobs lets read copy single blobs. Only the containerd store has those of its images.
	Blobs(ctx context.Context, read func(CopyBlob) error) error
}

// Request describes a push.
type Request struct {
	// Images are names in the source. Several, for different platforms, become one image.
	Images []string
	// Names are what the cluster will call the image.
	Names []string
	// Kept lists the stored images. An image that is among them need not be read.
	Kept []api.Image
	// Reading and Sending may be nil.
	Reading, Sending Progress
}

// Push sends an image to the cluster.
func Push(ctx context.Context, from Source, to Target, req Request) (Result, error) {
	ids := make([]string, len(req.Images))
	for i, image := range req.Images {
		var err error
		if ids[i], err = from.ID(ctx, image); err != nil {
			return Result{}, err
		}
	}
	if root, blobs := findStored(req.Kept, ids); blobs != nil {
		if missing, err := to.Missing(ctx, blobs...); err != nil {
			return Result{}, err
		} else if len(missing) == 0 {
			response, err := to.Commit(ctx, root, req.Names...)
			return Result{CommitResponse: response}, err
		}
	}
	file, err := tempFile()
	if err != nil {
		return Result{}, err
	}
	defer file.Close()
	s := &spool{file: file, has: func(b cluster.Blob) (bool, error) {
		missing, err := to.Missing(ctx, b)
		return len(missing) == 0, err
	}}
	var variants []variant
	var notes []string
	read := &counter{progress: req.Reading}
	for _, id := range ids {
		found, incomplete, err := readImage(ctx, from, id, s, read)
		if err != nil {
			return Result{}, err
		}
		if variants = append(variants, found...); len(incomplete) > 0 {
			notes = append(notes, fmt.Sprintf(
				"The image was pushed without %s, whose layers are incomplete in your local Docker. %s.",
				strings.Join(incomplete, ", "), incompleteImageHint))
		}
	}
	result, err := send(ctx, to, join(variants), req.Names, req.Sending)
	result.Notes = append(result.Notes, notes...)
	return result, err
}

// readImage reads single blobs if the source can give them, and else the whole archive, which takes as long as the
// image is large. It copies what it reads to progress. Its results are those of [savedFiles.variants].
func readImage(ctx context.Context, from Source, id string, s *spool, progress io.Writer) (
	found []variant, incomplete []string, err error,
) {
	var files savedFiles
	start := s.end
	if from.Blobs(ctx, func(copyBlob CopyBlob) (err error) {
		files, err = s.readBlobs(func(to io.Writer, digest string) error {
			return copyBlob(io.MultiWriter(to, progress), digest)
		}, id)
		return err
	}) == nil {
		if found, incomplete, err = files.variants(id); err == nil {
			return found, incomplete, nil
		}
	}
	s.end = start // a failure that has another cause than the kind of source comes again
	if err := from.Save(ctx, id, func(r io.Reader) (err error) {
		files, err = s.read(io.TeeReader(r, progress))
		return err
	}); err != nil {
		return nil, nil, err
	}
	if found, incomplete, err = files.variants(id); err != nil {
		err = fmt.Errorf("cannot use the archive of docker save: %w", err)
	}
	return found, incomplete, err
}

// findStored returns the stored image that consists of just the images with these ids.
func findStored(stored []api.Image, ids []string) (root cluster.Blob, blobs []cluster.Blob) {
	for _, image := range stored {
		index := func(id string) int {
			return slices.IndexFunc(image.Blobs, func(b cluster.Blob) bool { return b.Digest == id })
		}
		lacks := func(id string) bool { return index(id) < 0 }
		if len(image.Platforms) == len(ids) && !lacks(image.ID) && !slices.ContainsFunc(ids, lacks) {
			return image.Blobs[index(image.ID)], image.Blobs
		}
	}
	return root, nil
}

// tempFile returns a file without a name, which goes with the process. /tmp is often in memory, and images are large.
func tempFile() (*os.File, error) {
	f, err := os.CreateTemp(cmp.Or(os.Getenv("TMPDIR"), "/var/tmp"), "miniswarm-push-")
	if err != nil && os.Getenv("TMPDIR") == "" {
		f, err = os.CreateTemp("", "miniswarm-push-")
	}
	if err != nil {
		return nil, spoolError(err)
	}
	if runtime.GOOS == "windows" { // it removes no open file, but can do so when the file is closed
		const deleteOnClose = 0x04000000 // FILE_FLAG_DELETE_ON_CLOSE
		_ = f.Close()
		return os.OpenFile(f.Name(), os.O_RDWR|deleteOnClose, 0)
	}
	_ = os.Remove(f.Name()) // at worst, the file stays
	return f, nil
}

// join returns the parts of an image for these platforms, its root first. A single platform needs no index.
func join(variants []variant) (parts []part) {
	slices.SortStableFunc(variants, func(a, b variant) int {
		return strings.Compare(platforms.Format(a.platform), platforms.Format(b.platform))
	})
	variants = slices.CompactFunc(variants, func(a, b variant) bool { return a.parts[0].Digest == b.parts[0].Digest })
	if len(variants) == 1 {
		return variants[0].parts
	}
	index := oci.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageIndex}
	for _, v := range variants {
		manifest := v.parts[0].descriptor()
		manifest.Platform = &v.platform
		index.Manifests, parts = append(index.Manifests, manifest), append(parts, v.parts...)
	}
	return append([]part{jsonPart(index.MediaType, index)}, parts...)
}
