package imagestore

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file parses and validates an image's index, manifests and configurations.

// The limits of an image. Its record must fit into the log, and its descriptions into memory.
const (
	maxDescription = 4 << 20
	maxBlobs       = 2000
	maxMediaType   = 255
)

// description has the fields of a manifest, an index and a configuration that matter here, in OCI's format or Docker's.
// JSON's keys match those of [cluster.Blob] without regard to case.
type description struct {
	Manifests []cluster.Blob
	Config    json.RawMessage // a blob in a manifest, something else in a configuration
	Layers    []cluster.Blob

	OS, Architecture string
}

// imageReader collects the blobs and platforms of an image.
type imageReader struct {
	read  func(cluster.Blob) ([]byte, error)
	image cluster.Image
	sizes map[string]int64
	// manifests has the digests of those blobs that were read as a manifest or index.
	manifests map[string]bool
	// volumes has the paths that its configurations declare as a VOLUME.
	volumes []string
	// layers are those of its first platform, from the bottom up.
	layers []cluster.Blob
}

// readImage returns the record of the image with that manifest or index, without names and holders.
func readImage(root cluster.Blob, read func(cluster.Blob) ([]byte, error)) (cluster.Image, error) {
	r := imageReader{read: read, sizes: map[string]int64{}, manifests: map[string]bool{}}
	r.image.ID = root.Digest
	err := r.manifest(root)
	return r.image, err
}

var platformWord = regexp.MustCompile(`^[\w.-]{0,64}$`)

// checkPlatforms refuses what would bloat the log and specs, or break tables. It is not part of readImage, which also
// reads images that were stored without this check.
func checkPlatforms(platforms []swarm.Platform) error {
	for _, p := range platforms {
		if !platformWord.MatchString(p.OS) || !platformWord.MatchString(p.Architecture) {
			return apierror.BadRequest("invalid image: its os %.64q and architecture %.64q must be short words, "+
				"such as linux and amd64", p.OS, p.Architecture)
		}
	}
	return nil
}

// Volumes returns the paths that a stored image declares as a VOLUME, for any of its platforms.
func (s *Store) Volumes(ctx context.Context, img *cluster.Image) ([]string, error) {
	r, err := s.inspect(ctx, img)
	return r.volumes, err
}

// Layers returns the layers of a stored image's first platform, from the bottom up.
func (s *Store) Layers(ctx context.Context, img *cluster.Image) ([]cluster.Blob, error) {
	r, err := s.inspect(ctx, img)
	return r.layers, err
}

// OpenLayer opens this manager's copy of a blob that [Store.Layers] has returned.
func (s *Store) OpenLayer(b cluster.Blob) (io.ReadCloser, error) {
	return os.Open(s.disk.path(b.Digest))
}

func (s *Store) inspect(ctx context.Context, img *cluster.Image) (imageReader, error) {
	read := func(b cluster.Blob) ([]byte, error) { return s.fetcher.read(ctx, b) }
	r := imageReader{read: read, sizes: map[string]int64{}, manifests: map[string]bool{}}
	err := r.manifest(img.Blobs[0])
	return r, err
}

// add reports whether the blob is new to the image.
func (r *imageReader) add(b cluster.Blob) (bool, error) {
	size, seen := r.sizes[b.Digest]
	switch err := checkBlobs(b); {
	case err != nil:
		return false, err
	case seen && size != b.Size:
		return false, apierror.BadRequest("invalid image: it gives blob %s two sizes", b.Digest)
	case seen:
		return false, nil
	case len(r.sizes) == maxBlobs:
		return false, apierror.BadRequest("the image has more than %d blobs; push fewer platforms", maxBlobs)
	case len(b.MediaType) > maxMediaType:
		return false, apierror.BadRequest("invalid image: the media type of blob %s is too long", b.Digest)
	}
	r.sizes[b.Digest] = b.Size
	r.image.Blobs = append(r.image.Blobs, b)
	return true, nil
}

// describe adds a blob and returns what it says. It returns nil for a blob that the image has already.
func (r *imageReader) describe(b cluster.Blob) (*description, error) {
	if isNew, err := r.add(b); !isNew {
		return nil, err
	}
	if b.Size > maxDescription {
		return nil, apierror.BadRequest("invalid image: its manifest or configuration %s is larger than %d MiB",
			b.Digest, maxDescription>>20)
	}
	content, err := r.read(b)
	if err != nil {
		return nil, err
	}
	var d description
	if err := json.Unmarshal(content, &d); err != nil {
		return nil, apierror.BadRequest("invalid image: cannot read its manifest or configuration %s: %v", b.Digest, err)
	}
	return &d, nil
}

func (r *imageReader) manifest(b cluster.Blob) error {
	// What is not read here is not in the record, and nobody checks who has sent it.
	if _, seen := r.sizes[b.Digest]; seen && !r.manifests[b.Digest] {
		return apierror.BadRequest("invalid image: blob %s is both a manifest and a part of one", b.Digest)
	}
	r.manifests[b.Digest] = true
	d, err := r.describe(b)
	if d == nil {
		return err
	}
	var config cluster.Blob
	err = json.Unmarshal(d.Config, &config)
	if len(d.Manifests) > 0 && (len(d.Layers) > 0 || config.Digest != "") {
		return apierror.BadRequest("invalid image: blob %s is both a manifest and an index", b.Digest)
	}
	for _, child := range d.Manifests {
		if err := r.manifest(child); err != nil {
			return err
		}
	}
	if len(d.Manifests) > 0 {
		return nil
	}
	if err != nil || config.Digest == "" {
		return apierror.BadRequest("invalid image: blob %s is neither a manifest nor an index with manifests", b.Digest)
	}
	layers := d.Layers
	for _, layer := range layers {
		if _, err := r.add(layer); err != nil {
			return err
		}
	}
	if d, err = r.describe(config); d == nil {
		return err
	}
	var runs struct{ Volumes map[string]any }
	_ = json.Unmarshal(d.Config, &runs) // the engine validates the configuration
	r.volumes = slices.AppendSeq(r.volumes, maps.Keys(runs.Volumes))
	p := swarm.Platform{OS: d.OS, Architecture: d.Architecture}
	if p.OS != "" && p.OS != "unknown" && !slices.Contains(r.image.Platforms, p) { // attestations say "unknown"
		if r.layers == nil {
			r.layers = layers
		}
		r.image.Platforms = append(r.image.Platforms, p)
	}
	return nil
}
