package ui

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/study/challenge"
)

// This file routes the web UI's HTTP API. A source is the timeline of one cluster: live, recorded, a lesson or a
// sandbox (a simulation that the user can change). Most requests name a source and a step, and get a JSON view of that
// moment. A trial is a run of a custom or built-in placement strategy (strategies.go).

var errReadOnly = errors.New("this view can preview changes but not make them; " +
	"to change a live cluster, run 'miniswarm ui --allow-changes'")

var errNoResponseYet = errors.New("the cluster has not responded yet; the web UI keeps trying")

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	page, _ := fs.Sub(pageFiles, "page") // fails only for an invalid name
	mux.Handle("GET /", http.FileServerFS(page))
	mux.Handle("GET /api/", s.API())
	mux.Handle("POST /api/", s.API())
	return mux
}

// API returns the handler of the page's requests, whose paths begin with /api/. Unlike Serve, it does not authenticate
// clients.
func (s *Server) API() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /api/catalog", endpoint(s.catalog))
	for _, l := range s.lessons {
		mux.Handle("GET /api/lessons/"+l.ID, endpoint(func(*http.Request) (any, error) { return l.run() }))
	}
	mux.Handle("POST /api/recording", endpoint(func(r *http.Request) (any, error) {
		return kindRecording, s.AddRecording(r.Context(), r.URL.Query().Get("name"), r.Body)
	}))
	mux.Handle("POST /api/link", endpoint(func(r *http.Request) (any, error) {
		text, err := io.ReadAll(io.LimitReader(r.Body, maxLinkLength+1))
		if err != nil {
			return nil, err
		}
		return s.openLink(r.Context(), string(text), "")
	}))
	mux.Handle("POST /api/run", withStrategyRun(s.runScript))
	mux.Handle("POST /api/challenges/{id}", withStrategyRun(s.gradeChallenge))
	mux.Handle("POST /api/figures", withStrategyRun(measureSandbox))
	if s.live != nil {
		s.addLiveRoutes(mux)
	}
	mux.Handle("GET /api/sources/{source}/timeline", s.withSource(func(r *http.Request, src *source) (any, error) {
		after, err1 := intParameter(r, "after")
		revision, err2 := intParameter(r, "revision")
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		return src.timeline(r.Context(), after, revision), nil
	}))
	for name, view := range map[string]func(*http.Request, *moment) any{
		"map":     func(r *http.Request, m *moment) any { return m.clusterMap(r.URL.Query()) },
		"find":    func(r *http.Request, m *moment) any { return m.find(r.FormValue("text")) },
		"node":    func(r *http.Request, m *moment) any { return m.nodeDetails(r.FormValue("id")) },
		"service": func(r *http.Request, m *moment) any { return m.serviceDetails(r.FormValue("id")) },
		"volumes": func(_ *http.Request, m *moment) any { return volumesOf(m.volumes(), nil) },
		"task": func(r *http.Request, m *moment) any {
			return m.taskDetails(r.FormValue("id"), r.FormValue("nodeFilter"))
		},
	} {
		mux.Handle("GET /api/sources/{source}/"+name,
			s.withMoment(func(r *http.Request, m *moment) (any, error) { return view(r, m), nil }))
	}
	mux.Handle("GET /api/sources/{source}/charts", s.withMoment(func(r *http.Request, m *moment) (any, error) {
		minutes, err := intParameter(r, "minutes")
		if err != nil {
			return nil, err
		}
		return m.simulatedCharts(selection{r.FormValue("kind"), r.FormValue("id")}, time.Duration(minutes)*time.Minute), nil
	}))
	mux.Handle("POST /api/sources/{source}/preview", s.withMoment(func(r *http.Request, m *moment) (any, error) {
		c, err := readChange(r.Body, m.snap)
		if err != nil {
			return nil, err
		}
		return m.preview(r.Context(), c, r.URL.Query())
	}))
	mux.Handle("POST /api/sources/{source}/apply", s.withMoment(s.apply))
	mux.Handle("POST /api/sources/{source}/copy", s.withMoment(func(_ *http.Request, m *moment) (any, error) {
		sandbox := m.copyToSandbox()
		s.put(sandbox)
		return sandbox.ID, nil
	}))
	return s.withBudget(mux)
}

// addLiveRoutes adds what only a live cluster has, and only for the present.
func (s *Server) addLiveRoutes(mux *http.ServeMux) {
	about := func(r *http.Request) selection { return selection{r.FormValue("kind"), r.FormValue("id")} }
	for name, response := range map[string]endpoint{
		"logs": func(r *http.Request) (any, error) {
			return s.live.logs(r.Context(), s.source(kindLive).latest(), about(r), r.FormValue("search"))
		},
		"load": func(r *http.Request) (any, error) {
			present, err := s.live.load(r.Context(), strings.Split(r.FormValue("nodes"), ","))
			if err == nil {
				m := s.source(kindLive).at(math.MaxInt)
				s.live.addProblems(r.Context(), m, &present)
				s.live.addCertificates(r.Context(), m, &present)
			}
			return present, err
		},
		"volumes": func(r *http.Request) (any, error) { return s.live.volumes(r.Context()) },
		"stacks":  func(r *http.Request) (any, error) { return s.live.stacks(r.Context()) },
		"charts": func(r *http.Request) (any, error) {
			minutes, err := intParameter(r, "minutes")
			if err != nil {
				return nil, err
			}
			m := s.source(kindLive).at(math.MaxInt)
			if m == nil {
				return nil, errNoResponseYet
			}
			return s.live.charts(r.Context(), m, about(r), time.Duration(minutes)*time.Minute)
		},
	} {
		mux.Handle("GET /api/"+name, response)
	}
}

// endpoint responds with JSON, or with an error as plain text that the page shows.
type endpoint func(*http.Request) (any, error)

func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, err := e(r)
	switch {
	case errors.Is(err, errReadOnly):
		http.Error(w, err.Error(), http.StatusForbidden)
	case err != nil:
		http.Error(w, plainText(err), http.StatusBadRequest)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response) // fails if the browser has gone
	}
}

func (s *Server) withSource(respond func(*http.Request, *source) (any, error)) endpoint {
	return func(r *http.Request) (any, error) {
		src := s.source(r.PathValue("source"))
		if src == nil {
			return nil, errors.New("'miniswarm ui' no longer has what this tab shows, as happens when it is " +
				"restarted; reload the page to start over")
		}
		return respond(r, src)
	}
}

func (s *Server) withMoment(respond func(*http.Request, *moment) (any, error)) endpoint {
	return s.withSource(func(r *http.Request, src *source) (any, error) {
		number, err := intParameter(r, "step")
		if err != nil {
			return nil, err
		}
		m := src.at(number)
		if m == nil {
			return nil, errNoResponseYet
		}
		return respond(r, m)
	})
}

func intParameter(r *http.Request, name string) (int, error) {
	n, err := strconv.ParseInt(r.URL.Query().Get(name), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("the web UI sent the invalid parameter %s=%q; this is a bug in miniswarm, "+
			"please report it and reload the page", name, r.URL.Query().Get(name))
	}
	return int(n), nil
}

type catalog struct {
	Sources    []listedSource         `json:"sources"`
	Lessons    []lessonInfo           `json:"lessons"`
	Challenges []*challenge.Challenge `json:"challenges"`
}

type listedSource struct {
	sourceInfo
	Link string `json:"link"`
}

func (s *Server) catalog(*http.Request) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := catalog{Challenges: s.challenges}
	for _, src := range s.sources {
		c.Sources = append(c.Sources, listedSource{src.sourceInfo, src.linkText()})
	}
	for _, l := range s.lessons {
		c.Lessons = append(c.Lessons, l.lessonInfo)
	}
	return c, nil
}

func (s *Server) apply(r *http.Request, m *moment) (any, error) {
	if !m.source.CanChange {
		return nil, errReadOnly
	}
	c, err := readChange(r.Body, m.snap)
	if err != nil {
		return nil, err
	}
	switch {
	case m.source.Kind != kindLive:
		return c.title, m.source.apply(r.Context(), m.number, c)
	case m.source.problem() != "":
		return nil, errors.New("nothing was changed, because no leader can be reached; try again when it is back")
	}
	return c.title, s.live.apply(r.Context(), c)
}
