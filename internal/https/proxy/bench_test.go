package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"runtime/pprof"
	"strings"
	"testing"
)

// BenchmarkRequest measures requests on kept TLS connections. Client and replica are in the same process; in a
// profile, -tagignore side=other leaves them out.
//
//	go test -run - -bench Request -benchmem ./internal/https/proxy
func BenchmarkRequest(b *testing.B) {
	for _, size := range []int{100, 1 << 20} {
		for _, version := range []int{1, 2} {
			b.Run(fmt.Sprintf("bytes=%d/http=%d", size, version), func(b *testing.B) {
				r := onLoopback(b)
				pprof.Do(b.Context(), pprof.Labels("side", "other"), func(context.Context) {
					replica, ln := r.listen("a")
					go respondToAll(ln, responseOf(size))
					r.route(replica)
					c := r.client(version)
					b.SetParallelism(8)
					b.ResetTimer()
					b.RunParallel(func(pb *testing.PB) {
						for pb.Next() {
							c.fetch(size)
						}
					})
				})
			})
		}
	}
}

// BenchmarkRules shows what each rule adds to a short request.
//
//	go test -run - -bench Rules -benchmem ./internal/https/proxy
func BenchmarkRules(b *testing.B) {
	for name, rules := range map[string]*Rules{"none": nil, "password": {Logins: annsLogin}, "log": {Log: true}} {
		b.Run(name, func(b *testing.B) {
			r := onLoopback(b)
			replica, ln := r.listen("a")
			go respondToAll(ln, responseOf(100))
			if r.route(replica); rules != nil {
				r.apply(r.ruled(*rules, replica))
			}
			c, req := r.client(1), newRequest("GET", "/", nil)
			req.SetBasicAuth("ann", "right")
			for n := 0; b.Loop(); n++ {
				if expect(b, summary(c.RoundTrip(req)), "200"); n%1000 == 0 {
					r.TakeLog()
				}
			}
		})
	}
}

// fetch reads a response that must have that size.
func (c client) fetch(size int) {
	resp := must(c.RoundTrip(newRequest("GET", "/", nil)))
	defer resp.Body.Close()
	if n := must(io.Copy(io.Discard, resp.Body)); n != int64(size) {
		c.t.Errorf("%s with %d bytes", resp.Status, n)
	}
}

func responseOf(size int) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s",
		size, strings.Repeat("x", size))
}

// respondToAll gives the same response to each request.
func respondToAll(ln net.Listener, response []byte) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				if len(lines.Bytes()) == 0 {
					_, _ = conn.Write(response) // if it fails, so does Scan
				}
			}
		}()
	}
}
