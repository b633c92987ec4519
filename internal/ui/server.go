// Package ui serves the web UI of "miniswarm ui": a map of a cluster, the reasons for each placement, previews of
// changes, a timeline and lessons.
//
// A live cluster, a recording, a sandbox and a lesson are all a source: a numbered list of steps, each with the whole
// cluster after it. The page chooses a step and asks for views of it, so the server keeps nothing for a browser. The
// views have bounded sizes, however large the cluster is. The page is in the directory page: ES modules without a build
// step. page/types.js describes the responses of this package.
//
// The package also builds for WebAssembly. "make site" puts it behind the same page, with the directories site and
// internal/engine.
package ui

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/study/challenge"
)

//go:embed page
var pageFiles embed.FS

// contentPolicy lets the page load only its own files, and makes browsers refuse to turn a string into markup.
const contentPolicy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'"

// Options say which sources a server has. There is always a sandbox.
type Options struct {
	// SandboxNodes is the number of nodes in the sandbox.
	SandboxNodes int
	// Live is the cluster to watch, nil for none.
	Live *Live
}

// Server serves the page and its sources.
type Server struct {
	secret     string
	live       *Live
	lessons    []lessonFile
	challenges []*challenge.Challenge
	// scriptSteps is the budget of each request.
	scriptSteps uint64

	mu sync.Mutex
	// sources has at most one source with each id. The page opens the first.
	sources []*source
}

// New returns a server with a new secret.
func New(ctx context.Context, opts Options) (*Server, error) {
	s := &Server{secret: strings.ToLower(rand.Text()), live: opts.Live, scriptSteps: maxScriptSteps}
	var err error
	if s.lessons, err = listLessons(); err != nil {
		return nil, err
	}
	if s.challenges, err = challenge.All(); err != nil {
		return nil, err
	}
	sandbox, err := newSandbox(ctx, opts.SandboxNodes, strategyRun{})
	if err != nil {
		return nil, fmt.Errorf("cannot create the sandbox: %w", err)
	}
	s.put(sandbox)
	if s.live != nil {
		info := sourceInfo{ID: kindLive, Kind: kindLive, Title: "Live cluster", CanChange: s.live.AllowChanges}
		s.put(newSource(info))
	}
	return s, nil
}

// URL returns the address of the page, with the secret.
func (s *Server) URL(ln net.Listener) string {
	return "http://" + ln.Addr().String() + "/" + s.secret + "/"
}

// Serve serves the page and follows the live cluster until ctx ends. ln must have a loopback address.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server := &http.Server{Handler: s.authorize(s.routes()), ReadTimeout: 10 * time.Second}
	running.Go(func() {
		<-ctx.Done()
		_ = server.Close()
	})
	if s.live != nil {
		running.Go(func() { s.live.follow(ctx, s.source(kindLive)) })
	}
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve the web UI, because this machine stopped accepting its connections: %w; "+
			"run 'miniswarm ui' again", err)
	}
	return nil
}

// authorize refuses requests that do not come from the page. The secret keeps out other users of the machine. The
// checks of Host and Origin keep out other sites in the same browser. Any port is accepted, because a tunnel may change
// it.
func (s *Server) authorize(next http.Handler) http.Handler {
	next = http.StripPrefix("/"+s.secret, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", contentPolicy)
		w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "same-origin")
		w.Header().Set("Cache-Control", "no-store")
		host, origin := (&url.URL{Host: r.Host}).Hostname(), r.Header.Get("Origin")
		secret, _, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch {
		case !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback():
			http.Error(w, "The web UI is only served as localhost or 127.0.0.1. From elsewhere, use an SSH tunnel: "+
				"ssh -L PORT:127.0.0.1:PORT HOST", http.StatusForbidden)
		case origin != "" && !strings.EqualFold(origin, "http://"+r.Host):
			http.Error(w, "Requests from other sites are refused. Open the address that miniswarm ui printed.",
				http.StatusForbidden)
		case subtle.ConstantTimeCompare([]byte(secret), []byte(s.secret)) != 1:
			http.Error(w, "Open the full URL that miniswarm ui printed. It changes with each start.",
				http.StatusForbidden)
		case !hasSlash:
			http.Redirect(w, r, "/"+s.secret+"/", http.StatusFound)
		default:
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // a recording may take long to upload
			next.ServeHTTP(w, r)
		}
	})
}

// put adds a source, in place of one with the same id. It becomes the first, unless that is a real cluster: the printed
// URL keeps opening that one.
func (s *Server) put(src *source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.sources, func(old *source) bool { return old.ID == src.ID })
	at := 0
	if len(others) > 0 && others[0].isReal() {
		at = 1
	}
	s.sources = slices.Insert(others, at, src)
}

// source returns the source with an id, nil if there is none.
func (s *Server) source(id string) *source {
	for _, l := range s.lessons {
		if l.ID != id {
			continue
		}
		if lesson, err := l.run(); err == nil { // the page got the error when it opened the lesson
			return lesson.source
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, src := range s.sources {
		if src.ID == id {
			return src
		}
	}
	return nil
}
