package proxy

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

func tellPath(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, r.RequestURI, " ", r.Header["X-Forwarded-Prefix"])
}

// withService adds a service that has these paths of the shop.
func withService(t Table, rules Rules, to Replica, paths ...string) Table {
	rules.ServiceID = "at" + paths[0]
	for _, path := range paths {
		rules.Domains = append(rules.Domains, cluster.Domain{Name: shop, Path: path})
		t.Routes = append(t.Routes, Route{Name: shop, Path: path, ServiceID: rules.ServiceID, Replicas: []Replica{to}})
	}
	t.Rules = append(t.Rules, rules)
	return t
}

func TestStripPrefix(t *testing.T) {
	r := onLoopback(t)
	to := r.replica("a", tellPath)
	table := withService(r.table(), Rules{StripPrefix: true}, to, "/app", "/é")
	r.apply(trusting(table, "127.0.0.0/8"))
	check := func(request, want string, headers ...string) {
		t.Helper()
		got := summary(ask(r.connectTLS(clientTLS(shop)), head(request, headers...)))
		expect(t, request+": "+got, request+": "+want)
	}
	for request, want := range map[string]string{
		"GET /app/": "200 / [/app]", "POST /app?a": "200 /?a [/app]", "GET /%61pp/a%2Fb|?%2F": "200 /a%2Fb|?%2F [/app]",
		"GET /%c3%a9/x": "200 /x [/%C3%A9]", "GET /app//a//b": "200 /a//b [/app]", "GET /x/../app/y": "200 /y [/app]",
		"GET /app%2Fx": "400", "GET /app/../app/x": "400", "GET /app/%2e/x": "400", "GET /app/..;/x": "400",
	} {
		check(request, want, "X-Forwarded-Prefix: /other")
	}
	check("GET /app", "200 / [/app]", "Connection: Upgrade, X-Forwarded-Prefix", "Upgrade: websocket",
		"Accept: text/html")
	check("GET /app?a", "200 /?a [/app]", "Accept: */*")
	resp := must(ask(r.connectTLS(clientTLS(shop)), head("GET /%61pp?a=%2F", "Accept: text/html,*/*")))
	expect(t, resp.Header.Get("Location")+" "+summary(resp, nil), "/app/?a=%2F 307")

	table = withService(table, Rules{Logins: annsLogin}, to, "/admin", "/app/secret")
	r.apply(withService(table, Rules{Logins: annsLogin, StripPrefix: true}, to, "/api"))
	for path, want := range map[string]string{
		"/app/admin": "400", "/app//Admin;x/y": "400", "/app/../admin": "400", "/app//secret": "401",
		"/app/Secret": "400", "/app/app/secret": "400", "/é/secret": "400", "/app/admins": "200", "/app/api": "200",
	} {
		check("GET "+path, want)
	}
	check("GET /api/admin", "200 /admin [/api]", login("ann:right"))
}

func TestRetryUsesTheNewestOptionsOnce(t *testing.T) {
	for strip, want := range map[bool]string{true: "/app/x [/app]", false: "/app/app/x []"} {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			rules := Rules{StripPrefix: true, Log: true, Headers: map[string]string{"Old": "1"}}
			r.apply(withService(r.table(), rules, refusing("a"), "/app"))
			got := later(func() string {
				resp := must(r.client(1).send("/app/app/x"))
				return fmt.Sprint(resp.Header["Old"], resp.Header["New"], summary(resp, nil))
			})
			synctest.Wait()
			rules.StripPrefix, rules.Headers = strip, map[string]string{"New": "2"}
			r.apply(withService(r.table(), rules, r.replica("b", tellPath), "/app"))
			expect(t, <-got, "[] [2]200 "+want)
		})
	}
}

func TestProbeStripsPrefix(t *testing.T) {
	r := onLoopback(t)
	to := r.replica("a", func(w http.ResponseWriter, req *http.Request) {
		expect(t, req.Header.Get("X-Forwarded-Prefix")+" "+req.Header.Get("X-Real-Ip"), "/app 127.0.0.1")
		w.Header().Set("Location", map[string]string{"/": "a%2Fb", "/a%2Fb": "/app/c?d"}[req.RequestURI])
		w.WriteHeader(map[string]int{"/": 302, "/a%2Fb": 302, "/c?d": 202}[req.RequestURI])
	})
	table := withService(r.table(), Rules{StripPrefix: true}, to, "/app")
	expect(t, fmt.Sprint(Probe(t.Context(), table, domain.Probe{Domains: table.Rules[0].Domains}, nil)), "[202]")
}

func TestRealIPCannotBeForged(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.Copy(io.Discard, req.Body)
		fmt.Fprint(w, req.Header["X-Real-Ip"], req.Header["X_real_ip"], req.Trailer)
	}))
	request := head("POST /", "X-Real-IP: 192.0.2.1", "X_Real_IP: x", "Connection: X-Real-IP", "Trailer: Sum",
		"Transfer-Encoding: chunked") + "1\r\na\r\n0\r\nSum: 1\r\nX-Real-IP: x\r\nX_Forwarded_Prefix: x\r\n\r\n"
	for trusted, want := range map[string]string{"10.0.0.0/8": "127.0.0.1", "127.0.0.0/8": "192.0.2.1"} {
		r.apply(trusting(table, trusted))
		expect(t, summary(ask(r.connectTLS(clientTLS(shop)), request)), "200 ["+want+"] [] map[Sum:[1]]")
	}
}

func TestRealIPIsAnAddress(t *testing.T) {
	r := onLoopback(t)
	r.apply(trusting(r.table(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, req.Header["X-Real-Ip"])
	})), "127.0.0.0/8"))
	for sent, want := range map[string]string{
		"": "127.0.0.1", "text": "127.0.0.1", "192.0.2.1:80": "192.0.2.1", "fe80::1%text": "fe80::1",
	} {
		expect(t, summary(ask(r.connectTLS(clientTLS(shop)), head("GET /", "X-Real-IP: "+sent))), "200 ["+want+"]")
	}
}

func TestStrippingBesideAnotherProgram(t *testing.T) {
	r := onLoopback(t)
	to := r.replica("a", tellPath)
	for _, c := range []struct{ stripping, restricted, want string }{
		{"a", "b", "200"}, {"a", "a", "400"}, {"", "b", "400"}, {"a", "", "400"},
	} {
		table := withService(r.table(), Rules{StripPrefix: true, Repository: c.stripping}, to, "/app")
		r.apply(withService(table, Rules{Logins: annsLogin, Repository: c.restricted}, to, "/api"))
		expect(t, r.client(1).get("/app/api/query"), c.want)
	}
}

func TestTheRootIsAnAliasOfAStrippedPath(t *testing.T) {
	r := onLoopback(t)
	to := r.replica("a", tellPath)
	for strip, want := range map[bool]string{true: "400", false: "200"} {
		table := withService(Table{Sites: r.table().Sites}, Rules{StripPrefix: strip}, to, "", "/v1")
		r.apply(withService(table, Rules{Logins: annsLogin}, to, "/v1/admin"))
		expect(t, r.client(1).get("/admin"), want)
		expect(t, r.client(1).get("/a//b"), "200 /a//b []")
	}
}

func TestProbeOfARedirectThatLeavesThePrefix(t *testing.T) {
	r := onLoopback(t)
	to := r.replica("a", http.RedirectHandler("/login", http.StatusFound).ServeHTTP)
	for _, c := range []struct {
		strip       bool
		other, want string
	}{{true, "/other", "[404]"}, {true, "/login", "[302]"}, {false, "/other", "[302]"}} {
		table := withService(withService(Table{}, Rules{StripPrefix: c.strip}, to, "/app"), Rules{}, to, c.other)
		expect(t, fmt.Sprint(Probe(t.Context(), table, domain.Probe{Domains: table.Rules[0].Domains}, nil)), c.want)
	}
}

func TestGRPCWithStrippingAndHeaders(t *testing.T) {
	r := onLoopback(t)
	to, ln := r.listen("a")
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.Method(stream.Context())
		prefix := metadata.ValueFromIncomingContext(stream.Context(), "x-forwarded-prefix")
		_ = stream.SetHeader(metadata.Pairs("a", "own", "b", "own"))
		return stream.SendMsg(wrapperspb.String(fmt.Sprint(method, prefix)))
	}))
	go func() { _ = server.Serve(ln) }()
	defer server.Stop()
	r.apply(withService(r.table(), Rules{StripPrefix: true, Headers: map[string]string{"A": "1", "B": ""}}, to, "/app"))
	conn := must(grpc.NewClient("passthrough:///"+r.secure.Addr().String(),
		grpc.WithTransportCredentials(credentials.NewTLS(clientTLS(shop)))))
	defer conn.Close()
	var got wrapperspb.StringValue
	var header metadata.MD
	err := conn.Invoke(t.Context(), "/app/test/Echo", wrapperspb.String(""), &got, grpc.Header(&header))
	expect(t, fmt.Sprint(got.Value, header["a"], header["b"], err), "/test/Echo[/app][1] [] <nil>")
}
