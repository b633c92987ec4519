package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// places is how many connections without a request fit into a proxy that has the limit testLimit.
const places, testLimit = 60, 100 * connCost

// limited runs a test of a proxy with testLimit, and checks that all memory is returned.
func limited(t *testing.T, test func(t *testing.T, r *rig)) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		r.LimitMemory(Memory{Limit: testLimit})
		t.Cleanup(func() {
			time.Sleep(time.Hour)
			b := &r.budget
			b.mu.Lock()
			defer b.mu.Unlock()
			if b.charged != 0 || b.idle.Len() != 0 || b.requests.Load() != 0 {
				t.Errorf("%d bytes, %d connections and %d requests remain", b.charged, b.idle.Len(), b.requests.Load())
			}
		})
		test(t, r)
	})
}

// isClosed reports whether the proxy has closed a connection on which it has nothing to send.
func isClosed(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(time.Microsecond))
	defer func() { _ = conn.SetReadDeadline(time.Time{}) }()
	_, err := conn.Read(make([]byte, 1))
	return err == io.EOF
}

// stuck routes to a replica that responds only after release is called. arrived counts its requests.
func (r *rig) stuck() (arrived func() int, release func()) {
	var count atomic.Int32
	released := make(chan struct{})
	r.route(r.replica("a", func(_ http.ResponseWriter, req *http.Request) {
		count.Add(1)
		<-released
		_, _ = io.Copy(io.Discard, req.Body)
	}))
	return func() int { synctest.Wait(); return int(count.Load()) }, func() { close(released) }
}

func TestTheLongestIdleConnectionsMakeRoom(t *testing.T) {
	for name, connect := range map[string]func(*rig) net.Conn{
		"after a request": func(r *rig) net.Conn {
			conn := r.connectTLS(clientTLS(shop))
			expect(r.t, summary(ask(conn, head("GET /"))), "200 a")
			return conn
		},
		"silent on 443": func(r *rig) net.Conn { return r.connectTLS(nil).NetConn() },
		"silent on 80":  (*rig).connect,
	} {
		t.Run(name, func(t *testing.T) {
			limited(t, func(t *testing.T, r *rig) {
				r.route(r.saying("a"))
				var conns []net.Conn
				for range places + 20 {
					conns = append(conns, connect(r))
					time.Sleep(100 * time.Millisecond)
				}
				for i, conn := range conns {
					if isClosed(conn) != (i < 20) {
						t.Errorf("connection %d: closed is %v", i, i >= 20)
					}
				}
			})
		})
	}
}

func TestIdleHTTP2ConnectionsMakeRoom(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.route(r.saying("a"))
		began := time.Now()
		for range 2 * places {
			expect(t, r.client(2).get("/"), "200 a")
		}
		if took := time.Since(began); took < minIdle || took > 2*minIdle || r.UsedMemory() > testLimit {
			t.Errorf("the clients took %v, and use %d bytes", took, r.UsedMemory())
		}
	})
}

func TestARequestThatIsArrivingKeepsItsConnection(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.route(r.saying("a"))
		oldest := r.connectTLS(clientTLS(shop))
		expect(t, summary(ask(oldest, head("GET /"))), "200 a")
		synctest.Wait()
		for range places - 1 {
			r.connect()
		}
		time.Sleep(2 * minIdle)
		must(io.WriteString(oldest, "POST / HTTP/1.1\r\n"))
		synctest.Wait()
		expect(t, r.client(1).get("/"), "200 a")
		expect(t, summary(ask(oldest, "Host: "+shop+"\r\n\r\n")), "200 a")
	})
}

func TestClientsOfAFullProxyAreSlowedAndNotFailed(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		for _, body := range []string{"", strings.Repeat("x", connCost)} {
			limited(t, func(t *testing.T, r *rig) {
				arrived, release := r.stuck()
				var results []<-chan string
				for range 2 * places {
					c := r.client(version)
					results = append(results, later(func() string { return c.post("/", body) }))
					time.Sleep(time.Millisecond)
				}
				time.Sleep(2 * time.Minute)
				if each := connCost + requestCost + len(body); arrived() != places*connCost/each {
					t.Errorf("%d requests of %d bytes have reached the replica", arrived(), each)
				}
				r.certificate.Thumbprint = "print"
				table := r.table(r.saying("b"))
				r.apply(table)
				expect(t, summary(ask(r.connect(), head("GET "+challengePath+"token"))), "200 token.print")
				release()
				for _, result := range results {
					expect(t, <-result, "200")
				}
			})
		}
	})
}

func TestRequestsOnOpenConnectionsWaitIfThatSavesMemory(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.route(r.saying("a"))
		one, two, streams := r.client(1), r.client(2), r.client(2)
		expect(t, one.get("/")+two.get("/"), "200 a200 a")
		arrived, release := r.stuck()
		const fitting = (testLimit*requestMark/100 - 3*connCost) / requestCost
		var results []<-chan string
		for range fitting {
			results = append(results, later(func() string { return streams.get("/") }))
			synctest.Wait()
		}
		began, long := time.Now(), strings.Repeat("x", 2*requestCost)
		expect(t, streams.get("/"), "503 too many requests are open")
		expect(t, two.post("/", long), "503")
		if time.Since(began) > 0 {
			t.Error("a request has waited although its client could go on sending")
		}
		results = append(results, later(func() string { return two.get("/") }))
		results = append(results, later(func() string { return one.post("/", long) }))
		if time.Sleep(59 * time.Second); arrived() != fitting {
			t.Errorf("%d requests have reached the replica", arrived())
		}
		release()
		for _, result := range results {
			expect(t, <-result, "200")
		}
	})
}

func TestUploadsOfOneConnectionShareItsWindow(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, r *rig) {
		c, body := r.client(2), strings.Repeat("x", 2*http2Window)
		for range 2 {
			_, release := r.stuck()
			for range 3 {
				later(func() string { return c.post("/", body) })
				synctest.Wait()
			}
			if want := int64(connCost + http2Window + 3*(requestCost+uploadBuffers)); r.UsedMemory() != want {
				t.Errorf("%d bytes are charged, want %d", r.UsedMemory(), want)
			}
			release()
			synctest.Wait()
		}
	})
}

func TestARequestWaitsForMemoryForAMinute(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		_, release := r.stuck()
		defer release()
		streams := r.client(2)
		for range reserved {
			later(func() string { return streams.get("/") })
			synctest.Wait()
		}
		r.NoteMemory(testLimit)
		began := time.Now()
		if expect(t, r.client(1).get("/"), "503"); time.Since(began) != time.Minute {
			t.Errorf("it has waited for %v", time.Since(began))
		}
	})
}

func TestWebSocketsCountAndStayOpen(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.apply(r.withWebSockets())
		var sockets []io.ReadWriteCloser
		for range places / 2 {
			sockets = append(sockets, r.webSocket("/ws"))
		}
		c := r.client(1)
		result := later(func() string { return c.get("/") })
		if time.Sleep(2 * time.Minute); len(result) > 0 {
			t.Error("a further client has not waited")
		}
		r.stop() // a successor cannot get the connection that has been accepted
		expect(t, <-result, "200 a")
		for _, socket := range sockets {
			expect(t, pingPong(socket, socket), "ping")
			socket.Close()
		}
	})
}

func TestClientsThatAreNeverIdleTakeTurns(t *testing.T) {
	bothVersions(t, func(t *testing.T, version int) {
		limited(t, func(t *testing.T, r *rig) {
			r.route(r.saying("a"))
			var results []<-chan string
			for range places + 5 {
				c := r.client(version)
				results = append(results, later(func() string {
					for range 10 {
						began := time.Now()
						if got := c.post("/", ""); got != "200 a" || time.Since(began) > 5*time.Second {
							return fmt.Sprint(got, " after ", time.Since(began))
						}
						time.Sleep(minIdle / 2)
					}
					return "served"
				}))
			}
			for _, result := range results {
				expect(t, <-result, "served")
			}
		})
	})
}

func TestAPredecessorGivesWayToItsSuccessor(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		for range places {
			r.connect()
		}
		time.Sleep(minIdle)
		for _, c := range []struct{ others, kept int64 }{{10, 50}, {1000, 30}} {
			r.LimitMemory(Memory{Limit: testLimit, Others: c.others * connCost})
			if synctest.Wait(); r.UsedMemory() != c.kept*connCost {
				t.Errorf("beside %d connections, it keeps %d", c.others, r.UsedMemory()/connCost)
			}
		}
	})
}

func TestAnOldMeasurementIsRepeated(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.budget.mu.Lock()
		r.budget.collect = func() { r.NoteMemory(0) }
		r.budget.mu.Unlock()
		r.NoteMemory(testLimit * connMark / 100)
		arrived, release := r.stuck()
		defer release()
		for range reserved + 5 {
			c := r.client(1)
			later(func() string { return c.get("/") })
		}
		before := arrived()
		if time.Sleep(2 * minIdle); before != reserved || arrived() != reserved+5 {
			t.Errorf("%d requests have arrived at first, and then %d", before, arrived())
		}
	})
}

func TestAFullProxyDoesNotCompress(t *testing.T) {
	limited(t, func(t *testing.T, r *rig) {
		r.apply(r.ruled(Rules{Compress: true}, r.raw("a", string(responseOf(2*minCompressed)))))
		for used, want := range map[int64]string{0: "gzip", testLimit: ""} {
			r.NoteMemory(used)
			req := newRequest("GET", "/", nil)
			req.Header.Set("Accept-Encoding", "gzip")
			resp := must(r.client(1).RoundTrip(req))
			if expect(t, summary(resp, nil), "200"); resp.Header.Get("Content-Encoding") != want {
				t.Errorf("with %d bytes in use, the headers are %v", used, resp.Header)
			}
		}
	})
}
