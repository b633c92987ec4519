package imageproxy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	registrytypes "github.com/docker/docker/api/types/registry"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
)

// This file is the temporary registry on the loopback address from which the node's engine pulls stored images.

const (
	user = "miniswarm"
	// repositories is followed by the number of a pull.
	repositories = "/miniswarm.pull/"
	headerLimit  = 10 * time.Second
	copyBuffer   = 256 << 10
)

var temporaryName = regexp.MustCompile(`^127\.0\.0\.1:\d+` + regexp.QuoteMeta(repositories) + `\d+@`)

// Temporary reports whether an image has a name only because its pull was interrupted at the end.
func Temporary(name string) bool { return temporaryName.MatchString(name) }

// registry listens while there are pulls. All pulls share one port, because the engine shares the download of a layer
// among them, and goes on with it when the pull that began it has ended.
type registry struct {
	blobs *blobfetch.Fetcher

	mu      sync.Mutex       // guards all fields below
	port    *port            // nil without pulls
	pulls   map[string]*pull // by number
	begun   uint64           // pulls so far
	damages uint64           // damaged layers so far
	damage  error            // the last one
}

// port is the registry from its first pull to its last.
type port struct {
	addr, password string
	server         *http.Server
	closed         chan struct{}
}

// pull is one pull by the engine.
type pull struct {
	number     string
	repository string
	auth       string // an X-Registry-Auth value
	abort      context.CancelCauseFunc
	reached    atomic.Bool // the engine has asked for something
	zstd       atomic.Bool // a manifest has named a layer with that compression
}

func newRegistry(blobs *blobfetch.Fetcher) *registry {
	return &registry{blobs: blobs, pulls: map[string]*pull{}}
}

// begin opens the registry for a pull, until end. abort is called when the managers cannot serve the pull.
func (g *registry) begin(abort context.CancelCauseFunc) (*pull, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.port == nil {
		listener, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("open a port for the Docker Engine to pull from: %w", err)
		}
		g.port = g.serve(listener)
	}
	g.begun++
	p := &pull{number: strconv.FormatUint(g.begun, 10), abort: abort}
	p.repository = g.port.addr + repositories + p.number
	p.auth, _ = registrytypes.EncodeAuthConfig( // strings can always be encoded
		registrytypes.AuthConfig{Username: user, Password: g.port.password, ServerAddress: g.port.addr})
	g.pulls[p.number] = p
	return p, nil
}

func (g *registry) end(p *pull) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if delete(g.pulls, p.number); len(g.pulls) == 0 {
		_ = g.port.server.Close() // this also ends the requests
		<-g.port.closed
		g.port = nil
	}
}

func (g *registry) lastDamage() (count uint64, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.damages, g.damage
}

func (g *registry) serve(listener net.Listener) *port {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v2/{$}", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /v2"+repositories+"{pull}/manifests/{digest}", g.serveManifest)
	mux.HandleFunc("GET /v2"+repositories+"{pull}/blobs/{digest}", g.serveBlob)
	p := &port{addr: listener.Addr().String(), password: rand.Text(), closed: make(chan struct{})}
	p.server = &http.Server{Handler: withPassword(p.password, mux), ReadHeaderTimeout: headerLimit}
	go func() {
		defer close(p.closed)
		_ = p.server.Serve(listener) // after another error than the end, the engine reports a refused connection
	}()
	return p
}

// withPassword keeps the machine's other users from the images.
func withPassword(password string, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		if _, given, _ := r.BasicAuth(); subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="miniswarm"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// pullOf returns the pull of a request, nil if it has ended.
func (g *registry) pullOf(r *http.Request) *pull {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pulls[r.PathValue("pull")]
}

func (g *registry) serveManifest(w http.ResponseWriter, r *http.Request) {
	p := g.pullOf(r)
	if p != nil {
		p.reached.Store(true)
	}
	content, err := g.blobs.Manifest(r.Context(), r.PathValue("digest"))
	if p != nil && bytes.Contains(content, []byte(`zstd"`)) {
		p.zstd.Store(true)
	}
	if err != nil {
		g.failed(r, err)
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	setHeaders(w, r, mediaType(content), int64(len(content)))
	_, _ = w.Write(content) // fails only if the engine is gone
}

// serveBlob ignores a Range, because only a whole blob can be checked. Engines then skip what they have, or start over.
func (g *registry) serveBlob(w http.ResponseWriter, r *http.Request) {
	blob, err := g.blobs.Open(r.Context(), r.PathValue("digest"))
	if err != nil {
		g.failed(r, err)
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer blob.Close()
	setHeaders(w, r, "application/octet-stream", blob.Size)
	if r.Method == http.MethodHead {
		return
	}
	for buffer := make([]byte, copyBuffer); err == nil; {
		var n int
		if n, err = blob.Read(buffer); errors.Is(err, blobfetch.ErrDamaged) {
			g.damaged(err)
		} else if err != nil && !errors.Is(err, io.EOF) {
			g.failed(r, err)
		}
		if _, gone := w.Write(buffer[:n]); gone != nil {
			return
		}
	}
}

// failed ends the pull of a request that cannot be served.
func (g *registry) failed(r *http.Request, err error) {
	if p := g.pullOf(r); p != nil && r.Context().Err() == nil {
		p.abort(err)
	}
}

// damaged notes a damaged layer, before the engine has its last bytes. The pull goes on: the engine must find the
// damage itself, or it would keep the bytes and continue from them.
func (g *registry) damaged(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.damages, g.damage = g.damages+1, err
}

func setHeaders(w http.ResponseWriter, r *http.Request, mediaType string, size int64) {
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	w.Header().Set("Docker-Content-Digest", r.PathValue("digest"))
}

// mediaType returns the type of a manifest or index. Only those of OCI may leave it out.
func mediaType(content []byte) string {
	var index ocispec.Index
	_ = json.Unmarshal(content, &index) // the engine says what is wrong with it
	switch {
	case index.MediaType != "":
		return index.MediaType
	case index.Manifests != nil:
		return ocispec.MediaTypeImageIndex
	}
	return ocispec.MediaTypeImageManifest
}
