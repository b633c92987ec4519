package engineclient

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"
)

func TestLongOperationsHoldTheirOwnSlots(t *testing.T) {
	underWay := make(chan struct{}, 2)
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "create":
			_, _ = w.Write([]byte("{}"))
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case "stop":
			underWay <- struct{}{}
			<-r.Context().Done()
		}
	}))
	defer engine.Close()
	a, err := Open("tcp://" + engine.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	expect := func(each int) {
		t.Helper()
		if len(a.calls) != 0 || len(a.pulls) != each || len(a.stops) != each {
			t.Errorf("slots are held by %d calls, %d pulls and %d stops", len(a.calls), len(a.pulls), len(a.stops))
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = a.Pull(ctx, "registry.test/app", "", func() { underWay <- struct{}{} }) })
	wg.Go(func() { _ = a.Stop(ctx, "c", nil) })
	<-underWay
	<-underWay
	expect(1)
	cancel()
	wg.Wait()
	expect(0)
}
