package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// world is a cluster with a grant, a service and a task.
type world struct {
	*Log
	t *testing.T

	mu     sync.Mutex
	tables *cluster.State
	writes int
	broken error // is returned after the lines were stored
}

func newWorld(t *testing.T, grants ...cluster.Grant) *world {
	w := &world{t: t, tables: cluster.NewState()}
	svc, task := &cluster.Service{}, &cluster.Task{}
	svc.ID, svc.Spec.Name = "svc1", "shop_web"
	task.ID, task.Slot, task.ServiceAnnotations.Name = "t1", 2, "shop_web"
	for _, o := range []cluster.Object{&cluster.Cluster{FeatureLevel: 3, Grants: grants}, svc, task} {
		w.tables.Restore(o)
	}
	w.Log = New(w.snapshot, func(_ context.Context, lines []*cluster.AccessEntry) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.writes++
		events, err := w.tables.Apply(Append(w.tables.Snapshot(), lines), w.tables.Index()+1)
		if err != nil || len(events) > 0 || w.tables.Snapshot().Modified(cluster.KindAccess) != 0 {
			t.Errorf("storing lines: %v, with %d events, which wake the leader's loops", err, len(events))
		}
		return w.broken
	})
	return w
}

func (w *world) snapshot() *cluster.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tables.Snapshot()
}

// ask sends a request such as "POST /path body", whose endpoint returns err.
func (w *world) ask(who, request string, err error) {
	parts := append(strings.SplitN(request, " ", 3), "")
	ctx := caller.With(w.t.Context(), caller.Caller{Login: who})
	w.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _ = io.Copy(io.Discard, r.Body); err != nil {
			apierror.Write(w, err)
		}
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, parts[0], parts[1], strings.NewReader(parts[2])))
}

func (w *world) lines() (lines []string) {
	_ = w.Flush(w.t.Context())
	for _, e := range Entries(w.snapshot()) {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%dx %s: %s %s", e.Count, e.What, e.Result, e.Reason)))
	}
	return lines
}

var (
	ci      = cluster.Grant{Name: "ci"}
	refused = &apierror.Error{Status: http.StatusForbidden, Message: "hunter2", Field: "Mounts"}
)

func TestWhatIsLogged(t *testing.T) {
	const task = "/miniswarm/tasks/t1/engine/"
	for _, c := range []struct {
		request string
		err     error
		want    string
	}{
		{`POST /secrets/create {"Name":"db","Data":"hunter2"}`, nil, "secret create db: done"},
		{`POST /services/create {"Name":"a","DryRun":true}`, nil, "service create a: done"},
		{`POST /services/create {"Name":"a\nb\t\u001b[2J"}`, refused, `service create "a\nb\t\x1b[2J": refused Mounts`},
		{`POST /services/create {"Name":"` + strings.Repeat("a", 999) + `"}`, apierror.BadRequest("hunter2"),
			"service create " + strings.Repeat("a", 150) + "...: failed 400"},
		{"POST /services/svc1/update?version=3", nil, "service update shop_web: done"},
		{"POST /services/svc/update?rollback=previous", nil, "service rollback shop_web: done"},
		{"POST /miniswarm/services/svc1/run", nil, "service run shop_web: started"},
		{"POST " + task + "v1.44/containers/c/exec", nil, "exec in shop_web.2.t1: started"},
		{"POST " + task + "containers%2Fc%2Fexec", nil, "exec in shop_web.2.t1: started"},
		{"GET " + task + "containers/c/archive?path=/hunter2", nil, "copy from shop_web.2.t1: started"},
		{"GET " + task + "ports/5432", nil, "forward port 5432 of shop_web.2.t1: started"},
		{"GET /miniswarm/volumes/data/export", nil, "volume export data: started"},
		{`POST /miniswarm/backup {"Secret":"hunter2"}`, nil, "backup: started"},
		{`POST /miniswarm/images/pushes/p/commit {"Names":["web:1"]}`, nil, "image push web:1: done"},
		{"POST /miniswarm/stacks/shop/rollback {}", nil, "stack rollback shop: started"},
		{"POST /build?buildargs=hunter2", nil, "POST /build: done"},
		{"GET /swarm", refused, "GET /swarm: refused Mounts"},
		{"POST /miniswarm/plan", refused, "POST /miniswarm/plan: refused Mounts"},

		{"GET /services", nil, ""},
		{"GET /services/gone", apierror.New(http.StatusNotFound, "not found"), ""},
		{"POST " + task + "exec/e/resize", nil, ""},
		{"PUT /miniswarm/images/pushes/p/blobs/sha256:1", nil, ""},
		{"POST /miniswarm/stacks/shop/releases/r", nil, ""},
		{`POST /miniswarm/stacks/shop/rollback {"DryRun":true}`, nil, ""},
		{"POST /miniswarm/rebalance?dry-run=1", nil, ""},
	} {
		w, without := newWorld(t, ci), newWorld(t)
		w.ask("ann", c.request, c.err)
		if got := strings.TrimPrefix(strings.Join(w.lines(), "\n"), "1x "); got != c.want {
			t.Errorf("%.80s:\n got %s\nwant %s", c.request, got, c.want)
		}
		if without.ask("ann", c.request, c.err); without.lines() != nil || without.writes > 0 {
			t.Errorf("%.80s: a cluster without grants has stored %q", c.request, without.lines())
		}
	}
}

func TestAFloodOfRefusalsCostsAWriteASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, ci)
		go w.Run(t.Context(), slog.New(slog.DiscardHandler))
		w.ask("ann", "DELETE /services/svc1", nil)
		if synctest.Wait(); w.snapshot().Len(cluster.KindAccess) != 1 {
			t.Error("a change was not stored at once")
		}
		for i := range 300 {
			w.ask("flood", fmt.Sprint("GET /", i), refused)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(pause)
		count := 0
		for e := range w.snapshot().AccessEntries() {
			count += e.Count
		}
		if lines := len(w.lines()); w.writes > 5 || lines > 4*(waitingOthers+1) || count != 301 {
			t.Errorf("%d writes of %d lines count %d requests", w.writes, lines, count)
		}
	})
}

func TestLinesAreStoredOnceAfterAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, ci)
		w.broken = errors.New("the leader changed before it answered")
		go w.Run(t.Context(), slog.New(slog.DiscardHandler))
		for range 3 {
			w.ask("ann", "DELETE /services/svc1", nil)
			time.Sleep(pause / 3)
		}
		w.mu.Lock()
		w.broken = nil
		w.mu.Unlock()
		time.Sleep(2 * pause)
		stored := w.snapshot().Len(cluster.KindAccess)
		want := []string{"1x service rm shop_web: done", "2x service rm shop_web: done"}
		if got := w.lines(); stored != 2 || !slices.Equal(got, want) {
			t.Errorf("got %q, of which %d were stored in the background", got, stored)
		}
	})
}

func TestSendersPushOutOnlyTheirOwnLines(t *testing.T) {
	w, next := newWorld(t, ci), 0
	store := func(who string, result cluster.AccessResult, n int) {
		var lines []*cluster.AccessEntry
		for range n {
			next++
			lines = append(lines, &cluster.AccessEntry{
				ID: fmt.Sprint(next), Time: time.Unix(int64(next), 0), Who: who, Result: result,
			})
		}
		_ = w.store(t.Context(), lines)
	}
	store("ann", cluster.AccessDone, 10)
	store("ann", cluster.AccessRefused, 5)
	store("ci", cluster.AccessDone, maxStoredCarriedOut)
	store("ci", cluster.AccessRefused, 2*maxStoredCarriedOut)
	got := map[string]int{}
	for e := range w.snapshot().AccessEntries() {
		got[e.Who+" "+string(e.Result)]++
	}
	const want = "map[ann done:10 ann refused:5 ci done:4990 ci refused:995]"
	if fmt.Sprint(got) != want || w.snapshot().Object(cluster.KindAccess, fmt.Sprint(next)) == nil {
		t.Errorf("got %v, want %s with the newest line", got, want)
	}
}

func TestShortLivedContainersAreOneSender(t *testing.T) {
	w := newWorld(t, ci)
	var lines []*cluster.AccessEntry
	for i := range maxStoredCarriedOut + 10 {
		e := &cluster.AccessEntry{ID: fmt.Sprint(i), Time: time.Unix(int64(i), 0), Who: "ann", Result: cluster.AccessDone}
		if lines = append(lines, e); i >= 3 {
			e.Who = fmt.Sprintf("container %012x", i)
		}
	}
	_ = w.store(t.Context(), lines)
	if got := Entries(w.snapshot()); len(got) != maxStoredCarriedOut || got[2].Who != "ann" {
		t.Errorf("%d lines are kept, and the third is %+v", len(got), got[2])
	}
}

func TestRefusalsLeaveAChangeThatMayHaveBeenMade(t *testing.T) {
	left, hangUp := context.WithCancel(caller.With(t.Context(), caller.Caller{Login: "ci"}))
	hangUp()
	for status, want := range map[int]bool{500: true, 503: true, 400: false} {
		w := newWorld(t, ci)
		flood := func() {
			for i := range waitingOthers {
				w.ask("ci", fmt.Sprint("GET /", i), refused)
			}
		}
		flood()
		w.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })).
			ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(left, "DELETE", "/services/svc1", nil))
		for range maxStoredOthers/waitingOthers + 1 {
			_ = w.Flush(t.Context())
			flood()
		}
		if got := slices.Contains(w.lines(), "1x service rm shop_web: failed outcome-unknown"); got != want {
			t.Errorf("status %d: the line is kept: %t", status, got)
		}
	}
}
