package proxy

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

func TestWildcards(t *testing.T) {
	const wildcard = "*.w.test"
	r := onLoopback(t)
	table := r.table()
	for _, d := range [][3]string{
		{wildcard, "", "all"}, {wildcard, "/admin", "admin"}, {"a.w.test", "/api", "api"}, {"b.w.test", "", "b"},
	} {
		table.Routes = append(table.Routes,
			Route{Name: d[0], Path: d[1], ServiceID: d[2], Replicas: []Replica{r.saying(d[2])}})
	}
	table.Rules = []Rules{{
		ServiceID: "admin", Domains: []cluster.Domain{{Name: wildcard, Path: "/admin"}},
		Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")},
	}, {
		ServiceID: "all", Domains: []cluster.Domain{{Name: wildcard}, {Name: "w.test"}},
		Redirects: []cluster.Domain{{Name: "*.old.test"}},
	}}
	site := newCertificate(wildcard)
	site.Thumbprint = "print"
	table.Sites = append(table.Sites, site, newCertificate("b.w.test"), Site{Name: "a.w.test", Thumbprint: "print"})
	r.apply(table)

	bothVersions(t, func(t *testing.T, version int) {
		c := r.client(version) // all names share a connection, as in a browser
		for url, want := range map[string]string{
			"c.w.test/": "200 all", "C.w.test.:443/": "200 all", "c.w.test/api": "200 all", "c.w.test/admin": "403",
			"a.w.test/api": "200 api", "a.w.test/": "200 all", "a.w.test/admin": "403", "a.w.test/Admin": "400",
			"b.w.test/admin": "200 b", "c.old.test/": "308",
			"w.test/": "421", ".w.test/": "421", "*.w.test/": "421", "c.c.w.test/": "421", "c'c.w.test/": "421",

			strings.Repeat("c", 64) + ".w.test/": "421",
			"a.w.test" + challengePath + "t":     "200 t.print",
			"c.w.test" + challengePath + "t":     "200 all",
		} {
			host, path, _ := strings.Cut(url, "/")
			req := newRequest("GET", "/"+path, nil)
			req.Host = host
			got := summary(c.RoundTrip(req))
			if !strings.HasPrefix(got, want) || want == "308" && !strings.Contains(got, "https://w.test") {
				t.Errorf("%s: got %q, want %q", url, got, want)
			}
		}
	})
	for name, want := range map[string]string{"a.w.test": wildcard, "b.w.test": "b.w.test", "c.w.test": wildcard} {
		conn := r.connectTLS(clientTLS(name))
		if err := conn.Handshake(); err != nil {
			t.Fatal(err)
		}
		expect(t, conn.ConnectionState().PeerCertificates[0].DNSNames[0], want)
	}
}

func TestAProbeReachesTheWildcardsOwnService(t *testing.T) {
	r := onLoopback(t)
	own := r.replica("own", func(w http.ResponseWriter, req *http.Request) {
		expect(t, req.Host, "miniswarm-check.w.test")
		w.WriteHeader(http.StatusAccepted)
	})
	table := Table{Routes: []Route{
		{Name: "*.w.test", ServiceID: "own", Replicas: []Replica{own}},
		{Name: "miniswarm-check.w.test", ServiceID: "other", Replicas: []Replica{r.saying("other")}},
	}}
	got := Probe(t.Context(), table, domain.Probe{Domains: []cluster.Domain{{Name: "*.w.test"}}}, nil)
	if got[0] != http.StatusAccepted {
		t.Errorf("got %v", got)
	}
}
