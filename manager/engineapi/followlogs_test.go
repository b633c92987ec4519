package engineapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// following opens logs with follow. next returns their next line.
func (w *world) following(path string) (next func() string, stop func()) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.t.Context())
	req, _ := http.NewRequestWithContext(ctx, "GET", "http://docker"+path, nil)
	resp, err := w.http.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	pr, pw := io.Pipe()
	go func() {
		_, err := stdcopy.StdCopy(pw, pw, resp.Body)
		pw.CloseWithError(err)
	}()
	scan := bufio.NewScanner(pr)
	w.t.Cleanup(func() { cancel(); resp.Body.Close(); pr.Close() })
	return func() string {
		if !scan.Scan() {
			return fmt.Sprint("end ", scan.Err())
		}
		return scan.Text()
	}, cancel
}

func TestFollowedLogsIncludeNewTasksAndReturningNodes(t *testing.T) {
	t.Parallel()
	w := logWorld(t)
	svc := w.control.snapshot().Service("svc1")
	ended := make(chan struct{})
	w.control.setLog(
		"task1",
		func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
			defer close(ended)
			if err := lines("stdout", "one")(ctx, req, each); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		},
	)
	next, stop := w.following("/services/web/logs?stdout=1&stderr=1&follow=1&tail=3")
	got := []string{next(), next()}
	slices.Sort(got)
	const begins, continues = "miniswarm: cannot read this task's log: ", "; retrying until the task ends"
	if want := []string{begins + "node node2 is not available" + continues, "one"}; !slices.Equal(got, want) {
		t.Fatalf("got %q", got)
	}
	// The log of a new task is read once the task has a node.
	w.control.setLog(
		"task3",
		func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
			_ = lines("stdout", "three")(ctx, req, each)
			<-ctx.Done()
			return ctx.Err()
		},
	)
	w.control.put(t, aTask("task3", svc, 3, "node1", swarm.TaskStateRunning))
	if got := next(); got != "three" {
		t.Errorf("the new task: %q", got)
	}
	// An interrupted log is resumed after its last line.
	var since sync.Map
	w.control.setLog(
		"task2",
		func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
			since.Store(req.Since+" "+req.Tail, true)
			if req.Since == "" {
				_ = lines("stdout", "first")(ctx, req, each)
				return errors.New("node node2: gone again")
			}
			_ = lines("stdout", "second")(ctx, req, each)
			<-ctx.Done()
			return ctx.Err()
		},
	)
	for _, want := range []string{"first", begins + "node node2: gone again" + continues, "second"} {
		if got := next(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if _, ok := since.Load("1970-01-01T00:01:40.000000006Z all"); !ok {
		t.Error("the log was not resumed after its last line")
	}
	stop()
	<-ended // the readers end with the client
}

// A log with follow ends when its service is removed or its task has ended, after the last line.
func TestFollowedLogsEndWithTheirServiceOrTask(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		path string
		end  func(w *world)
	}{
		{"/services/web", func(w *world) { w.do("DELETE", "/services/web", nil) }},
		{"/tasks/task1", func(w *world) {
			task := *w.control.snapshot().Task("task1")
			task.Status.State = swarm.TaskStateFailed
			w.control.put(t, &task)
		}},
	} {
		w := logWorld(t)
		stopped := make(chan struct{})
		w.control.setLog(
			"task1",
			func(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
				if req.Since != "" {
					return nil // resumed before the end of the task was known
				}
				_ = lines("stdout", "running")(ctx, req, each)
				select {
				case <-stopped:
					return lines("stdout", "last words")(ctx, req, each)
				case <-ctx.Done():
					return ctx.Err()
				}
			},
		)
		w.control.setLog("task2", lines("stdout"))
		next, _ := w.following(c.path + "/logs?stdout=1&follow=1")
		if got := next(); got != "running" {
			t.Errorf("%s: got %q", c.path, got)
		}
		c.end(w)
		for _, id := range []string{"task1", "task2"} { // as the agents report it
			task := *w.control.snapshot().Task(id)
			task.Status.State = swarm.TaskStateShutdown
			w.control.put(t, &task)
		}
		close(stopped)
		for _, want := range []string{"last words", "end"} {
			if got := next(); !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %q, want %q", c.path, got, want)
			}
		}
	}
}

func TestFollowedLogsSurviveALaggingWatch(t *testing.T) {
	t.Parallel()
	w := logWorld(t)
	svc := w.control.snapshot().Service("svc1")
	silent := func(ctx context.Context, _ protocol.LogRequest, _ func(protocol.LogMessage) error) error {
		<-ctx.Done()
		return ctx.Err()
	}
	w.control.setLog("task1", silent)
	w.control.setLog("task2", silent)
	w.control.setLog("task4", lines("stdout", "four"))
	next, _ := w.following("/services/web/logs?stdout=1&follow=1")
	wait.For(w.t, "the watch", func() bool { return w.control.watching() == 1 })
	w.control.endWatches()
	w.control.put(t, aTask("task4", svc, 3, "node1", swarm.TaskStateRunning))
	if got := next(); got != "four" {
		t.Errorf("got %q", got)
	}
}
