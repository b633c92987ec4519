// Package enginemock is a server for tests that treats API versions as the releases of Docker Engine do.
package enginemock

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/versions"
)

// Release is a release of the engine with the API versions that it accepts.
type Release struct{ Version, MinAPI, MaxAPI string }

// The limits are those in daemon/config/config.go and api/common.go of moby.
var (
	Engine20  = Release{"20.10.24", "1.12", "1.41"}
	Engine26  = Release{"26.1.5", "1.24", "1.45"}
	Engine28  = Release{"28.5.2", "1.24", "1.51"}
	Engine29  = Release{"29.0.0", "1.44", "1.52"}
	Engine293 = Release{"29.3.0", "1.40", "1.54"}
)

// Server is an engine on a unix socket.
type Server struct {
	// Host is the address in the form of DOCKER_HOST.
	Host string

	release atomic.Pointer[Release]
	next    http.Handler
	http    *http.Server
}

// Start starts a server that ends with the test. The server answers /_ping and /version. next gets all other requests
// with an accepted version.
func Start(t testing.TB, r Release, next http.HandlerFunc) *Server {
	t.Helper()
	path := filepath.Join(t.TempDir(), "e")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Host: "unix://" + path, next: next}
	s.Install(r)
	s.http = &http.Server{Handler: http.HandlerFunc(s.serve)}
	go s.http.Serve(l)
	t.Cleanup(s.Stop)
	return s
}

// Install replaces the release.
func (s *Server) Install(r Release) { s.release.Store(&r) }

// Stop closes the socket and all connections.
func (s *Server) Stop() { _ = s.http.Close() }

var versionedPath = regexp.MustCompile(`^(?:/v([0-9.]+))?(/.*)`)

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	release := s.release.Load()
	w.Header().Set("Server", "Docker/"+release.Version+" (linux)")
	w.Header().Set("Api-Version", release.MaxAPI)
	w.Header().Set("Ostype", "linux")
	w.Header().Set("Content-Type", "application/json")
	m := versionedPath.FindStringSubmatch(r.URL.Path)
	refuse := func(format, limit string) {
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": fmt.Sprintf(format, m[1], limit)})
	}
	switch version, path := m[1], m[2]; {
	case version != "" && versions.LessThan(version, release.MinAPI):
		refuse("client version %s is too old. Minimum supported API version is %s, "+
			"please upgrade your client to a newer version", release.MinAPI)
	case versions.GreaterThan(version, release.MaxAPI):
		refuse("client version %s is too new. Maximum supported API version is %s", release.MaxAPI)
	case path == "/_ping":
		fmt.Fprint(w, "OK")
	case path == "/version":
		_ = json.NewEncoder(w).Encode(map[string]string{
			"Version": release.Version, "ApiVersion": release.MaxAPI, "MinAPIVersion": release.MinAPI,
		})
	default:
		s.next.ServeHTTP(w, r)
	}
}
