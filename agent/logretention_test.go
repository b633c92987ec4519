package agent

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// brokenLogs is an engine whose logs fail, or with a nil error hang.
type brokenLogs struct {
	engineclient.Engine
	err error
}

func (e brokenLogs) Logs(ctx context.Context, _ string, _ container.LogsOptions) (io.ReadCloser, error) {
	if e.err == nil {
		<-ctx.Done()
	}
	return nil, errors.Join(e.err, ctx.Err())
}

// restartWith starts another agent on an engine, and has it keep the logs of svc1.
func (w *world) restartWith(e engineclient.Engine) *manager {
	w.stop()
	w.config.Engine = e
	w.start()
	m := w.manager("a")
	m.send(protocol.ToAgent{LogKeeping: &protocol.LogKeeping{Age: time.Hour, Size: 1 << 30, Services: []string{"svc1"}}})
	return m
}

// crashAndRemove has the task t1 print a line and fail. Then the leader removes it.
func (w *world) crashAndRemove(m *manager) {
	w.engine.SetImage("web:1", fake.Program{Exits: time.Millisecond, ExitCode: 3})
	m.complete(w.task("t1", running))
	w.engine.Print(w.engine.Ids()[0], "stderr", time.Now(), "boom")
	m.assign(protocol.Assignments{RemoveTasks: []string{"t1"}})
}

func TestLogIsRetainedAcrossARestartUntilTheNodeLeaves(t *testing.T) {
	withWorld(t, func(w *world) {
		w.crashAndRemove(w.restartWith(brokenLogs{Engine: w.engine}))
		m := w.restartWith(w.engine) // while the log is being read
		w.wantEngine("container web.1.t1 web:1 exited (3)")
		m.complete()
		w.wantEngine("")
		var got []string
		err := w.agent.readLog(w.life, protocol.LogRequest{Stderr: true, Kept: &protocol.KeptLogs{}},
			func(m protocol.LogMessage) error {
				if *m.Task != (protocol.RemovedTask{ID: "t1", ServiceID: "svc1", Slot: 1}) {
					t.Errorf("the task is %+v", m.Task)
				}
				got = append(got, string(m.Data))
				return nil
			})
		if err != nil || !slices.Equal(got, []string{"boom\n"}) {
			t.Errorf("retained %q, %v", got, err)
		}
		dir := filepath.Join(w.dir, retainedLogsDir)
		if files, _ := filepath.Glob(dir + "/svc1.first.*"); len(files) != 1 {
			t.Errorf("the files of first crashes: %q", files)
		}

		hellos := w.restartWith(w.engine).heard().hellos
		if got := hellos[len(hellos)-1].LogServices; !slices.Equal(got, []string{"svc1"}) {
			t.Errorf("the hello names %q", got)
		}
		w.stop()
		if err := w.agent.Leave(w.life); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after leaving: %v", err)
		}
		w.start()
	})
}

func TestLogOfAOneOffTaskIsRetainedUnderItsService(t *testing.T) {
	withWorld(t, func(w *world) {
		m := w.restartWith(w.engine)
		w.engine.SetImage("web:1", fake.Program{Exits: time.Millisecond, ExitCode: 3})
		task := w.task("t1", running)
		task.ServiceID, task.OneOff = "", &cluster.OneOff{ServiceID: "svc1", Detached: true}
		m.complete(task)
		if got, _ := w.agent.logRetainer.services(); !slices.Equal(got, []string{"svc1"}) {
			t.Errorf("the services are %q", got)
		}
		w.engine.Print(w.engine.Ids()[0], "stderr", time.Now(), "boom")
		m.assign(protocol.Assignments{RemoveTasks: []string{"t1"}})
		var got protocol.RemovedTask
		err := w.agent.readLog(w.life, protocol.LogRequest{Stderr: true, Kept: &protocol.KeptLogs{}},
			func(m protocol.LogMessage) error { got = *m.Task; return nil })
		if err != nil || got != (protocol.RemovedTask{ID: "t1", ServiceID: "svc1", OneOff: true}) {
			t.Errorf("retained %+v, %v", got, err)
		}
		if files, _ := filepath.Glob(filepath.Join(w.dir, retainedLogsDir, "svc1.ordinary.*")); len(files) != 1 {
			t.Errorf("the files without crashes: %q", files)
		}
	})
}

func TestReaderLearnsOfALogThatIsStillBeingSaved(t *testing.T) {
	withWorld(t, func(w *world) {
		w.crashAndRemove(w.restartWith(brokenLogs{Engine: w.engine}))
		err := w.agent.readLog(w.life, protocol.LogRequest{Stderr: true, Kept: &protocol.KeptLogs{}}, nil)
		if err == nil || !strings.Contains(err.Error(), "task t1 is still being saved") {
			t.Errorf("got %v", err)
		}
	})
}

func TestNodeThatCannotListItsLogsAsksForNoLimits(t *testing.T) {
	withWorld(t, func(w *world) {
		if err := os.WriteFile(filepath.Join(w.dir, retainedLogsDir), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if hellos := w.restartWith(w.engine).heard().hellos; hellos[len(hellos)-1].KeepsLogs {
			t.Error("the leader was given an incomplete list of services")
		}
	})
}

func TestUnreadableLogKeepsNoContainer(t *testing.T) {
	for _, err := range []error{nil, errors.New("damaged"), engineclient.ErrUnavailable} {
		withWorld(t, func(w *world) {
			m := w.restartWith(brokenLogs{w.engine, err})
			w.crashAndRemove(m)
			w.engine.SetImage("web:1", fake.Program{})
			m.assign(protocol.Assignments{Tasks: []*cluster.Task{w.task("t2", running)}})
			m.wantTasks("t1 failed started (task: non-zero exit (3))\nt2 running started")
			time.Sleep(saveLimit)
			w.wantEngine("container web.1.t2 web:1 running")
		})
	}
}
