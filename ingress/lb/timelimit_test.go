package lb

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// slowBackend responds to an upload, streams for half an hour, or echoes four bytes on an upgraded connection.
func slowBackend(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch rc := http.NewResponseController(w); r.URL.Path {
	case "/upload":
		fmt.Fprintf(w, "got %s", body)
	case "/stream":
		_ = rc.Flush()
		time.Sleep(30 * time.Minute)
		fmt.Fprint(w, "the end")
	case "/upgrade":
		if conn, rw, err := rc.Hijack(); err == nil {
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, _ = io.CopyN(conn, rw, 4)
		}
	}
}

func TestHTTPLimitsTheTimeOfRefusedRequestsOnly(t *testing.T) {
	const host, upload = " HTTP/1.1\r\nHost: x\r\n", "Connection: close\r\nContent-Length: 4\r\n\r\n"
	for _, c := range []struct {
		name    string
		refused bool
		parts   []string
		want    string
	}{
		{"refused", true, []string{"POST /upload" + host + "Content-Length: 4\r\n\r\n"}, " 503 "},
		{"upload", false, []string{"POST /upload" + host + upload, "ab", "cd"}, "got abcd"},
		{"stream", false, []string{"GET /stream" + host + "Connection: close\r\n\r\n"}, "the end"},
		{"stream after an upload", false, []string{"POST /stream" + host + upload + "abcd"}, "the end"},
		{"upgrade", false,
			[]string{"GET /upgrade" + host + "Connection: Upgrade\r\nUpgrade: echo\r\n\r\n", "ab", "cd"}, "abcd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				front, back, pause := pipenet.Listen(), pipenet.Listen(), time.Hour
				if c.refused {
					back.Close()
					pause = 20 * time.Second
				}
				backend := &http.Server{Handler: http.HandlerFunc(slowBackend)}
				go func() { _ = backend.Serve(back) }()
				defer backend.Close()
				b, err := New(Config{Mode: HTTP, Listener: front, Dial: back.Dial, Source: Static{"127.0.0.1:80"},
					Check: Check{Interval: time.Minute}, Grace: -1})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				ended := make(chan error)
				go func() { ended <- b.Run(ctx) }()
				if got, err := front.Talk(ctx, pause, c.parts...); err != nil || !strings.Contains(got, c.want) {
					t.Errorf("got %q (%v), want %q and a closed connection", got, err, c.want)
				}
				cancel()
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
		})
	}
}
