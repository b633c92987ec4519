package proxy

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

func TestNamesAndPaths(t *testing.T) {
	r := onLoopback(t)
	table := Table{Sites: []Site{r.certificate}}
	for _, route := range []string{shop, shop + "/api", shop + "/api/v2", "only.test/public"} {
		name, _, _ := strings.Cut(route, "/")
		replica := r.replica(route, func(w http.ResponseWriter, req *http.Request) {
			fmt.Fprint(w, route, " ", req.RequestURI, ".")
		})
		table.Routes = append(table.Routes, Route{Name: name, Path: route[len(name):], Replicas: []Replica{replica}})
	}
	r.apply(table)
	conn := r.connectTLS(clientTLS("SHOP.test"))
	for _, c := range []struct{ host, path, want string }{
		{"shop.test", "/a%2Fb//c?q=%zz;x", "200 shop.test /a%2Fb//c?q=%zz;x."},
		{"Shop.TEST.:443", "/", "200 shop.test /."},
		{"shop.test", "/api", "200 shop.test/api /api."},
		{"shop.test", "/apiary", "200 shop.test /apiary."},
		{"shop.test", "/api/v2/", "200 shop.test/api/v2 /api/v2/."},
		{"shop.test", "/api/v22", "200 shop.test/api /api/v22."},
		{"shop.test", "//api/x/", "200 shop.test/api /api/x/."},
		{"shop.test", "/a|b/c%2Fd%3B%2b%26?", "200 shop.test /a|b/c%2Fd%3B%2b%26?."},
		{"shop.test", "/a^b/{x}/ü/c%2Fd", "200 shop.test /a^b/{x}/ü/c%2Fd."},
		{"shop.test", "//api/x%2F%2Fy|", "200 shop.test/api /api/x%2F%2Fy|."},
		{"shop.test", "/x/%2e%2E/api/x%2Fy", "200 shop.test/api /api/x%2Fy."},
		{"shop.test", "/x%2F..%2Fapi/y", "400 this path is ambiguous"},
		{"only.test", `/public/..\admin#/%2F`, "200 only.test/public /public/..%5Cadmin%23/%2F."},
		{"shop.test", "/api/../x", "200 shop.test /api/../x."},
		{"other.test", "https://shop.test/api?x", "200 shop.test/api /api?x."},
		{"only.test", "/admin/../public/a", "200 only.test/public /public/a."},
		{"only.test", "/public/../admin", "404"},
		{"only.test", "/public/%2e%2e/admin", "404"},
		{"only.test", "/", "404"},
		{"other.test", "/", "421"},
		{"[::1]:443", "/", "421"},
		{"shop.test/x", "/", "400"},
	} {
		expect(t, summary(ask(conn, "GET "+c.path+" HTTP/1.1\r\nHost: "+c.host+"\r\n\r\n")), c.want)
	}
}

func TestPlainPort(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.saying("a"))
	table.Sites[0].Thumbprint = "thumb"
	table.Sites = append(table.Sites, Site{Name: "new.test", Thumbprint: "print"})
	table.Routes = append(table.Routes, Route{Name: "new.test", Replicas: table.Routes[0].Replicas})
	r.apply(table)
	for _, c := range []struct{ request, host, want, location string }{
		{"GET /a%2Fb?c=d", "Shop.test:80", "308", "https://shop.test/a%2Fb?c=d"},
		{"GET /a|b/c%2Fd", shop, "308", "https://shop.test/a%7Cb/c%2Fd"},
		{"POST //other.test/", shop, "308", "https://shop.test//other.test/"},
		{"GET " + challengePath + "to-K_3n", shop, "200 to-K_3n.thumb", ""},
		{"GET " + challengePath + "token", "new.test", "200 token.print", ""},
		{"GET " + challengePath + "a<b>c", shop, "308", "https://shop.test" + challengePath + "a%3Cb%3Ec"},
		{"GET " + challengePath + "token", "other.test", "404", ""},
		{"GET /", "new.test", "503 this domain has no certificate yet", ""},
		{"GET /", "127.0.0.1", "404 no service has this domain", ""},
	} {
		resp, err := ask(r.connect(), c.request+" HTTP/1.1\r\nHost: "+c.host+"\r\n\r\n")
		expect(t, summary(resp, err), c.want)
		if err == nil && resp.Header.Get("Location") != c.location {
			t.Errorf("%s leads to %q, want %q", c.request, resp.Header.Get("Location"), c.location)
		}
	}
}

func tellOrigin(w http.ResponseWriter, r *http.Request) {
	for _, name := range []string{
		"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Real-Ip", "Forwarded", "X_forwarded_for",
	} {
		fmt.Fprint(w, strings.Join(r.Header[name], "+"), "|")
	}
}

func trusting(t Table, prefixes ...string) Table {
	for _, p := range prefixes {
		t.Trusted = append(t.Trusted, netip.MustParsePrefix(p))
	}
	return t
}

func TestForwardedHeadersCountOnlyFromListedProxies(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.replica("a", tellOrigin))
	request := head("GET /", "X-Forwarded-For: 192.0.2.1", "X-Forwarded-For: 192.0.2.2", "X-Forwarded-Proto: https",
		"X-Forwarded-Host: www.test", "X-Real-IP: 192.0.2.1", "Forwarded: for=x", "x_forwarded_for: y",
		"Connection: X-Forwarded-For")

	r.apply(trusting(table, "10.0.0.0/8"))
	expect(t, summary(ask(r.connectTLS(clientTLS(shop)), request)), "200 127.0.0.1|https|shop.test|127.0.0.1|||")
	expect(t, summary(ask(r.connect(), request)), "308")

	// A CDN that has ended TLS is not sent in circles.
	r.apply(trusting(table, "127.0.0.0/8"))
	expect(t, summary(ask(r.connect(), request)), "200 192.0.2.1, 192.0.2.2, 127.0.0.1|https|www.test|192.0.2.2|||")
	expect(t, summary(ask(r.connect(), head("GET /", "X-Forwarded-Proto: http"))), "308")
}

func TestReplicasLearnThePortOfTheClient(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.replica("a", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["X-Forwarded-Port"])
	}))
	r.apply(table)
	expect(t, summary(ask(r.connectTLS(clientTLS(shop)), head("GET /", "X-Forwarded-Port: 1"))), "200 [443]")
	expect(t, summary(ask(r.connectTLS(clientTLS(shop)), "GET / HTTP/1.1\r\nHost: shop.test:8443\r\n\r\n")), "200 [8443]")
	r.apply(trusting(table, "127.0.0.0/8"))
	expect(t, summary(ask(r.connect(), head("GET /", "X-Forwarded-Proto: https"))), "200 [443]")
	expect(t, summary(ask(r.connect(), head("GET /", "X-Forwarded-Proto: https", "X-Forwarded-Port: 444"))), "200 [444]")
}

func TestNoVisitorChoosesItsAddress(t *testing.T) {
	rs := &routes{trusted: trusting(Table{}, "10.0.0.0/8").Trusted}
	for _, name := range []string{"X-Real-IP", "Client-IP", "True-Client-IP", "CF-Connecting-IP", "Client_IP"} {
		for peer, want := range map[string]string{"192.0.2.1": "", "10.0.0.1": "192.0.2.1"} {
			req := &http.Request{Header: http.Header{"X-Forwarded-For": {"192.0.2.66, 192.0.2.1"}}}
			req.Header.Set(name, "192.0.2.66")
			rs.originOf(req, netip.MustParseAddr(peer), peer)
			if strings.Contains(name, "_") {
				want = ""
			}
			if got := req.Header.Get(name); got != want {
				t.Errorf("%s from %s is %q, want %q", name, peer, got, want)
			}
		}
	}
}

func TestTheClientIsTheLastAddressThatIsNotTrusted(t *testing.T) {
	rs := &routes{trusted: trusting(Table{}, "10.0.0.0/8").Trusted}
	for chain, want := range map[string]string{
		"":                              "10.0.0.1",
		"192.0.2.9, 192.0.2.1,10.0.0.2": "192.0.2.1",
		"[2001:db8::1]:4711":            "2001:db8::1",
		"192.0.2.9, unknown":            "10.0.0.1",
	} {
		req := &http.Request{Header: http.Header{"X-Forwarded-For": {chain}}}
		if _, got := rs.originOf(req, netip.MustParseAddr("10.0.0.1"), "10.0.0.1"); got.String() != want {
			t.Errorf("%q: got %s, want %s", chain, got, want)
		}
	}
}

func TestProxyProtocolCountsOnlyFromListedProxies(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.replica("a", tellOrigin))
	announced := func(version byte) string {
		conn := r.connectTLS(clientTLS(shop))
		from := net.TCPAddrFromAddrPort(netip.MustParseAddrPort("192.0.2.7:1234"))
		must(proxyproto.HeaderProxyFromAddrs(version, from, conn.RemoteAddr()).WriteTo(conn.NetConn()))
		return summary(ask(conn, head("GET /", "X-Forwarded-For: 192.0.2.1"))) // which the client has written
	}
	r.apply(table)
	expect(t, announced(2), "error")
	r.apply(trusting(table, "127.0.0.1/32"))
	expect(t, announced(1), "200 192.0.2.7|https|")
	expect(t, announced(2), "200 192.0.2.7|https|")
	expect(t, r.client(2).get("/"), "200 127.0.0.1|https|")
	expect(t, summary(ask(r.connect(), head("POST /", "X-Forwarded-Proto: https"))), "200 127.0.0.1|https|")
	expect(t, summary(ask(r.connect(), "PROXY nonsense\r\n"+head("GET /"))), "error")
}

func TestCertificates(t *testing.T) {
	r := onLoopback(t)
	table := r.table(r.saying("a"))
	table.Sites = append(table.Sites, Site{Name: "new.test"})
	r.apply(table)
	shown := func(config *tls.Config) string {
		conn := r.connectTLS(config)
		if err := conn.Handshake(); err != nil {
			return err.Error()
		}
		return string(pem.EncodeToMemory(&pem.Block{
			Type: "CERTIFICATE", Bytes: conn.ConnectionState().PeerCertificates[0].Raw,
		}))
	}
	expect(t, shown(clientTLS(shop)), string(r.certificate.Chain))
	for _, name := range []string{"", "other.test", "new.test"} { // there is no default certificate
		expect(t, shown(clientTLS(name)), "remote error: tls: unrecognized name")
	}
	old := clientTLS(shop)
	old.MaxVersion, old.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	expect(t, shown(old), "remote error: tls: handshake failure")

	resuming := clientTLS(shop)
	resuming.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	expect(t, summary(ask(r.connectTLS(resuming), head("GET /"))), "200 a")

	renewed, second := newCertificate(shop), newCertificate("new.test")
	table.Sites = []Site{renewed}
	r.apply(table)
	expect(t, shown(clientTLS(shop)), string(renewed.Chain))
	conn := r.connectTLS(resuming)
	if err := conn.Handshake(); err != nil || !conn.ConnectionState().DidResume {
		t.Errorf("a session was not resumed after a new table: %v", err)
	}

	table.Sites = []Site{{Name: shop, Chain: r.certificate.Chain, Key: renewed.Key}, second}
	expect(t, fmt.Sprint(r.Apply(table)), "use the certificate of shop.test")
	expect(t, shown(clientTLS(shop)), string(renewed.Chain))
	expect(t, shown(clientTLS("new.test")), string(second.Chain))
}

func FuzzCleanPath(f *testing.F) {
	for _, p := range []string{"", "*", "/a/../../b/", "//a/./b", "/a/.."} {
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, p string) {
		cleaned := cleanPath(p)
		segments := strings.Split(cleaned, "/")
		if !pathname.HasPrefix(cleaned, "") || cleaned == "" || strings.Contains(cleaned, "//") ||
			cleanPath(cleaned) != cleaned || slices.Contains(segments, "..") || slices.Contains(segments, ".") {
			t.Errorf("%q is cleaned to %q", p, cleaned)
		}
	})
}

func FuzzResolvePath(f *testing.F) {
	for _, p := range []string{"//api/x%2Fy", "/a/%2e%2e/api/|%3B", "/a%2F../api/", "/./api/%2F/..", "*"} {
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, sent string) {
		u, err := url.ParseRequestURI(sent)
		if err != nil || !pathname.HasPrefix(cleanPath(u.Path), "/api") {
			return
		}
		raw := upstream.RawPath(u)
		if !resolvePath(u, "/api") {
			if !strings.Contains(strings.ToUpper(raw), "%2F") {
				t.Errorf("%q is refused", sent)
			}
			return
		}
		for segment := range strings.SplitSeq(upstream.RawPath(u), "/") {
			if segment != "" && !slices.Contains(strings.Split(raw, "/"), segment) {
				t.Errorf("%q becomes %q", sent, upstream.RawPath(u))
			}
		}
	})
}
