package ui

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

func TestTimeIsLimitedForStrangersOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(t.Context(), Options{SandboxNodes: 1})
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ln, ended := pipenet.Listen(), make(chan error)
		go func() { ended <- s.Serve(ctx, ln) }()
		defer func() { cancel(); must(t, <-ended) }()
		expect := func(status string, pause time.Duration, parts ...string) {
			t.Helper()
			if got, err := ln.Talk(ctx, pause, parts...); err != nil || !strings.HasPrefix(got, "HTTP/1.1 "+status) {
				t.Fatalf("got %q (%v), want %s and a closed connection", got, err, status)
			}
		}
		const host = " HTTP/1.1\r\nHost: localhost\r\n"
		expect("403", 15*time.Second, "POST /api/recording"+host+"Content-Length: 4\r\n\r\n")

		file := string((&site{s, t, ""}).record())
		expect("200", time.Hour, fmt.Sprintf("POST /%s/api/recording?name=a%sConnection: close\r\n"+
			"Content-Length: %d\r\n\r\n", s.secret, host, len(file)), file[:len(file)/2], file[len(file)/2:])
		expectEqual(t, "the problem of a slow upload", s.source(kindRecording).status.Problem, "")
	})
}
