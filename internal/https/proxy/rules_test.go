package proxy

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/crypto/bcrypt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

var annsLogin = map[string]string{"ann": string(must(bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)))}

func login(userAndPassword string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(userAndPassword))
}

// ruled returns the table of a shop with rules.
func (r *rig) ruled(rules Rules, replicas ...Replica) Table {
	t := r.table(replicas...)
	if rules.ServiceID = "s"; rules.Domains == nil {
		rules.Domains = []cluster.Domain{{Name: shop}}
	}
	t.Rules = []Rules{rules}
	return t
}

// send gets a path with headers such as "Accept: text/html".
func (c client) send(path string, headers ...string) (*http.Response, error) {
	req := newRequest("GET", path, nil)
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if req.Header.Add(name, value); name == "Host" {
			req.Host = value
		}
	}
	return c.RoundTrip(req)
}

func TestPassword(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		r := onLoopback(t)
		table := r.ruled(Rules{Logins: annsLogin}, r.replica("a", func(w http.ResponseWriter, req *http.Request) {
			fmt.Fprintf(w, "in [%s]", req.Header.Get("Authorization"))
		}))
		table.Sites[0].Thumbprint = "print"
		r.apply(table)
		c := r.client(version)
		resp := must(c.send("/"))
		expect(t, resp.Header.Get("WWW-Authenticate")+summary(resp, nil), `Basic realm="shop.test", charset="UTF-8"401`)
		expect(t, summary(c.send("/", login("ann:right"))), "200 in []")
		for _, header := range []string{
			login("ann:wrong"), login("bob:right"), login(":"), "Authorization: Bearer x", "Host: SHOP.test.:443",
		} {
			expect(t, summary(c.send("/", header)), "401")
		}
		expect(t, c.post("/", "order"), "401")
		expect(t, c.get(challengePath+"../../x"), "401")
		expect(t, c.get(challengePath+"token"), "200 token.print")
		expect(t, summary(ask(r.connect(), head("GET "+challengePath+"token"))), "200 token.print")
		expect(t, summary(ask(r.connect(), head("GET /", login("ann:right")))), "308")
		for _, request := range []string{
			head("GET /", "Connection: Upgrade", "Upgrade: websocket"), head("GET https://SHOP.test/"), head("GET *"),
		} {
			expect(t, summary(ask(r.connectTLS(clientTLS(shop)), request)), "401")
		}
	})
}

func TestAllowedClients(t *testing.T) {
	r := onLoopback(t)
	table := r.ruled(Rules{Allow: []netip.Prefix{
		netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/32"),
	}}, r.saying("a"))
	r.apply(table)
	expect(t, summary(r.client(1).send("/", "X-Forwarded-For: 192.0.2.1")), "403")
	table.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	r.apply(table)
	for chain, want := range map[string]string{
		"192.0.2.1": "200", "::ffff:192.0.2.1": "200", "[2001:db8::1]:5": "200", "198.51.100.1, 192.0.2.1": "200",
		"192.0.2.1, 198.51.100.1": "403", "2001:db9::1": "403", "unknown": "403",
	} {
		forwarded := "X-Forwarded-For: " + chain
		expect(t, summary(r.client(2).send("/", forwarded)), want)
		expect(t, summary(ask(r.connect(), head("GET /", forwarded, "X-Forwarded-Proto: https"))), want)
	}
}

func TestNoSpellingReachesARestrictedPathThroughAnotherService(t *testing.T) {
	r := onLoopback(t)
	table := r.ruled(Rules{Logins: annsLogin, Domains: []cluster.Domain{{Name: shop, Path: "/admin"}}})
	table.Routes = []Route{
		{Name: shop, ServiceID: "open", Replicas: []Replica{r.saying("open")}},
		{Name: shop, Path: "/admin", ServiceID: "s", Restricted: true, Behind: []Replica{r.saying("guarded")}},
		{Name: shop, Path: "/admin/help", ServiceID: "open", Replicas: []Replica{r.saying("help")}},
	}
	r.apply(table)
	for want, paths := range map[string]string{
		"200 open": "/ /administer /x/admin /a;b /a%2fb /a..b/.well-known /%25",
		"200 help": "/admin/help/x",
		"401":      "/admin /admin/ //admin /./admin /x/../admin /%61dmin /admin%2fx /%2e/admin",
		"400": `/Admin /%2fadmin /admin;x /;x/admin /;a%2fb/admin /admin\x /\admin /%5cadmin /x/..;/admin ` +
			`/admin/../x /admin. ` +
			`/admin%20 /admin%00 /%2561dmin /x/%252e%252e/admin /x\y/../admin;a /admin/help/..;/x /admin%3f /admin#x`,
	} {
		for path := range strings.FieldsSeq(paths) {
			if got := summary(ask(r.connectTLS(clientTLS(shop)), head("GET "+path))); !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
	}
	expect(t, summary(r.client(2).send("/admin/x", login("ann:right"))), "200 guarded")
}

func FuzzLoosely(f *testing.F) {
	f.Add("/a;b/%2e%2E\\c")
	f.Fuzz(func(t *testing.T, path string) {
		u, err := url.ParseRequestURI(path)
		if read, climbs := lenientPath(path); err == nil && path[0] == '/' &&
			pathname.HasPrefix(cleanPath(u.Path), "/admin") && !climbs && !pathname.HasPrefix(read, "/admin") {
			t.Errorf("%q is read as %q", path, read)
		}
	})
}

func TestARestrictedRouteIsClosedWithoutItsRules(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		c, table := r.client(1), r.table()
		table.Routes[0].Restricted, table.Routes[0].Behind = true, []Replica{r.saying("a")}
		for _, rules := range [][]Rules{nil, r.ruled(Rules{Compress: true}).Rules, r.ruled(Rules{Closed: true}).Rules} {
			table.Rules = rules
			r.apply(table)
			expect(t, c.get("/"), "503")
		}

		// A request that waits for the rules meets them.
		table.Rules = nil
		r.apply(table)
		waiting := later(func() string { return c.get("/") })
		synctest.Wait()
		table.Rules = r.ruled(Rules{Logins: annsLogin}).Rules
		r.apply(table)
		expect(t, <-waiting, "401")
	})
}

func TestRedirectedNames(t *testing.T) {
	r := onLoopback(t)
	for _, c := range []struct{ domainPath, asked, want string }{
		{"", "/a%2Fb?c=d&e", "/a%2Fb?c=d&e"}, {"", "//other.test", "//other.test"},
		{"/shop", "/shop/a", "/shop/a"}, {"/shop", "/?a", "/shop/?a"},
	} {
		r.apply(r.ruled(Rules{
			Domains:   []cluster.Domain{{Name: shop, Path: c.domainPath, Port: 8000}, {Name: "second.test"}},
			Redirects: []cluster.Domain{{Name: "www.shop.test"}}, Logins: annsLogin,
		}))
		resp := must(r.client(2).send(c.asked, "Host: WWW.shop.test"))
		expect(t, resp.Header.Get("Location")+" "+summary(resp, nil), "https://shop.test"+c.want+" 308")
	}
}

func TestUnavailablePage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		c, rules := r.client(1), Rules{Page: []byte("\ufeff<p>Back soon")}
		r.apply(r.ruled(rules, refusing("a")))
		resp := must(c.send("/"))
		expect(t, resp.Header.Get("Content-Type")+" "+summary(resp, nil), "text/html; charset=utf-8 503 <p>Back soon")

		r.apply(r.ruled(Rules{Page: []byte("\xff\xfe<\x00p\x00>\x00\xfc\x00")}, refusing("a")))
		resp = must(c.send("/"))
		expect(t, resp.Header.Get("Content-Type")+" "+summary(resp, nil), "text/html; charset=utf-8 503 <p>ü")

		r.apply(r.ruled(rules, r.replica("b", func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Content-Type", "text"+req.URL.Path)
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, "own")
		})))
		expect(t, summary(c.send("/plain", "Accept: text/html,*/*")), "503 <p>Back soon")
		expect(t, summary(c.send("/html", "Accept: text/html,*/*")), "503 own")
		expect(t, c.get("/plain"), "503 own")

		rules.Stopped, rules.Logins = true, annsLogin
		r.apply(r.ruled(rules))
		began := time.Now()
		expect(t, c.get("/"), "401")
		if expect(t, summary(c.send("/", login("ann:right"))), "503 <p>Back soon"); time.Since(began) > 0 {
			t.Errorf("the page of a stopped service took %s", time.Since(began))
		}
	})
}

func decoded(resp *http.Response) io.Reader {
	switch resp.Header.Get("Content-Encoding") {
	case "gzip":
		return must(gzip.NewReader(resp.Body))
	case "zstd":
		return must(zstd.NewReader(resp.Body, zstd.WithDecoderConcurrency(1)))
	}
	return resp.Body
}

func TestCompression(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		r, text := onLoopback(t), strings.Repeat("words ", 50_000)
		r.apply(r.ruled(Rules{Compress: true, Log: true}, r.replica("a", func(w http.ResponseWriter, req *http.Request) {
			w.Header()["Etag"], w.Header()["Vary"] = []string{`"1"`}, []string{"Cookie"}
			for name, values := range req.URL.Query() {
				w.Header()[name] = values
			}
			http.ServeContent(w, req, req.URL.Path, time.Time{}, strings.NewReader(text))
		})))
		const both, untouched = "Accept-Encoding: gzip, br, zstd", ` "1" [Cookie]`
		for _, c := range []struct {
			path, want string
			headers    []string
			length     int
		}{
			{"/a.html", `zstd W/"1" [Cookie Accept-Encoding]`, []string{both}, len(text)},
			{"/a.json", `gzip W/"1" [Cookie Accept-Encoding]`, []string{"Accept-Encoding: GZIP, zstd;q=0"}, len(text)},
			{"/a.html", ` "1" [Cookie Accept-Encoding]`, nil, len(text)},
			{"/a.png", untouched, []string{both}, len(text)},
			{"/a.html", untouched, []string{both, "Range: bytes=0-5999"}, 6000},
			{"/a.html", untouched, []string{both, `If-None-Match: W/"1"`}, 0},
			{"/a.html?Cache-Control=no-transform", untouched, []string{both}, len(text)},
			{"/a.html?Content-Encoding=br", "br" + untouched, []string{both}, len(text)},
		} {
			resp := must(r.client(version).send(c.path, c.headers...))
			got := fmt.Sprintf("%s %s %s", resp.Header.Get("Content-Encoding"), resp.Header.Get("Etag"), resp.Header["Vary"])
			if body := must(io.ReadAll(decoded(resp))); got != c.want || string(body) != text[:c.length] {
				t.Errorf("%s %q: got %s with %d bytes, want %s", c.path, c.headers, got, len(body), c.want)
			}
			resp.Body.Close()
		}
	})
}

func TestCompressedStreamsStayLive(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		for _, coding := range []string{"gzip", "zstd", ""} {
			r, next := onLoopback(t), make(chan bool)
			r.apply(r.ruled(Rules{Compress: true, Log: true}, r.replica("a", func(w http.ResponseWriter, _ *http.Request) {
				if w.Header().Set("Content-Type", "application/x-ndjson"); coding == "" {
					w.Header().Set("Content-Type", "text/event-stream")
				}
				for _ = http.NewResponseController(w).Flush(); <-next; _ = http.NewResponseController(w).Flush() {
					fmt.Fprintln(w, "event")
				}
				panic(http.ErrAbortHandler)
			})))
			resp := must(r.client(version).send("/", "Accept-Encoding: gzip;q=0.5,"+coding)) // before any event
			if got := resp.Header.Get("Content-Encoding"); got != coding {
				t.Errorf("got the coding %q, want %q", got, coding)
			}
			next <- true
			lines := bufio.NewReader(decoded(resp))
			expect(t, must(lines.ReadString('\n')), "event")
			next <- false
			if _, err := io.ReadAll(lines); err == nil {
				t.Errorf("%s: a stream that broke off looks whole", coding)
			}
			resp.Body.Close()
		}
	})
}

func TestRequestsAreLogged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.apply(r.ruled(Rules{Log: true, Compress: true, Logins: annsLogin},
			r.replica("a", func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path != "/socket" {
					time.Sleep(time.Second)
					return
				}
				conn, _, _ := http.NewResponseController(w).Hijack()
				fmt.Fprint(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
				conn.Close()
			})))
		expect(t, summary(r.client(2).send("/a?b=c&Password=right&d", login("ann:right"))), "200")
		expect(t, summary(r.client(1).send("/", login("right:ann"))), "401")
		time.Sleep(time.Second)
		conn := r.connectTLS(clientTLS(shop))
		must(ask(conn, head("GET /socket", login("ann:right"), "Connection: Upgrade", "Upgrade: websocket",
			"Accept-Encoding: gzip")))
		_, _ = io.Copy(io.Discard, conn)
		conn.Close()
		synctest.Wait()
		var got []string
		for line := range bytes.Lines(r.TakeLog()[0].Lines) {
			var e requestlog.Entry
			if err := json.Unmarshal(line, &e); err != nil || bytes.Contains(line, []byte("right")) {
				t.Errorf("%s: %v", line, err)
			}
			got = append(got, fmt.Sprint(e.User, " ", e.Method, " ", e.Host, e.Target, " ", e.Status, e.Seconds, " ", e.Replica))
		}
		expect(t, strings.Join(got, "|"),
			"ann GET shop.test/a?b=c&Password=***&d 200 1 a| GET shop.test/ 401 0 |ann GET shop.test/socket 101 0 a")
	})
}
