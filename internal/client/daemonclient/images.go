package daemonclient

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// Push sends one image to the cluster. The managers keep the blobs that it has asked about or uploaded until its
// commit, or for an hour after its last request. Its methods may be called concurrently.
type Push struct {
	// Compress makes uploads smaller and costs CPU time. That pays on a slow line.
	Compress bool
	// ForDeployment and RegistryDigests are as in [api.CommitRequest].
	ForDeployment   bool
	RegistryDigests []string

	cl client.APIClient
	id string
}

// NewPush returns a push. It sends nothing yet.
func NewPush(cl client.APIClient) *Push { return &Push{cl: cl, id: rand.Text()} }

// Missing returns the blobs that must be uploaded. It may be called many times. It fails if the cluster cannot store
// images, or if the manager has no disk space for these blobs.
func (p *Push) Missing(ctx context.Context, blobs ...cluster.Blob) ([]cluster.Blob, error) {
	r := api.MissingBlobs
	missing, err := call[api.Blobs](ctx, p.cl, r.Method(), r.Path(p.id), api.Blobs{Blobs: blobs}, "push")
	return missing.Blobs, err
}

// Upload sends a blob as a stream. The daemon checks its size and digest.
func (p *Push) Upload(ctx context.Context, b cluster.Blob, content io.Reader) error {
	path := api.UploadBlob.URL(url.Values{"size": {strconv.FormatInt(b.Size, 10)}}, p.id, b.Digest)
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	if p.Compress {
		compressed := compress(content)
		defer compressed.Close()
		content = compressed
		header.Set("Content-Encoding", "gzip")
	}
	response, err := Open(ctx, p.cl, api.UploadBlob.Method(), path, header, io.NopCloser(content))
	if err != nil {
		return err
	}
	return response.Close()
}

// compress returns content in the format of gzip. Its goroutine ends with content, or when the result is closed.
func compress(content io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		buffered := bufio.NewWriterSize(w, 64<<10)            // gzip writes 240 bytes at a time
		z, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
		_, err := io.Copy(z, content)
		w.CloseWithError(cmp.Or(err, z.Close(), buffered.Flush()))
	}()
	return r
}

// Commit ends the push. It returns when a majority of the managers has the image.
func (p *Push) Commit(ctx context.Context, root cluster.Blob, names ...string) (api.CommitResponse, error) {
	r, req := api.CommitImage, api.CommitRequest{Root: root, Names: names, ForDeployment: p.ForDeployment}
	req.RegistryDigests = p.RegistryDigests
	return call[api.CommitResponse](ctx, p.cl, r.Method(), r.Path(p.id), req, "push")
}

// Images lists stored images, the last push first.
func Images(ctx context.Context, cl client.APIClient) ([]api.Image, error) {
	return Read[[]api.Image](ctx, cl, api.Images, nil)
}

// RemoveImage removes a name, or the image whose id begins with ref. A needed image can only lose its names.
func RemoveImage(ctx context.Context, cl client.APIClient, ref string) (api.RemovedImage, error) {
	return Read[api.RemovedImage](ctx, cl, api.RemoveImage, url.Values{"image": {ref}})
}
