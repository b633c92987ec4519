// Package fakemanagers has managers in memory that serve blobs, for tests.
package fakemanagers

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// Fault is a failure that a test injects into a manager.
type Fault int

// The faults. Damages and the faults after it affect only blobs of at least [Large] bytes.
const (
	None     Fault = iota
	Refuses        // connections
	Silent         // a connection is never established
	Lacks          // all blobs
	Damages        // the first byte
	Breaks         // the connection after Large/2 bytes
	Stalls         // after Large/2 bytes
	Trickles       // Large/16 bytes a second
)

// Large is the size from which a blob counts as a layer.
const Large = 512 << 10

// Managers have the same blobs, and the addresses "a", "b" and "c". They are safe for concurrent use.
type Managers struct {
	listener *pipenet.Listener
	server   *http.Server

	mu       sync.Mutex // guards all fields below
	blobs    map[string][]byte
	faults   map[string]Fault
	needed   []string
	requests []string
}

// Start starts the managers. Close ends them.
func Start() *Managers {
	m := &Managers{listener: pipenet.Listen(), blobs: map[string][]byte{}, faults: map[string]Fault{}}
	m.server = &http.Server{Handler: http.HandlerFunc(m.serve)}
	go func() { _ = m.server.Serve(m.listener) }()
	return m
}

// Close ends the managers.
func (m *Managers) Close() { _ = m.server.Close() }

// Fetcher returns a new fetcher that prefers the managers in the order of their addresses.
func (m *Managers) Fetcher() *blobfetch.Fetcher {
	return blobfetch.New(m.dial, func() []string { return []string{"a", "b", "c"} })
}

// Fail sets the faults of the managers, in the order of their addresses. The others have none.
func (m *Managers) Fail(faults ...Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.faults)
	for i, f := range faults {
		m.faults[string(rune('a'+i))] = f
	}
}

// Need sets the images that are needed.
func (m *Managers) Need(images ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.needed = images
}

// Requests returns the requests since the last call, as "ADDRESS PATH".
func (m *Managers) Requests() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	requests := m.requests
	m.requests = nil
	return requests
}

// Add stores a blob and returns its digest.
func (m *Managers) Add(content []byte) string {
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(content))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.blobs[digest] = content
	return digest
}

// AddImage stores an image with a layer of more than [Large] bytes for each word. It returns the digests of the index
// and of the layers.
func (m *Managers) AddImage(words ...string) (id string, layers []string) {
	type object = map[string]any
	const oci = "application/vnd.oci.image."
	describe := func(kind string, content []byte) object {
		return object{"mediaType": oci + kind, "digest": m.Add(content), "size": len(content)}
	}
	document := func(kind string, o object) object {
		content, _ := json.Marshal(o)
		return describe(kind, content)
	}
	var described []object
	for _, word := range words {
		var layer bytes.Buffer
		w := tar.NewWriter(&layer)
		_ = w.WriteHeader(&tar.Header{Name: word, Size: Large, Mode: 0o644})
		_, _ = w.Write(make([]byte, Large))
		_ = w.Close()
		described = append(described, describe("layer.v1.tar", layer.Bytes()))
		layers = append(layers, m.Add(layer.Bytes()))
	}
	config := document("config.v1+json", object{"os": "linux", "architecture": runtime.GOARCH,
		"config": object{"Cmd": []string{"none"}}, "rootfs": object{"type": "layers", "diff_ids": layers}})
	manifest := document("manifest.v1+json", object{"schemaVersion": 2, "config": config, "layers": described})
	manifest["platform"] = object{"os": "linux", "architecture": runtime.GOARCH}
	index := document("index.v1+json", object{"schemaVersion": 2, "manifests": []object{manifest}})
	return index["digest"].(string), layers
}

// dial puts the address into the Host header, from which the one server knows whom it plays.
func (m *Managers) dial(ctx context.Context, addr string) (net.Conn, error) {
	m.mu.Lock()
	fault := m.faults[addr]
	m.mu.Unlock()
	switch fault {
	case Refuses:
		return nil, syscall.ECONNREFUSED
	case Silent:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := m.listener.Dial(ctx, "", "")
	return addressed{conn, addr}, err
}

type addressed struct {
	net.Conn
	addr string
}

func (c addressed) Write(p []byte) (int, error) {
	_, err := c.Conn.Write(bytes.Replace(p, []byte("Host: manager"), []byte("Host: "+c.addr), 1))
	return len(p), err
}

func (m *Managers) serve(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests = append(m.requests, r.Host+" "+r.URL.Path)
	fault, needed := m.faults[r.Host], m.needed
	content, found := m.blobs[strings.TrimPrefix(r.URL.Path, protocol.PathBlobs)]
	m.mu.Unlock()
	switch {
	case strings.HasPrefix(r.URL.Path, protocol.PathDamaged):
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Path == protocol.PathNeeded && fault != Lacks:
		var asked protocol.Images
		_ = json.NewDecoder(r.Body).Decode(&asked)
		asked.Images = slices.DeleteFunc(asked.Images, func(ref string) bool { return !slices.Contains(needed, ref) })
		_ = json.NewEncoder(w).Encode(asked)
	case !found || fault == Lacks:
		http.NotFound(w, r)
	case len(content) < Large:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	default:
		if content = slices.Clone(content); fault == Damages {
			content[0]++
		}
		http.ServeContent(&faulty{w, r.Context(), fault, 0}, r, "", time.Time{}, bytes.NewReader(content))
	}
}

type faulty struct {
	http.ResponseWriter
	ctx   context.Context
	fault Fault
	sent  int
}

func (w *faulty) Write(p []byte) (int, error) {
	switch {
	case w.fault == Trickles:
		select {
		case <-time.After(time.Duration(len(p)) * time.Second / (Large / 16)):
		case <-w.ctx.Done():
		}
	case w.sent < Large/2:
	case w.fault == Stalls:
		<-w.ctx.Done()
	case w.fault == Breaks:
		panic(http.ErrAbortHandler)
	}
	w.sent += len(p)
	return w.ResponseWriter.Write(p)
}
