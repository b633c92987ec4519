package fullbackup

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file downloads the blobs of the images stored in the cluster, such as their layers, into a full backup.

func (r *run) saveBlob(ctx context.Context, b archive.Blob) error {
	path := api.ReadBlob.URL(url.Values{"size": {strconv.FormatInt(b.Size, 10)}}, b.Digest)
	open := func() (body io.ReadCloser, err error) {
		err = r.whenReachable(ctx, anyManager, func() (err error) {
			body, err = daemonclient.Open(ctx, r.cl, api.ReadBlob.Method(), path, http.Header{}, nil)
			return err
		})
		return body, err
	}
	body, err := open()
	if err != nil {
		return err
	}
	content := &resumingReader{body: body, open: open}
	defer content.Close()
	if err := r.out.Blob(b, content); err != nil {
		return err
	}
	r.result.ImageBytes += b.Size
	return nil
}

// resumingReader continues an interrupted download of content that never changes.
type resumingReader struct {
	body     io.ReadCloser
	open     func() (io.ReadCloser, error)
	offset   int64
	failures int
}

func (r *resumingReader) Close() error { return r.body.Close() }

func (r *resumingReader) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	r.offset += int64(n)
	if err == nil || err == io.EOF {
		return n, err
	}
	if r.failures++; r.failures >= maxAttempts {
		return n, err
	}
	return n, r.resume()
}

func (r *resumingReader) resume() error {
	body, err := r.open()
	if err != nil {
		return err
	}
	r.body.Close()
	r.body = body
	if _, err := io.CopyN(io.Discard, body, r.offset); err != nil {
		return fmt.Errorf("cannot resume the download: %w", err)
	}
	return nil
}
