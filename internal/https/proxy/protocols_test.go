package proxy

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// echo sends the body back while it arrives.
func echo(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_ = control.EnableFullDuplex()
	_ = control.Flush()
	for buf := make([]byte, 32<<10); ; {
		n, err := r.Body.Read(buf)
		_, _ = w.Write(buf[:n])
		_ = control.Flush()
		if err != nil {
			return
		}
	}
}

func TestBodiesOfAllSizesOnOneConnection(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		r := onLoopback(t)
		r.route(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			if req.URL.Path == "/known" {
				w.Header().Set("Content-Length", fmt.Sprint(len(body)))
			}
			_, _ = w.Write(body)
		}))
		c := r.client(version)
		var dials atomic.Int64
		c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials.Add(1)
			return dialTo(r.secure)(ctx, "", "")
		}
		c.MaxConnsPerHost = 1
		for _, size := range []int{1, 4 << 10, 16<<10 + 1, 1 << 20} {
			body := strings.Repeat(rand.Text(), size/26+1)[:size]
			expect(t, c.post("/known", body), "200 "+body)
			unknownLength := io.MultiReader(strings.NewReader(body))
			expect(t, summary(c.RoundTrip(newRequest("PUT", "/", unknownLength))), "200 "+body)
		}
		if dials.Load() != 1 {
			t.Errorf("the client needed %d connections", dials.Load())
		}
	})
}

func TestResponsesArriveAsTheReplicaGaveThem(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\nConnection: close\r\n"
	const chunked = ok + "Transfer-Encoding: chunked\r\n"
	bothVersions(t, func(t *testing.T, version int) {
		r := onLoopback(t)
		c := r.client(version)
		for _, tc := range []struct{ method, response, want, header, trailer string }{
			{"GET", ok + "Content-Length: 6\r\nSet-Cookie: a\r\nSet-Cookie: b\r\n\r\n<html>", "200 <html>",
				"map[Content-Length:[6] Set-Cookie:[a b]]", "map[]"},
			{"HEAD", ok + "Content-Length: 6\r\n\r\n", "200", "map[Content-Length:[6]]", "map[]"},
			{"GET", "HTTP/1.1 304 X\r\nConnection: close\r\nEtag: c\r\n\r\n", "304", "map[Etag:[c]]", "map[]"},
			{"GET", "HTTP/1.1 204 X\r\nConnection: A\r\nA: b\r\nKeep-Alive: 5\r\n\r\n", "204", "map[]", "map[]"},
			{"GET", "HTTP/1.0 200 OK\r\n\r\nuntil the end", "200 until the end", "map[]", "map[]"},
			{"GET", chunked + "\r\n1\r\na\r\n0\r\nSum: 1\r\n\r\n", "200 a", "", "map[Sum:[1]]"},
			{"GET", chunked + "Trailer: Sum\r\n\r\n0\r\nSum: 1\r\n\r\n", "200", "", "map[Sum:[1]]"},
			{"GET", chunked + "\r\n4\r\nhalf\r\n", "error", "", ""},
			{"GET", ok + "Content-Length: 100000\r\n\r\nhalf", "error", "", ""},
			{"GET", "HTTP/1.1 101 X\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n", "502", "", ""},
			{"POST", "HTTP/1.1 000 X\r\n\r\n", "502", "", ""},
			{"POST", "SSH-2.0\r\n", "502", "", ""},
			{"POST", ok + "A: " + strings.Repeat("a", 1<<20+8<<10) + "\r\n\r\n", "502", "", ""},
		} {
			r.route(r.raw("a", tc.response))
			resp, err := c.RoundTrip(newRequest(tc.method, "/", nil))
			expect(t, summary(resp, err), tc.want)
			if err == nil {
				resp.Header.Del("Date")
				expect(t, fmt.Sprint(resp.Header), tc.header)
				expect(t, fmt.Sprint(resp.Trailer), tc.trailer)
			}
		}
	})
}

func TestRequestsArriveAsTheClientGaveThem(t *testing.T) {
	r := onLoopback(t)
	r.route(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		for name := range strings.FieldsSeq("X-Forwarded-For X-Forwarded-Host X-Forwarded-Port X-Forwarded-Proto X-Real-Ip") {
			req.Header.Del(name)
		}
		fmt.Fprintf(w, "%s %v %s %v", req.Host, req.Header, body, req.Trailer)
	}))
	for request, want := range map[string]string{
		head("GET /", "A: 1", "A: 2", "Connection: B", "B: 3", "Keep-Alive: 4"): "200 shop.test map[A:[1 2]]  map[]",
		head("GET /", "Connection: Upgrade", "Upgrade: h2c"):                    "200 shop.test map[]  map[]",
		head("POST /"): "200 shop.test map[Content-Length:[0]]  map[]",
		head("POST /", "Transfer-Encoding: chunked", "Content-Length: 1", "Trailer: Sum") +
			"2\r\nab\r\n0\r\nSum: 1\r\n\r\n": "200 shop.test map[] ab map[Sum:[1]]",
		head("POST /", "Transfer-Encoding: chunked") + "2\r\nab\r\nnonsense\r\n": "400",
		head("POST /", "Expect: 100-continue", "Content-Length: 2"):              "100",
		head("CONNECT shop.test:22"):                                             "400",
		head("GET /", "Cookie: "+strings.Repeat("a", 60<<10)):                    "200",
		head("GET /", "Cookie: "+strings.Repeat("a", 80<<10)):                    "431",
	} {
		expect(t, summary(ask(r.connectTLS(clientTLS(shop)), request)), want)
	}
	// HTTP/2 can carry what would be another first line in HTTP/1.1.
	req := newRequest("GET", "/", nil)
	req.URL.RawQuery = "a HTTP/1.0"
	expect(t, summary(r.client(2).RoundTrip(req)), "400 this method, address or host")
}

func TestAShortBodyGetsItsLength(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			r.route(refusing("a"), r.replica("b", func(w http.ResponseWriter, req *http.Request) {
				body, _ := io.ReadAll(req.Body)
				fmt.Fprintf(w, "%d %s.", req.ContentLength, body)
			}))
			for _, c := range []struct {
				half   int
				pause  time.Duration
				length string
			}{
				{1, 0, "2"}, {1, 900 * time.Millisecond, "2"}, {32 << 10, 0, "65536"},
				{40 << 10, 0, "-1"}, {5000, 2 * time.Second, "-1"},
			} {
				first, second := strings.Repeat("a", c.half), strings.Repeat("b", c.half)
				body, more := io.Pipe()
				go func() {
					defer more.Close()
					_, _ = io.WriteString(more, first)
					time.Sleep(c.pause)
					_, _ = io.WriteString(more, second)
				}()
				got := summary(r.client(version).RoundTrip(newRequest("POST", "/", body)))
				expect(t, got, "200 "+c.length+" "+first+second+".")
			}

			// A request may end while its body is still awaited.
			if r.route(); version == 1 {
				unfinished := head("POST /", "Transfer-Encoding: chunked") + "1\r\na\r\n"
				expect(t, summary(ask(r.connectTLS(clientTLS(shop)), unfinished)), "503")
				return
			}
			body, more := io.Pipe()
			defer more.Close()
			expect(t, summary(r.client(version).RoundTrip(newRequest("POST", "/", body))), "503")
		})
	})
}

func TestAShortResponseIsHeldBackOnlyBriefly(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			r.route(r.replica("a", func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", "10")
				fmt.Fprint(w, "first\n")
				w.(http.Flusher).Flush()
				time.Sleep(4 * time.Second)
				fmt.Fprint(w, "last")
			}))
			c := r.client(version)
			for range 2 {
				began := time.Now()
				resp := must(c.RoundTrip(newRequest("GET", "/", nil)))
				expect(t, must(bufio.NewReader(resp.Body).ReadString('\n')), "first")
				if took := time.Since(began); took > 300*time.Millisecond {
					t.Errorf("the first part took %v", took)
				}
				expect(t, summary(resp, nil), "200 last")
			}
		})
	})
}

func TestEarlyHints(t *testing.T) {
	r := onLoopback(t)
	r.route(r.raw("a", "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\n"))
	var hints string
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
			hints = fmt.Sprint(code, h)
			return nil
		},
	})
	resp := must(r.client(2).RoundTrip(newRequest("GET", "/", nil).WithContext(ctx)))
	expect(t, summary(resp, nil)+" "+hints+resp.Header.Get("Link")+".", "200 103 map[Link:[</a>]].")
}

// What is left of a refused upload must not be taken for a request, by the proxy or by the replica.
func TestAResponseBeforeTheEndOfAnUpload(t *testing.T) {
	r := onLoopback(t)
	r.route(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
		if req.Method == "POST" {
			_ = http.NewResponseController(w).EnableFullDuplex()
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		}
	}))
	resp, err := ask(r.connectTLS(clientTLS(shop)), head("POST /", "Content-Length: 100000")+"the beginning")
	expect(t, summary(resp, err), "413 too large")
	if err == nil && !resp.Close {
		t.Error("the client's connection is kept")
	}
	c := r.client(2)
	body, more := io.Pipe()
	defer more.Close()
	expect(t, summary(c.RoundTrip(newRequest("POST", "/", body))), "413 too large")
	expect(t, c.get("/"), "200")
}

func (r *rig) webSocket(path string) *websocket.Conn {
	config := must(websocket.NewConfig("wss://"+shop+path, "https://"+shop))
	return must(websocket.NewClient(config, r.connectTLS(clientTLS(shop))))
}

var echoWebSocket = websocket.Handler(func(conn *websocket.Conn) { _, _ = io.Copy(conn, conn) }).ServeHTTP

// withWebSockets returns a table in which "a" responds, except that /ws echoes.
func (r *rig) withWebSockets() Table {
	table, echoing := r.table(r.saying("a")), r.replica("ws", echoWebSocket)
	table.Routes = append(table.Routes, Route{Name: shop, Path: "/ws", Replicas: []Replica{echoing}})
	return table
}

// pingPong sends a line and returns the next one.
func pingPong(to io.Writer, from io.Reader) string {
	if _, err := io.WriteString(to, "ping\n"); err != nil {
		return "error: " + err.Error()
	}
	line, err := bufio.NewReader(from).ReadString('\n')
	if err != nil {
		return "error: " + err.Error()
	}
	return line
}

func TestAChangeOfOneRouteDisturbsNoOther(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		var connections atomic.Int64
		dial := r.dial
		r.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			connections.Add(1)
			return dial(ctx, network, address)
		}
		table := r.withWebSockets()
		r.apply(table)
		c, socket := r.client(2), r.webSocket("/ws")
		for _, other := range [][]Route{
			{{Name: shop, Path: "/other", Replicas: []Replica{refusing("b")}}},
			{{Name: "other.test", Replicas: []Replica{{TaskID: "b", Unreachable: true}}}},
			nil,
		} {
			r.apply(Table{Routes: append(other, table.Routes...), Sites: []Site{newCertificate(shop)}})
			r.TakeCounts()
			expect(t, c.get("/"), "200 a")
			expect(t, pingPong(socket, socket), "ping")
		}
		if connections.Load() != 2 {
			t.Errorf("%d connections to replicas, want one for each", connections.Load())
		}
	})
}

func TestGRPC(t *testing.T) {
	r := onLoopback(t)
	replica, ln := r.listen("a")
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if method, _ := grpc.Method(stream.Context()); method != "/test/Echo" {
			return status.Error(codes.NotFound, "at once")
		}
		stream.SetTrailer(metadata.MD{"client": metadata.ValueFromIncomingContext(stream.Context(), "x-forwarded-for")})
		for {
			var m wrapperspb.StringValue
			if stream.RecvMsg(&m) != nil || stream.SendMsg(&m) != nil {
				return nil
			}
		}
	}))
	go func() { _ = server.Serve(ln) }()
	defer server.Stop()
	r.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != replica.Addr.String() {
			return nil, errors.New("refused")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	r.route(replica, refusing("b")) // one of the first two calls tries it
	conn := must(grpc.NewClient("passthrough:///"+r.secure.Addr().String(),
		grpc.WithTransportCredentials(credentials.NewTLS(clientTLS(shop)))))
	defer conn.Close()

	bothWays := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	for range 2 {
		stream := must(conn.NewStream(t.Context(), bothWays, "/test/Echo"))
		var got wrapperspb.StringValue
		for _, text := range []string{"one", strings.Repeat("two", 100_000)} {
			if err := errors.Join(stream.SendMsg(wrapperspb.String(text)), stream.RecvMsg(&got)); err != nil {
				t.Fatal(err)
			}
			expect(t, got.Value, text)
		}
		_ = stream.CloseSend()
		expect(t, fmt.Sprint(stream.RecvMsg(&got), stream.Trailer().Get("client")), "EOF [127.0.0.1]")
	}
	err := conn.Invoke(t.Context(), "/test/Other", wrapperspb.String(""), new(wrapperspb.StringValue))
	expect(t, fmt.Sprint(err), "rpc error: code = NotFound desc = at once")
}
