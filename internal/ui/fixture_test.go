package ui

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/study/recording"
)

const (
	// markup stands for text from users.
	markup = "<img src=x onerror=alert(1)>"
	// atEnd is a query for the last step.
	atEnd = "?step=1000000"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runLessons returns the numbered lessons.
func runLessons(t testing.TB) (all []*lesson) {
	t.Helper()
	files, err := listScenarios()
	must(t, err)
	for _, file := range files {
		l, err := file.run()
		must(t, err)
		all = append(all, l)
	}
	return all
}

// site is a running server.
type site struct {
	*Server
	t   testing.TB
	url string
}

func serve(t testing.TB, opts Options) *site {
	t.Helper()
	server, err := New(t.Context(), opts)
	must(t, err)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	ended := make(chan error)
	go func() { ended <- server.Serve(t.Context(), ln) }()
	t.Cleanup(func() { must(t, <-ended) })
	return &site{server, t, server.URL(ln)}
}

// try posts a form, or sends a GET request without one.
func try[T any](s *site, path string, f form) (answer T, err error) {
	s.t.Helper()
	method, body := http.MethodGet, &bytes.Buffer{}
	if f != nil {
		method = http.MethodPost
		must(s.t, json.NewEncoder(body).Encode(f))
	}
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.url+"api/"+path, body)
	must(s.t, err)
	resp, err := http.DefaultClient.Do(req)
	must(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(s.t, err)
	if resp.StatusCode != http.StatusOK {
		return answer, fmt.Errorf("%s: %s", resp.Status, text)
	}
	err = json.Unmarshal(text, &answer)
	return answer, err
}

func call[T any](s *site, path string, f form) T {
	s.t.Helper()
	answer, err := try[T](s, path, f)
	must(s.t, err)
	return answer
}

// change makes a change at the end of the sandbox.
func (s *site) change(f form) {
	s.t.Helper()
	call[string](s, "sources/sandbox/apply"+atEnd, f)
}

// record returns the history of the sandbox as a recording.
func (s *site) record() []byte {
	var file bytes.Buffer
	w := recording.NewWriter(&file, []byte("key"))
	for _, frame := range s.source(kindSandbox).at(maxSteps).frames {
		must(s.t, w.Write(frame))
	}
	return file.Bytes()
}

// fakeManager offers a sandbox as a live cluster.
type fakeManager struct {
	client.APIClient
	cluster *source
	streams sync.WaitGroup
	// overloaded makes the stats show problems.
	overloaded bool
	// hung is held while the streams are to send nothing.
	hung sync.RWMutex
}

func newFakeManager(t *testing.T) *fakeManager {
	sandbox, err := newSandbox(t.Context(), 5, strategyRun{})
	must(t, err)
	m := &fakeManager{cluster: sandbox}
	t.Cleanup(m.streams.Wait)
	return m
}

func (m *fakeManager) serve(t *testing.T, allowChanges bool) *site {
	s := serve(t, Options{SandboxNodes: 1, Live: &Live{Client: m, Open: m.open, AllowChanges: allowChanges}})
	live := s.source(kindLive)
	var seen timeline
	for after := -1; live.latest().Index() < m.cluster.latest().Index(); after += len(seen.Steps) {
		if seen = live.timeline(t.Context(), after, seen.Revision); seen.Problem != "" {
			t.Fatal(seen.Problem)
		}
	}
	return s
}

func (m *fakeManager) open(ctx context.Context, path string, _ http.Header) (io.ReadCloser, error) {
	if answer := m.response(path); answer != nil {
		return answer, nil
	}
	if strings.HasPrefix(path, "/miniswarm/tasks/") {
		var logs bytes.Buffer
		fmt.Fprintln(stdcopy.NewStdWriter(&logs, stdcopy.Stdout), "a=b listening on :5432")
		fmt.Fprintln(stdcopy.NewStdWriter(&logs, stdcopy.Stdout), "a=b GET", markup)
		return io.NopCloser(&logs), nil
	}
	if id, _, ok := strings.Cut(strings.TrimPrefix(path, "/miniswarm/services/"), "/logs?"); ok {
		return m.logs(id), nil
	}
	r, pipe := io.Pipe()
	m.streams.Go(func() {
		w := recording.NewWriter(pipe, []byte("key"))
		var news timeline
		var err error
		for after := -1; err == nil && ctx.Err() == nil; after += len(news.Steps) {
			m.hung.RLock()
			_, err = pipe.Write([]byte("\n"))
			if m.hung.RUnlock(); err != nil {
				break
			}
			poll, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			news = m.cluster.timeline(poll, after, news.Revision)
			cancel()
			for _, step := range news.Steps {
				err = errors.Join(err, w.Write(m.cluster.at(step.Number).frame()))
			}
		}
		pipe.CloseWithError(err)
	})
	return r, nil
}

func (m *fakeManager) NodeInspectWithRaw(_ context.Context, id string) (swarm.Node, []byte, error) {
	return m.cluster.latest().Node(id).Node, nil, nil
}

func (m *fakeManager) NodeUpdate(ctx context.Context, id string, _ swarm.Version, spec swarm.NodeSpec) error {
	return m.cluster.apply(ctx, maxSteps, &change{nodeID: id, editNode: func(old *swarm.NodeSpec) { *old = spec }})
}

// logs returns a line of two replicas. The second wrote first, and did not end its line.
func (m *fakeManager) logs(serviceID string) io.ReadCloser {
	var logs bytes.Buffer
	for i, end := range []string{"", "\r\n"} {
		for t := range m.cluster.latest().TasksOfSlot(serviceID, 2-i) {
			fmt.Fprintf(stdcopy.NewStdWriter(&logs, stdcopy.Stderr),
				"a=b,com.docker.swarm.task.id=%s,z=1 \x1b[31mGET\x1b[0m %s%s", t.ID, markup, end)
		}
	}
	return io.NopCloser(&logs)
}
