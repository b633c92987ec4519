package imagepush

import (
	"bytes"
	"context"
	_ "crypto/sha256" // for package digest
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// Target is one push to the cluster, as daemonclient.NewPush returns it.
type Target interface {
	Missing(ctx context.Context, blobs ...cluster.Blob) ([]cluster.Blob, error)
	Upload(ctx context.Context, b cluster.Blob, content io.Reader) error
	Commit(ctx context.Context, root cluster.Blob, names ...string) (api.CommitResponse, error)
}

// Result describes a push that has succeeded.
type Result struct {
	api.CommitResponse
	// Sent is the size of the blobs that the cluster lacked.
	Sent int64
}

// Progress is told how many bytes are done. total is 0 if it is not known. Calls do not overlap.
type Progress func(done, total int64)

// parallelUploads is small, because over ssh each connection is a login.
const parallelUploads = 2

// part is a blob and its bytes. content is nil if the cluster has said that it has them.
type part struct {
	cluster.Blob
	content io.ReaderAt
	// stream is the content of a blob that can be read only once.
	stream io.Reader
}

func partOf(mediaType string, content []byte) part {
	b := cluster.Blob{Digest: digest.FromBytes(content).String(), MediaType: mediaType, Size: int64(len(content))}
	return part{Blob: b, content: bytes.NewReader(content)}
}

func jsonPart(mediaType string, v any) part {
	content, _ := json.Marshal(v) // the types of the OCI have nothing that fails
	return partOf(mediaType, content)
}

func (p part) descriptor() oci.Descriptor {
	return oci.Descriptor{MediaType: p.MediaType, Digest: digest.Digest(p.Digest), Size: p.Size}
}

func manifestOf(config part, layers ...part) part {
	m := oci.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: oci.MediaTypeImageManifest,
		Config: config.descriptor(), Layers: []oci.Descriptor{},
	}
	for _, l := range layers {
		m.Layers = append(m.Layers, l.descriptor())
	}
	return jsonPart(m.MediaType, m)
}

// send uploads the parts that the cluster lacks, and commits the first one under the names.
func send(ctx context.Context, to Target, parts []part, names []string, progress Progress) (Result, error) {
	var blobs []cluster.Blob
	contents := make(map[string]io.Reader)
	for _, p := range parts {
		if _, seen := contents[p.Digest]; seen {
			continue
		}
		blobs, contents[p.Digest] = append(blobs, p.Blob), p.stream
		if p.content != nil {
			contents[p.Digest] = io.NewSectionReader(p.content, 0, p.Size)
		}
	}
	missing, err := to.Missing(ctx, blobs...)
	if err != nil {
		return Result{}, err
	}
	if i := slices.IndexFunc(missing, func(b cluster.Blob) bool { return contents[b.Digest] == nil }); i >= 0 {
		return Result{}, fmt.Errorf("the cluster has lost blob %s during the push; run the command again",
			missing[i].Digest)
	}
	sent := &counter{progress: progress}
	for _, b := range missing {
		sent.total += b.Size
	}
	g, uploading := errgroup.WithContext(ctx)
	g.SetLimit(parallelUploads)
	for _, b := range missing {
		g.Go(func() error {
			return to.Upload(uploading, b, io.TeeReader(contents[b.Digest], sent))
		})
	}
	if err := g.Wait(); err != nil {
		return Result{}, err
	}
	response, err := to.Commit(ctx, parts[0].Blob, names...)
	return Result{response, sent.total}, err
}

// counter reports how many bytes were written to it.
type counter struct {
	progress Progress // may be nil
	total    int64

	mu   sync.Mutex
	done int64 // guarded by mu
}

func (c *counter) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done += int64(len(p)); c.progress != nil {
		c.progress(c.done, c.total)
	}
	return len(p), nil
}
