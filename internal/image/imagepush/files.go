package imagepush

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
)

var errChanged = errors.New("it has changed while it was read; run the command again")

// Archive is a tar archive as an image without platforms: a manifest, an empty configuration, and one layer.
type Archive struct {
	manifest, config, layer part
	write                   func(io.Writer) error
}

// Files returns the archive that write produces. The same bytes give the same id. They are not kept, because they may
// be many and have secrets, so Push calls write again.
func Files(ctx context.Context, write func(io.Writer) error) (Archive, error) {
	layer, err := copyLayer(ctx, io.Discard, write)
	config := partOf(oci.MediaTypeImageConfig, []byte("{}"))
	return Archive{manifestOf(config, part{Blob: layer}), config, part{Blob: layer}, write}, err
}

// ID returns the id under which the cluster stores the archive.
func (a Archive) ID() string { return a.manifest.Digest }

// Push sends the archive, unless the cluster has it. progress may be nil.
func (a Archive) Push(ctx context.Context, to Target, progress Progress) (Result, error) {
	r, w := io.Pipe()
	a.layer.stream = r
	written := make(chan error, 1)
	go func() {
		layer, err := copyLayer(ctx, w, a.write)
		if err == nil && layer != a.layer.Blob {
			err = errChanged
		}
		w.CloseWithError(err)
		written <- err
	}()
	result, err := send(ctx, to, []part{a.manifest, a.config, a.layer}, nil, progress)
	_ = r.Close()
	if cause := <-written; err != nil && cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
		return result, cause // the cluster has seen only a wrong digest
	}
	return result, err
}

// copyLayer passes on what write produces, until ctx ends, and describes it.
func copyLayer(ctx context.Context, to io.Writer, write func(io.Writer) error) (cluster.Blob, error) {
	hash, size := digest.SHA256.Digester(), new(counter)
	w := bufio.NewWriterSize(io.MultiWriter(interruptible{ctx}, to, hash.Hash(), size), 256<<10)
	err := write(w)
	if err == nil {
		err = w.Flush()
	}
	return cluster.Blob{Digest: hash.Digest().String(), MediaType: oci.MediaTypeImageLayer, Size: size.done}, err
}

// interruptible is a writer that fails once its context has ended.
type interruptible struct{ ctx context.Context }

func (i interruptible) Write(p []byte) (int, error) { return len(p), i.ctx.Err() }
