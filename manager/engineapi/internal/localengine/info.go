package localengine

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// engineInfo caches what the engine has said about itself, for the time when the engine does not respond.
type engineInfo struct {
	mu sync.Mutex

	headers   http.Header               // guarded by mu; nil until the engine has responded
	pinged    time.Time                 // guarded by mu; the last request for the headers
	responses map[string]cachedResponse // guarded by mu; by path
}

// cachedResponse is a response of the engine with its time.
type cachedResponse struct {
	response map[string]json.RawMessage
	at       time.Time
}

const (
	// pingPause is the pause before an engine that has not responded is asked for its headers again. Every request
	// waits for that response.
	pingPause = 10 * time.Second
	// maxCachedResponses limits the cache. Its keys have the API version, which clients choose.
	maxCachedResponses = 16
)

// These are variables so that tests can wait longer on a busy machine.
var (
	// GetTimeout is how long a response that merges two sources waits for the engine.
	GetTimeout = 5 * time.Second
	// PingTimeout and ShortTimeout are how long clients wait for an engine that hangs. Clients send a ping before
	// everything else, and often ask for /info next.
	PingTimeout  = time.Second
	ShortTimeout = 2 * time.Second
)

// engineHeaders are the headers that Docker adds to every response.
var engineHeaders = []string{"Api-Version", "Docker-Experimental", "Ostype", "Server"}

// storeHeaders caches the headers of a response of the engine.
func (i *engineInfo) storeHeaders(h http.Header) {
	if h.Get("Api-Version") == "" {
		return // the engine has no such endpoint
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	next := make(http.Header) // addHeaders reads the old map without the lock
	maps.Copy(next, i.headers)
	i.headers = next
	for _, k := range engineHeaders {
		if v := h.Get(k); v != "" {
			i.headers.Set(k, v)
		}
	}
}

// addHeaders adds Docker's headers to a response that lacks them.
func (i *engineInfo) addHeaders(h http.Header) {
	i.mu.Lock()
	known := i.headers
	i.mu.Unlock()
	if known == nil {
		known = http.Header{
			"Api-Version":         {apiversion.Fallback},
			"Docker-Experimental": {"false"},
			"Ostype":              {runtime.GOOS},
		}
	}
	for k, v := range known {
		if len(h[k]) == 0 {
			h[k] = v
		}
	}
	// Clients negotiate with this header, and then refuse options that the cluster does not support.
	if versions.GreaterThan(h.Get("Api-Version"), apiversion.Max) {
		h.Set("Api-Version", apiversion.Max)
	}
}

// needsPing reports whether to ask the engine for its headers now.
func (i *engineInfo) needsPing(now time.Time) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.headers != nil || now.Sub(i.pinged) < pingPause {
		return false
	}
	i.pinged = now
	return true
}

// Ping asks the engine for its headers and returns them. It waits no longer than PingTimeout.
func (e *Engine) Ping(ctx context.Context) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, PingTimeout)
	defer cancel()
	resp, err := e.Open(ctx, http.MethodHead, "/_ping", nil, nil)
	if err != nil {
		return nil, err
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	e.info.storeHeaders(resp.Header)
	return resp.Header, nil
}

// GetCached returns the engine's response at a path about itself, such as /info. If the engine does not respond within
// ShortTimeout, GetCached returns the error, and the last response with its age, or nil if there is none.
func (e *Engine) GetCached(
	ctx context.Context, path string,
) (response map[string]json.RawMessage, age time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, ShortTimeout)
	defer cancel()
	err = e.Get(ctx, path, nil, &response)
	i, now := &e.info, time.Now()
	i.mu.Lock()
	defer i.mu.Unlock()
	if err != nil {
		last := i.responses[path]
		return maps.Clone(last.response), now.Sub(last.at), err
	}
	if i.responses == nil || len(i.responses) > maxCachedResponses {
		i.responses = make(map[string]cachedResponse)
	}
	i.responses[path] = cachedResponse{maps.Clone(response), now}
	return response, 0, nil
}
