package ui

import (
	"context"
	"io"
	"net/http"
)

// This file replaces live.go in the WebAssembly build of the web UI, which runs entirely in a browser.

// maxRecordingBytes keeps a recording within the memory of a tab.
const maxRecordingBytes = 64 << 20

// Live is the connection to a real cluster, which is read-only in this build. Docker's client is left out there,
// because it is large and has no socket to use.
type Live struct {
	Open         func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)
	AllowChanges bool
}

func (l *Live) apply(context.Context, *change) error { return errReadOnly }
