package proxy

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

func TestProbesTakeTurns(t *testing.T) {
	r := onLoopback(t)
	var open atomic.Int32
	slow := r.replica("slow", func(w http.ResponseWriter, _ *http.Request) {
		defer open.Add(-1)
		if open.Add(1) > 2 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		time.Sleep(10 * time.Millisecond)
	})
	req := domain.Probe{Domains: slices.Repeat([]cluster.Domain{{Name: shop}}, 20)}
	got := probeAll(t.Context(), r.table(slow), req, nil, 2)
	if !slices.Equal(got, slices.Repeat([]int{200}, 20)) {
		t.Errorf("statuses: %v", got)
	}
}

func TestProbeGetsWhatAVisitorWould(t *testing.T) {
	r := onLoopback(t)
	app := r.replica("app", func(w http.ResponseWriter, req *http.Request) {
		if to, ok := strings.CutPrefix(req.URL.Path, "/to"); ok {
			http.Redirect(w, req, strings.Replace(to, "/away", "https://other.test", 1), http.StatusFound)
		} else if req.URL.Path == "/session" && len(req.Cookies()) == 0 {
			http.SetCookie(w, &http.Cookie{Name: "id", Value: "1", Secure: true})
			http.Redirect(w, req, "http://"+shop+"/session", http.StatusFound)
		} else if req.URL.Path == "/loop" {
			http.Redirect(w, req, "/loop", http.StatusFound)
		} else if status, err := strconv.Atoi(req.URL.Path[1:]); err == nil {
			w.WriteHeader(status)
		} else if req.Host != shop || req.Header.Get("X-Forwarded-Proto") != "https" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	foreign := r.replica("foreign", func(http.ResponseWriter, *http.Request) { t.Error("another service was asked") })
	shared := r.table(app)
	shared.Routes = append(shared.Routes,
		Route{Name: shop, Path: "/admin", ServiceID: "t", Replicas: []Replica{foreign}})
	nobody := []netip.Prefix{netip.MustParsePrefix("192.0.2.1/32")}
	for name, c := range map[string]struct {
		table Table
		path  string
		want  int
	}{
		"a page":                        {r.table(app), "", 200},
		"an error":                      {r.table(app), "/500", 500},
		"behind a password":             {r.ruled(Rules{Logins: annsLogin}, app), "", 200},
		"behind a list of clients":      {r.ruled(Rules{Allow: nobody}, app), "", 200},
		"rules that cannot be read":     {r.ruled(Rules{Closed: true}, app), "", outcome.Blocked},
		"no replica":                    {r.table(), "", outcome.NoConnection},
		"one replica fails":             {r.table(r.raw("mute", ""), app), "", 200},
		"a redirect to an error":        {r.table(app), "/to/500", 500},
		"a redirect to another name":    {r.table(app), "/to/away/500", 302},
		"a redirect to another service": {shared, "/to/admin", 302},
		"redirects without end":         {r.table(app), "/loop", outcome.RedirectLoop},
		"a redirect that sets a cookie": {r.table(app), "/session", 200},
		"no route":                      {Table{}, "", outcome.NoConnection},
	} {
		if c.path != "" { // the service has that path, too
			own := c.table.Routes[0]
			own.Path = c.path
			c.table.Routes = append(c.table.Routes, own)
		}
		if got := probeOne(t.Context(), c.table, cluster.Domain{Name: shop, Path: c.path}); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}

	unrouted := cluster.Domain{Name: shop, Path: "/new"}
	if got := probeOne(t.Context(), r.table(foreign), unrouted); got != outcome.NoConnection {
		t.Errorf("a path that the table lacks has the status %d", got)
	}

	ctx, giveUp := context.WithCancel(t.Context())
	hangs := r.replica("hangs", func(_ http.ResponseWriter, req *http.Request) { giveUp(); <-req.Context().Done() })
	if got := probeOne(ctx, r.table(hangs), cluster.Domain{Name: shop}); got != 0 {
		t.Errorf("a replica that hangs has the status %d", got)
	}
}

func TestProbeOfAServerThatSpeaksOnlyGRPC(t *testing.T) {
	r := onLoopback(t)
	probe := func(to Replica) int { return probeOne(t.Context(), r.table(to), cluster.Domain{Name: shop}) }
	for code, want := range map[codes.Code]int{
		codes.OK: outcome.GRPC, codes.Unimplemented: outcome.GRPC, codes.Unauthenticated: outcome.GRPC,
		codes.Unavailable: outcome.NoConnection,
	} {
		replica, ln := r.listen(code.String())
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			if err := stream.RecvMsg(new(wrapperspb.StringValue)); err != nil {
				t.Errorf("the call has no valid message: %v", err)
			}
			return status.Error(code, "")
		}))
		go func() { _ = server.Serve(ln) }()
		if got := probe(replica); got != want {
			t.Errorf("%s: got %d, want %d", code, got, want)
		}
		server.Stop()
	}
	if got := probe(r.raw("mute", "")); got != outcome.NoConnection {
		t.Errorf("a replica that closes all connections: got %d", got)
	}
}

func probeOne(ctx context.Context, t Table, d cluster.Domain) int {
	return Probe(ctx, t, domain.Probe{Domains: []cluster.Domain{d}}, nil)[0]
}
