// Package apiversion takes the version of the Engine API off the paths of requests, and remembers it.
package apiversion

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// The versions that the server announces.
const (
	Min      = "1.24" // the first with swarm endpoints
	Max      = specs.MaxAPIVersion
	Fallback = "1.41" // until the engine has responded for the first time
)

// Prefix matches the version at the beginning of a path.
var Prefix = regexp.MustCompile(`^/v([0-9]{1,4}\.[0-9]{1,4})(/|$)`)

// originalKey is the context key of a request's originalPath.
type originalKey struct{}

// originalPath is the path as the client sent it.
type originalPath struct {
	version string // "1.41"; empty if the path has no version
	url     *url.URL
}

// Strip removes the API version from the path, so that each endpoint has one route, and keeps the version in
// the context. All versions are accepted: to refuse old clients would break more users than it protects.
func Strip(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		original := originalPath{url: r.URL}
		u := *r.URL
		if m := Prefix.FindStringSubmatch(u.Path); m != nil {
			original.version = m[1]
			skip := len(m[0]) - len(m[2])
			u.Path = "/" + strings.TrimPrefix(u.Path[skip:], "/")
			if u.RawPath != "" { // the prefix has no escaped characters: it is as long in RawPath
				u.RawPath = "/" + strings.TrimPrefix(u.RawPath[skip:], "/")
			}
		}
		r2 := r.WithContext(context.WithValue(r.Context(), originalKey{}, original))
		r2.URL = &u
		next.ServeHTTP(w, r2)
	})
}

// Restore returns the request with the path that the client sent, to pass it on to another server.
func Restore(r *http.Request) *http.Request {
	original, ok := r.Context().Value(originalKey{}).(originalPath)
	if !ok {
		return r
	}
	r2 := r.WithContext(r.Context())
	r2.URL = original.url
	return r2
}

// Of returns the client's API version, or the newest one if the path has none.
func Of(r *http.Request) string {
	if original, ok := r.Context().Value(originalKey{}).(originalPath); ok && original.version != "" {
		return original.version
	}
	return Max
}

// Path adds the client's API version to a path, for requests to the engine on behalf of the client.
func Path(r *http.Request, path string) string {
	if original, ok := r.Context().Value(originalKey{}).(originalPath); ok && original.version != "" {
		return "/v" + original.version + path
	}
	return path
}
