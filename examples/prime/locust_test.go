package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// untilEnough is a second Locust file. It prints each request, and ends the run when users have asked a second time.
const untilEnough = `
import os
from locust import events

seen = 0

@events.request.add_listener
def count(name, exception, **_):
    global seen
    seen += 1
    print("request", name, exception, flush=True)
    if seen == 30:
        os._exit(0)
`

// TestLocust runs the example's Locust file for real: 20 users send 30 requests to the service on loopback. With
// MINISWARM_LAB=1 a machine without Locust fails the test; without it the test is left out, being slow.
func TestLocust(t *testing.T) {
	if os.Getenv("MINISWARM_LAB") != "1" {
		t.Skip("takes 10 s and needs python3-locust: set MINISWARM_LAB=1")
	}
	locust, err := exec.LookPath("locust")
	if err != nil {
		t.Fatalf("locust is missing: apt-get install python3-locust: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	base, ended := startServe(t, ctx, settings{grace: wait.Limit, replica: "r1"})
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("serve: %v", err)
		}
	}()

	ending := filepath.Join(t.TempDir(), "enough.py")
	if err := os.WriteFile(ending, []byte(untilEnough), 0o600); err != nil {
		t.Fatal(err)
	}
	limited, stop := context.WithTimeout(ctx, wait.Limit)
	defer stop()
	out, err := exec.CommandContext(limited, locust, "-f", "locustfile.py,"+ending, "--headless", "--users", "20",
		"--spawn-rate", "20", "--host", base).CombinedOutput()
	if good := strings.Count(string(out), "request /primes None\n"); err != nil || good != 30 {
		t.Errorf("locust: %d of 30 requests succeeded (%v):\n%s", good, err, out)
	}
}
