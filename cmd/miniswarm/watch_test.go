package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

// eachWrite passes on what is written.
type eachWrite func(string)

func (f eachWrite) Write(p []byte) (int, error) { f(string(p)); return len(p), nil }

func TestWatchPrintsTheListAgainWhenItChanges(t *testing.T) {
	t.Parallel()
	f := startFake(t, t.TempDir())
	f.member = true
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var lists []string
	code := run(ctx, &cmdenv.Env{
		Args:  []string{"miniswarm", "--host", f.host(), "node", "ls", "--watch", "--format", "{{.Hostname}}"},
		Stdin: io.NopCloser(strings.NewReader("")), Stderr: t.Output(),
		Stdout: eachWrite(func(text string) {
			if lists = append(lists, text); len(lists) == 2 {
				interrupt()
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.nodes = f.nodes[:1]
		}),
	})
	if got := strings.Join(lists, ""); code != 0 || got != "vm1\nvm2\nvm3\n\nvm1\n\n" {
		t.Errorf("code %d, %q", code, got)
	}
}
