package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// open returns how many requests are under way.
func (r *rig) open() (n int) {
	synctest.Wait()
	for _, c := range r.TakeCounts() {
		n += c.Open
	}
	return n
}

func TestSilenceIsLimitedButNotDuration(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			r.route(r.replica("a", echo))
			body, more := io.Pipe()
			defer more.Close()
			resp := must(r.client(version).RoundTrip(newRequest("POST", "/", body)))
			defer resp.Body.Close()
			expect(t, pingPong(more, resp.Body), "ping")
			for range 70 {
				time.Sleep(59 * time.Second)
				expect(t, pingPong(more, resp.Body), "ping")
			}
			ended := later(func() string {
				_, err := io.ReadAll(resp.Body)
				return fmt.Sprint(err != nil)
			})
			time.Sleep(61 * time.Second)
			if r.open() != 0 {
				t.Error("a silent upload is still open")
			}
			more.Close()
			expect(t, <-ended, "true")
		})
	})
}

func TestAReplicaMayBeSilent(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			read := make(chan struct{})
			r.route(r.replica("a", func(w http.ResponseWriter, req *http.Request) {
				time.Sleep(time.Hour)
				n, _ := io.Copy(io.Discard, req.Body)
				time.Sleep(time.Hour)
				fmt.Fprintln(w, "data:", n)
				w.(http.Flusher).Flush()
				<-read
				time.Sleep(time.Hour)
				fmt.Fprint(w, "data: the end")
			}))
			c := r.client(version)
			for _, size := range []int{0, 10, 100_000} {
				req := newRequest("GET", "/", strings.NewReader(strings.Repeat("x", size)))
				resp := must(c.RoundTrip(req))
				expect(t, must(bufio.NewReader(resp.Body).ReadString('\n')), fmt.Sprintln("data:", size))
				read <- struct{}{}
				expect(t, summary(resp, nil), "200 data: the end")
			}
		})
	})
}

func TestAWebSocketMayBeSilent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.route(r.replica("a", echoWebSocket))
		socket := r.webSocket("/")
		for range 2 {
			time.Sleep(time.Hour)
			expect(t, pingPong(socket, socket), "ping")
		}
	})
}

func TestAClientThatStopsReadingIsCutOff(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		inVirtualTime(t, func(t *testing.T, r *rig) {
			r.route(r.raw("a", "HTTP/1.0 200 OK\r\n\r\n"+strings.Repeat("x", 1<<20)))
			c := r.client(version)
			c.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}
			resp := must(c.RoundTrip(newRequest("GET", "/", nil)))
			defer resp.Body.Close()
			time.Sleep(59 * time.Second)
			before := r.open()
			time.Sleep(10 * time.Second)
			if after := r.open(); before != 1 || after != 0 {
				t.Errorf("%d requests were open before the limit, and %d after it", before, after)
			}
		})
	})
}

func TestSlowBeginningsAreCutOff(t *testing.T) {
	plain := (*rig).connect
	secure := func(r *rig) net.Conn { return r.connectTLS(clientTLS(shop)) }
	for name, c := range map[string]struct {
		connect      func(*rig) net.Conn
		first, drips string
	}{
		"nothing":   {plain, "", ""},
		"handshake": {func(r *rig) net.Conn { return r.connectTLS(nil).NetConn() }, "\x16\x03\x01\x10\x00", "\x01"},
		"head":      {secure, "GET / HTTP/1.1\r\n", "A: b\r\n"},
		"unwanted":  {plain, head("POST /", "Content-Length: 1000"), "a"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, r *rig) {
				r.route()
				conn := c.connect(r)
				go func() {
					for _, err := io.WriteString(conn, c.first); err == nil; _, err = io.WriteString(conn, c.drips) {
						time.Sleep(3 * time.Second)
					}
				}()
				_ = conn.SetReadDeadline(time.Now().Add(11 * time.Second))
				if _, err := io.ReadAll(conn); err != nil {
					t.Errorf("the connection was not closed: %v", err)
				}
			})
		})
	}
}

func TestOnlyABalancerKeepsAnIdleConnectionForTenMinutes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		keptFor := func(conn net.Conn) string {
			expect(t, fmt.Sprint(must(ask(conn, head("HEAD /", "X-Forwarded-Proto: https"))).StatusCode < 400), "true")
			began := time.Now()
			_, _ = io.Copy(io.Discard, conn) // the time tells how it has ended
			return time.Since(began).String()
		}
		table := r.table(r.saying("a"))
		r.apply(trusting(table, "10.0.0.0/8"))
		expect(t, keptFor(r.connect()), "0s")
		expect(t, fmt.Sprint(must(ask(r.connect(), head("OPTIONS *"))).Close), "true")
		expect(t, keptFor(r.connectTLS(clientTLS(shop))), "1m15s")
		r.apply(trusting(table, "127.0.0.0/8"))
		expect(t, keptFor(r.connect()), "10m20s")
	})
}

func TestIdleConnectionsToReplicasAreClosedWithinTwoSeconds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		replica, ln := r.listen("a")
		r.route(replica)
		c := r.client(1)
		response := later(func() string { return c.get("/") })
		conn := must(ln.Accept())
		must(http.ReadRequest(bufio.NewReader(conn)))
		must(io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n"))
		expect(t, <-response, "204")
		_ = conn.SetReadDeadline(time.Now().Add(1900 * time.Millisecond))
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}
