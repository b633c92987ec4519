package docker_test

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

// noProcesses has no process of any container.
type noProcesses struct {
	docker.Processes
	known bool
}

func (noProcesses) Sees(string, int) bool                 { return false }
func (p noProcesses) Runs(string, int) (runs, known bool) { return false, p.known }

func TestACrashDoesNotCountAsRunning(t *testing.T) {
	for name, tc := range map[string]struct {
		known   bool
		noticed time.Duration // when the engine reports the exit; 0: never
		takes   time.Duration
		fails   string
	}{
		"the engine is slow": {known: true, noticed: 4 * time.Second, takes: 4 * time.Second,
			fails: "task: non-zero exit (1)"},
		"the kernel does not tell": {},
		"an unknown runtime":       {known: true, takes: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				b.rt.Processes = noProcesses{known: tc.known}
				b.e.SetImage("web:1", fake.Program{Exits: tc.noticed, ExitCode: 1})
				c := b.controller(b.task("web:1"))
				b.must(c.Prepare(b.Context()))
				began := time.Now()
				if err := c.Start(b.Context()); tc.fails != "" {
					b.wantErr(err, tc.fails)
				} else {
					b.must(err)
				}
				if took := time.Since(began); took != tc.takes {
					b.Errorf("Start took %s, want %s", took, tc.takes)
				}
			})
		})
	}
}
