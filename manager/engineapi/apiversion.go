package engineapi

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

const maxAPIVersion = specs.MaxAPIVersion

// minAPIVersion is the first version with swarm endpoints.
const minAPIVersion = "1.24"

var versionPrefix = regexp.MustCompile(`^/v([0-9]{1,4}\.[0-9]{1,4})(/|$)`)

// originalKey is the context key of a request's originalPath.
type originalKey struct{}

// originalPath is the path as the client sent it.
type originalPath struct {
	version string // "1.41"; empty if the path has no version
	url     *url.URL
}

// stripAPIVersion removes the API version from the path, so that each endpoint has one route, and keeps the version in
// the context. All versions are accepted: to refuse old clients would break more users than it protects.
func stripAPIVersion(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		original := originalPath{url: r.URL}
		u := *r.URL
		if m := versionPrefix.FindStringSubmatch(u.Path); m != nil {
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

// withOriginalPath returns the request with the path that the client sent, to pass it on to another server.
func withOriginalPath(r *http.Request) *http.Request {
	original, ok := r.Context().Value(originalKey{}).(originalPath)
	if !ok {
		return r
	}
	r2 := r.WithContext(r.Context())
	r2.URL = original.url
	return r2
}

// apiVersion returns the client's API version, or the newest one if the path has none.
func apiVersion(r *http.Request) string {
	if original, ok := r.Context().Value(originalKey{}).(originalPath); ok && original.version != "" {
		return original.version
	}
	return maxAPIVersion
}

// versionedPath adds the client's API version to a path, for requests to the engine on behalf of the client.
func versionedPath(r *http.Request, path string) string {
	if original, ok := r.Context().Value(originalKey{}).(originalPath); ok && original.version != "" {
		return "/v" + original.version + path
	}
	return path
}
