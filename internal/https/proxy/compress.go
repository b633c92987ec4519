package proxy

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzhttp/writer/gzkp"
	"github.com/klauspost/compress/gzhttp/writer/zstdkp"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/net/http/httpguts"
)

// minCompressed is the length below which a response fits into a packet anyway.
const minCompressed = 1024

// compressor compresses a response if its status and headers allow it. It uses the pooled encoders of gzhttp, but not
// its handler: that keeps the headers of a stream back until the first part of the body.
type compressor struct {
	http.ResponseWriter
	budget  *budget
	coding  string // empty if the client accepts none
	encoder interface {
		io.WriteCloser
		Flush() error
	}
}

func newCompressor(w http.ResponseWriter, r *http.Request, b *budget) *compressor {
	if r.Method == http.MethodHead {
		return &compressor{ResponseWriter: w}
	}
	return &compressor{ResponseWriter: w, budget: b, coding: codingFor(strings.Join(r.Header["Accept-Encoding"], ","))}
}

// codingFor returns the coding that a value of Accept-Encoding rates highest, or "". Of equals, zstd costs less.
func codingFor(accepted string) (best string) {
	highest := 0.0
	for item := range strings.SplitSeq(strings.ToLower(accepted), ",") {
		coding, parameter, _ := strings.Cut(item, ";")
		weight := 1.0
		if text, has := strings.CutPrefix(strings.TrimSpace(parameter), "q="); has {
			weight, _ = strconv.ParseFloat(text, 64) // 0 if it is no number
		}
		coding = strings.TrimSpace(coding)
		if weight > 0 && (coding == "zstd" && weight >= highest || coding == "gzip" && weight > highest) {
			best, highest = coding, weight
		}
	}
	return best
}

// compressible reports whether a response is long text, and whole, and may be changed.
func compressible(status int, h http.Header) bool {
	if length, err := strconv.Atoi(h.Get("Content-Length")); err == nil && length < minCompressed ||
		status < http.StatusOK || status == http.StatusNoContent || status == http.StatusPartialContent ||
		status == http.StatusNotModified || h["Content-Encoding"] != nil || h["Content-Range"] != nil ||
		httpguts.HeaderValuesContainsToken(h["Cache-Control"], "no-transform") {
		return false
	}
	media, _, _ := strings.Cut(strings.ToLower(h.Get("Content-Type")), ";")
	switch media = strings.TrimSpace(media); {
	case media == "text/event-stream", strings.HasPrefix(media, "application/grpc"):
		return false // each of thousands of waiting streams would hold an encoder
	case media == "application/wasm", media == "font/ttf", media == "font/otf":
		return true
	}
	return strings.HasPrefix(media, "text/") || strings.HasSuffix(media, "json") || strings.HasSuffix(media, "xml") ||
		strings.HasSuffix(media, "javascript")
}

func (c *compressor) WriteHeader(status int) {
	if h := c.Header(); compressible(status, h) {
		if !httpguts.HeaderValuesContainsToken(h["Vary"], "Accept-Encoding") {
			h.Add("Vary", "Accept-Encoding")
		}
		if c.coding != "" && !c.budget.crowded() { // an encoder takes as much memory as dozens of requests
			c.begin(h)
		}
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *compressor) begin(h http.Header) {
	h.Set("Content-Encoding", c.coding)
	for _, ofOtherBytes := range []string{"Content-Length", "Accept-Ranges", "Content-Digest", "Repr-Digest"} {
		delete(h, ofOtherBytes)
	}
	if tag := h.Get("Etag"); strings.HasPrefix(tag, `"`) {
		h.Set("Etag", "W/"+tag) // so no client continues these bytes with a range of the replica's
	}
	if c.coding == "zstd" {
		c.encoder = zstdkp.NewWriter(c.ResponseWriter, int(zstd.SpeedFastest))
	} else {
		c.encoder = gzkp.NewWriter(c.ResponseWriter, gzip.DefaultCompression)
	}
}

func (c *compressor) Write(p []byte) (int, error) {
	if c.encoder == nil {
		return c.ResponseWriter.Write(p)
	}
	return c.encoder.Write(p)
}

// FlushError and Unwrap are for http.ResponseController.
func (c *compressor) FlushError() error {
	if c.encoder != nil {
		if err := c.encoder.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

func (c *compressor) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// finish writes the rest, for which the client has the time limit.
func (c *compressor) finish(limit time.Duration) {
	if c.encoder == nil {
		return
	}
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(limit)) // or Close fails too
	if c.encoder.Close() != nil {
		panic(http.ErrAbortHandler)
	}
}
