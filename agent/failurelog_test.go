package agent

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/taskstep"
)

func TestRepeatedFailuresAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text strings.Builder
		var failures failureLog
		log, missing := slog.New(slog.NewTextHandler(&text, nil)), errors.New("no such path")
		expect := func(lines int, last string) {
			t.Helper()
			got := strings.Split(strings.TrimSpace(text.String()), "\n")
			if len(got) != lines || !strings.Contains(got[lines-1], last+" ") {
				t.Fatalf("want %d lines, the last with %s:\n%s", lines, last, &text)
			}
		}
		for range 600 {
			failures.add(log, "web", missing)
			time.Sleep(5 * time.Second)
		}
		expect(3, "failures=121 since=10m0s")
		failures.add(log, "web", errors.New("exit"))
		expect(4, "err=exit failures=601 since=50m0s")
		failures.add(log, "db", missing)
		expect(5, "failures=1 since=0s")
		time.Sleep(2 * failureMemory)
		failures.add(log, "web", missing)
		expect(6, "failures=1 since=0s")
	})
}

// unstoppable is a container that the engine cannot stop.
type unstoppable struct{ controller }

func (unstoppable) Shutdown(context.Context) error { return errors.New("no exit event") }

func TestFailedStopIsLoggedOnce(t *testing.T) {
	var text strings.Builder
	log := slog.New(slog.NewTextHandler(&text, nil))
	r := newRunner(&cluster.Task{}, swarm.TaskStatus{State: swarm.TaskStateRunning}, unstoppable{}, log, nil)
	for range 10 {
		r.take(t.Context(), taskstep.Stop)
	}
	if n := strings.Count(text.String(), "cannot stop container"); n != 1 {
		t.Errorf("%d lines:\n%s", n, &text)
	}
}
