package proxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// scripted does what a request's query says: it waits, and then responds, or begins a response of some type.
func scripted(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	wait, _ := time.ParseDuration(query.Get("wait"))
	select {
	case <-time.After(wait):
	case <-r.Context().Done():
		return
	}
	if kind := query.Get("type"); kind != "" {
		w.Header().Set("Content-Type", kind)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	if status := query.Get("trailer"); status != "" {
		w.(http.Flusher).Flush()
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", status)
	} else if status := query.Get("status"); status != "" {
		w.Header().Set("Grpc-Status", status)
	}
}

// grpcReplica is like replica, in HTTP/2.
func (r *rig) grpcReplica(task string, handle http.HandlerFunc) Replica {
	replica, ln := r.listen(task)
	server := &http.Server{Handler: handle, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(ln) }()
	r.t.Cleanup(func() { server.Close() })
	return replica
}

func grpcCall(path string, body io.Reader) *http.Request {
	req := newRequest("POST", path, body)
	req.Header.Set("Content-Type", "application/grpc")
	return req
}

// within sends a request, and gives up after limit.
func (c client) within(limit time.Duration, req *http.Request) string {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return summary(c.RoundTrip(req.WithContext(ctx)))
}

// failures returns the errors and the requests since the last call.
func (r *rig) failures() string {
	synctest.Wait()
	var sum Counts
	for _, c := range r.TakeCounts() {
		sum.Errors, sum.Requests = sum.Errors+c.Errors, sum.Requests+c.Requests
	}
	return fmt.Sprintf("%d of %d.", sum.Errors, sum.Requests)
}

func TestWhichRequestsWithoutAResponseAreErrors(t *testing.T) {
	const poll = "/?wait=25s"
	for name, c := range map[string]struct {
		before, meanwhile string // what the old and the new replica have responded
		path, accept      string
		timeout           time.Duration
		errors            int
	}{
		"it was answered before":        {before: "/", path: "/", timeout: 3 * time.Second, errors: 1},
		"only one path hangs":           {before: "/", meanwhile: "/ok", path: "/", timeout: 3 * time.Second, errors: 1},
		"nothing is answered":           {path: "/", timeout: 3 * time.Second, errors: 1},
		"the visitor leaves quickly":    {before: "/", path: "/", timeout: time.Second},
		"a long poll":                   {before: poll, path: poll, timeout: 20 * time.Second},
		"a long poll with a new target": {before: poll, path: "/?n=2", timeout: 20 * time.Second},
		"a long poll without any end":   {meanwhile: "/ok", path: "/poll", timeout: time.Hour},
		"a silent event stream":         {before: "/", path: "/", accept: "text/event-stream", timeout: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				client := r.client(2)
				r.route(r.replica("old", scripted))
				if c.before != "" {
					expect(t, client.get(c.before), "200")
				}
				r.route(r.replica("new", func(_ http.ResponseWriter, req *http.Request) {
					if req.URL.Path != "/ok" {
						<-req.Context().Done()
					}
				}))
				r.TakeCounts()
				req := newRequest("GET", c.path, nil)
				req.Header.Set("Accept", c.accept)
				ended := later(func() string { return client.within(c.timeout, req) })
				requests := 1
				if c.meanwhile != "" {
					time.Sleep(c.timeout - time.Second)
					expect(t, client.get(c.meanwhile), "200")
					requests++
				}
				expect(t, <-ended, "error")
				expect(t, r.failures(), fmt.Sprintf("%d of %d.", c.errors, requests))
			})
		})
	}
}

func TestARequestThatHangsCountsBeforeItEndsAndOnlyOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		c := r.client(2)
		r.route(r.saying("old"))
		expect(t, c.get("/"), "200")
		r.route(r.hanging("new"))
		ended := later(func() string { return c.within(time.Minute, newRequest("GET", "/", nil)) })
		time.Sleep(9 * time.Second)
		expect(t, r.failures(), "0 of 1.")
		time.Sleep(2 * time.Second)
		expect(t, r.failures(), "1 of 1.")
		<-ended
		expect(t, r.failures(), "0 of 0.")
	})
}

func TestGRPCCallsFailByTheirStatus(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.route(r.grpcReplica("a", scripted))
		c := r.client(2)
		for status := range 17 {
			want := map[int]int{2: 1, 12: 1, 13: 1, 14: 1, 15: 1}[status]
			for _, where := range []string{"status", "trailer"} {
				expect(t, summary(c.RoundTrip(grpcCall(fmt.Sprintf("/?%s=%d", where, status), nil))), "200")
				expect(t, fmt.Sprint(where, status, r.failures()), fmt.Sprint(where, status, fmt.Sprint(want, " of 1.")))
			}
		}
		expect(t, c.within(time.Minute, grpcCall("/?type=application/grpc", nil)), "error")
		expect(t, r.failures(), "0 of 1.") // the client has closed a stream

		r.route(r.grpcReplica("b", scripted))
		call := grpcCall("/?wait=1h", strings.NewReader("message"))
		call.Header.Set("Grpc-Timeout", "3S")
		expect(t, c.within(3*time.Second, call), "error")
		expect(t, r.failures(), "1 of 1.")
	})
}

func TestWhichRequestsHoldADrainingReplica(t *testing.T) {
	get := func(path string) func(io.Reader) *http.Request {
		return func(io.Reader) *http.Request { return newRequest("GET", path, nil) }
	}
	unary := func(path string) func(io.Reader) *http.Request {
		return func(io.Reader) *http.Request { return grpcCall(path, strings.NewReader("message")) }
	}
	for name, c := range map[string]struct {
		request func(endless io.Reader) *http.Request
		want    string
	}{
		"slow answer":  {get("/?wait=1h"), "[a]"},
		"download":     {get("/?type=text/csv"), "[a]"},
		"upload":       {func(b io.Reader) *http.Request { return newRequest("PUT", "/?wait=1h", b) }, "[a]"},
		"event stream": {get("/?type=text/event-stream"), "[]"},
		"events for a POST": {func(io.Reader) *http.Request {
			return newRequest("POST", "/?type=text/event-stream", strings.NewReader("prompt"))
		}, "[a]"},
		"gRPC call":          {unary("/?wait=1h"), "[a]"},
		"gRPC server stream": {unary("/?type=application/grpc"), "[a]"},
		"gRPC client stream": {func(b io.Reader) *http.Request { return grpcCall("/?wait=1h", b) }, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				a := r.replica("a", scripted)
				if strings.HasPrefix(name, "gRPC") {
					a = r.grpcReplica("a", scripted)
				}
				busy := func() string { synctest.Wait(); return fmt.Sprint(r.Busy()) }
				r.route(a)
				body, more := io.Pipe()
				defer more.Close()
				ended := later(func() string { return r.client(2).within(30*time.Second, c.request(body)) })
				time.Sleep(2 * time.Second)
				expect(t, busy(), "[]")
				a.Draining = true
				r.route(a)
				expect(t, busy(), c.want)
				time.Sleep(time.Minute)
				more.Close()
				<-ended
				expect(t, busy(), "[]")
			})
		})
	}
	inVirtualTime(t, func(t *testing.T, r *rig) {
		a := r.replica("a", echoWebSocket)
		r.route(a)
		socket := r.webSocket("/")
		a.Draining = true
		r.route(a)
		expect(t, pingPong(socket, socket)+fmt.Sprint(r.Busy()), "ping\n[]")
	})
}

func TestTheOnlyReplicaRespondsWhileItFinishesASlowRequest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		a, c := r.replica("a", scripted), r.client(2)
		r.route(a)
		slow := later(func() string { return c.get("/?wait=1m") })
		synctest.Wait()
		a.Draining = true
		r.route(a)
		expect(t, c.post("/", "order"), "200")
		late := later(func() string { return c.get("/?wait=2m") })
		expect(t, <-slow, "200")
		synctest.Wait()
		expect(t, fmt.Sprint(r.Busy()), "[]")
		r.route(a, r.saying("b"))
		expect(t, c.get("/"), "200 b")
		expect(t, <-late, "200")
	})
}
