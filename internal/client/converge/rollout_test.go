package converge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// timeline tells what a service and its up-to-date tasks are like some time after the beginning.
type timeline func(svc *swarm.Service, age time.Duration) []swarm.Task

// storyDaemon answers for services whose ids are their names. A service without a story does not exist.
type storyDaemon struct {
	client.APIClient // leads to ServeHTTP
	began            time.Time
	stories          map[string]timeline
	lists            int
	// rollouts replaces the results that the stories lead to.
	rollouts http.HandlerFunc
}

func (d *storyDaemon) read(id string) (svc swarm.Service, tasks []swarm.Task, err error) {
	if d.stories[id] == nil {
		return svc, nil, cerrdefs.ErrNotFound
	}
	svc.ID, svc.Spec.Name, svc.UpdatedAt = id, id, d.began
	svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	tasks = d.stories[id](&svc, time.Since(d.began))
	svc.Version.Index = uint64(svc.UpdatedAt.UnixNano()) // versions grow with time
	for i := range tasks {
		tasks[i].ServiceID = id
		tasks[i].Version.Index = uint64(tasks[i].UpdatedAt.UnixNano())
	}
	return svc, tasks, nil
}

func (d *storyDaemon) ServiceInspectWithRaw(
	_ context.Context, id string, _ swarm.ServiceInspectOptions,
) (swarm.Service, []byte, error) {
	svc, _, err := d.read(id)
	return svc, nil, err
}

func (d *storyDaemon) ServiceList(_ context.Context, o swarm.ServiceListOptions) (all []swarm.Service, _ error) {
	d.lists++
	for _, id := range o.Filters.Get("id") {
		if svc, _, err := d.read(id); err == nil {
			all = append(all, svc)
		}
	}
	return all, nil
}

func (d *storyDaemon) TaskList(_ context.Context, o swarm.TaskListOptions) (all []swarm.Task, _ error) {
	for _, id := range o.Filters.Get("service") {
		_, tasks, err := d.read(id)
		if err != nil {
			return nil, err
		}
		all = append(all, tasks...)
	}
	return all, nil
}

func (d *storyDaemon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case strings.HasPrefix(r.URL.Path, api.Prefix) && strings.HasSuffix(r.URL.Path, "/logs"):
		fmt.Fprintln(stdcopy.NewStdWriter(w, stdcopy.Stdout), "hello")
	case r.URL.Path == api.Rollouts.Path() && d.rollouts != nil:
		d.rollouts(w, r)
	case r.URL.Path == api.Rollouts.Path():
		_ = json.NewEncoder(w).Encode(d.results(r.URL.Query()))
	default:
		apierror.Write(w, apierror.New(http.StatusNotFound, "page not found"))
	}
}

// results evaluates the stories as a leader does.
func (d *storyDaemon) results(query url.Values) map[string]outcome.Result {
	since, _ := time.Parse(time.RFC3339Nano, query.Get("since"))
	options := outcome.Options{
		Since: since, FinalOnly: query.Get("patient") == "true", Rollback: query.Get("rollback") == "true",
	}
	results := make(map[string]outcome.Result)
	for _, id := range query["service"] {
		svc, tasks, err := d.read(id)
		if err != nil {
			continue
		}
		r := outcome.Rollout{Options: options, Now: time.Now(), Service: svc, HistoryLimit: new(int64(0))}
		r.Dependencies = func() outcome.Starts { return d.firstStarts(id, since) }
		for _, t := range tasks {
			r.Tasks = append(r.Tasks, asStored(t))
		}
		results[id] = outcome.Evaluate(r)
	}
	return results
}

// firstStarts returns when the other services were starting, if they have not failed.
func (d *storyDaemon) firstStarts(except string, since time.Time) (starts outcome.Starts) {
	failed := func(t swarm.Task) bool { return outcome.EndedEarly(t) && !t.CreatedAt.Before(since) }
	for id := range d.stories {
		_, tasks, _ := d.read(id)
		if id == except || slices.ContainsFunc(tasks, failed) {
			continue
		}
		for _, t := range tasks {
			if outcome.InProgress(t) {
				starts = append(starts, outcome.Start{From: t.CreatedAt, Until: time.Now()})
			} else if isRunning(t) {
				starts = append(starts, outcome.Start{From: t.CreatedAt, Until: t.UpdatedAt})
			}
		}
	}
	return starts
}

func startRollout(t *testing.T, stories map[string]timeline) (*Rollout, *storyDaemon, *strings.Builder) {
	ln := pipenet.Listen()
	cl, err := client.NewClientWithOpts(client.WithHost("tcp://daemon.invalid:1"), client.WithDialContext(ln.Dial))
	if err != nil {
		t.Fatal(err)
	}
	d, out := &storyDaemon{APIClient: cl, began: time.Now(), stories: stories}, &strings.Builder{}
	server := &http.Server{Handler: d}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { cl.Close(); server.Close() })
	stream := streams.NewOut(out)
	w := Waiter{Client: d, Out: stream, Err: stream, Terminal: stream, Since: d.began, Shown: make(map[string]bool)}
	w.Began = d.began
	return w.Rollout(false, 2), d, out
}

func written(name string) Written { return Written{ID: name, Name: name, Headline: name} }

// task returns the nth task of slot 1. It has had its state since an offset from the service's last change.
func task(svc *swarm.Service, n int, state swarm.TaskState, since time.Duration) swarm.Task {
	t := swarm.Task{ID: fmt.Sprint(n), Slot: 1, DesiredState: swarm.TaskStateRunning}
	t.CreatedAt, t.Status.State = time.Unix(int64(n), 0), state
	t.Status.Timestamp, t.UpdatedAt = svc.UpdatedAt.Add(since), svc.UpdatedAt.Add(since)
	if state == swarm.TaskStateFailed {
		t.DesiredState, t.Status.Err = swarm.TaskStateShutdown, "boom"
	}
	return t
}

func on(node string, t swarm.Task) swarm.Task {
	t.Slot, t.NodeID = 0, node
	return t
}

func runsAfter(start time.Duration) timeline {
	return func(svc *swarm.Service, age time.Duration) []swarm.Task {
		if age < start {
			return []swarm.Task{task(svc, 0, swarm.TaskStatePreparing, 0)}
		}
		return []swarm.Task{task(svc, 0, swarm.TaskStateRunning, start)}
	}
}

func keepsFailing(svc *swarm.Service, age time.Duration) (tasks []swarm.Task) {
	for n := range int(age / time.Second) {
		tasks = append(tasks, task(svc, n, swarm.TaskStateFailed, time.Duration(n)*time.Second))
	}
	tasks = append(tasks, task(svc, len(tasks), swarm.TaskStateReady, age))
	for i := range tasks {
		tasks[i].CreatedAt = tasks[i].UpdatedAt // they exit at once
	}
	return tasks
}

// oneOfTwoFails has an update that is complete.
func oneOfTwoFails(svc *swarm.Service, age time.Duration) []swarm.Task {
	*svc.Spec.Mode.Replicated.Replicas = 2
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateCompleted}
	steady := task(svc, 0, swarm.TaskStateRunning, -time.Hour)
	steady.ID, steady.Slot = "steady", 2
	return append(keepsFailing(svc, age), steady)
}

// rollsBack has a task that never starts, and after two seconds the old task again.
func rollsBack(svc *swarm.Service, age time.Duration) []swarm.Task {
	switch {
	case age < 2*time.Second:
		return runsAfter(time.Hour)(svc, age)
	case age < 20*time.Second:
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted}
	default:
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted, CompletedAt: &svc.UpdatedAt}
	}
	return runsAfter(-time.Hour)(svc, age)
}

func TestWhenARolloutEnds(t *testing.T) {
	const s, running = time.Second, swarm.TaskStateRunning
	global := swarm.ServiceMode{Global: &swarm.GlobalService{}}
	for name, c := range map[string]struct {
		timeline  timeline
		unchanged bool
		took      time.Duration
		line, err string
	}{
		"new":                  {timeline: runsAfter(2 * s), took: 7 * s, line: "web: 1/1 running"},
		"only a label changed": {timeline: runsAfter(-time.Hour), line: "web: 1/1 running"},
		"unchanged":            {timeline: runsAfter(-time.Hour), unchanged: true, line: "web"},
		"unchanged but young":  {timeline: runsAfter(-2 * s), unchanged: true, took: 3 * s, line: "web"},
		"removed":              {line: "web: removed", err: "removed during the deployment"},
		"keeps failing":        {timeline: keepsFailing, took: 11 * s, line: "web: failed", err: "keeps failing"},
		"rolled back":          {timeline: rollsBack, took: 20 * s, line: "web: failed", err: "was rolled back"},
		"the port of a domain never opens": {took: 5 * time.Minute, line: "web: failed", err: "not listening",
			timeline: func(svc *swarm.Service, _ time.Duration) []swarm.Task {
				t := task(svc, 0, running, 0)
				t.Status.Err = "a replica is not listening"
				return []swarm.Task{t}
			}},
		"another domain": {took: 5 * s, line: "web: 1/1 running",
			timeline: func(svc *swarm.Service, age time.Duration) []swarm.Task {
				svc.PreviousSpec, svc.Spec.Labels = &swarm.ServiceSpec{}, map[string]string{"miniswarm.domain": "a.test"}
				return runsAfter(-time.Hour)(svc, age)
			}},
		"rolled back earlier": {unchanged: true, line: "web",
			timeline: func(svc *swarm.Service, _ time.Duration) []swarm.Task {
				svc.UpdatedAt = svc.UpdatedAt.Add(-time.Minute)
				return rollsBack(svc, time.Hour)
			}},
		"paused": {line: "web: failed", err: "is paused",
			timeline: func(svc *swarm.Service, age time.Duration) []swarm.Task {
				svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
				return runsAfter(-time.Hour)(svc, age)
			}},
		"an update has tolerated the failure of one replica": {line: "web: 1/2 running",
			timeline: func(svc *swarm.Service, _ time.Duration) []swarm.Task {
				svc.Spec.UpdateConfig = &swarm.UpdateConfig{MaxFailureRatio: 0.5}
				return oneOfTwoFails(svc, 0)
			}},
		"scaled to 0": {took: 3 * s, line: "web: 0/0 running",
			timeline: func(svc *swarm.Service, age time.Duration) []swarm.Task {
				*svc.Spec.Mode.Replicated.Replicas = 0
				old := task(svc, 0, running, -time.Hour)
				if age >= s {
					old.DesiredState, old.UpdatedAt = swarm.TaskStateRemove, svc.UpdatedAt.Add(s)
				}
				if age >= 3*s {
					old.Status.State = swarm.TaskStateShutdown
				}
				return []swarm.Task{old}
			}},
		"a long job": {took: 8 * s, line: "web: 1/1 complete",
			timeline: func(svc *swarm.Service, age time.Duration) []swarm.Task {
				svc.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{TotalCompletions: new(uint64(1))}}
				svc.JobStatus = &swarm.JobStatus{}
				run := task(svc, 0, running, 0)
				if run.JobIteration = &svc.JobStatus.JobIteration; age >= 8*s {
					run.Status.State = swarm.TaskStateComplete
				}
				return []swarm.Task{run}
			}},
		"global, with nodes that it has left": {unchanged: true, line: "web",
			timeline: func(svc *swarm.Service, _ time.Duration) []swarm.Task {
				svc.Spec.Mode = global
				down := on("down", task(svc, 1, running, -time.Hour))
				down.DesiredState = swarm.TaskStateShutdown
				drained := on("drained", task(svc, 2, swarm.TaskStateFailed, -time.Hour))
				return []swarm.Task{on("a", task(svc, 0, running, -time.Hour)), down, drained}
			}},
		"global, with a delay between nodes": {took: 35 * s, line: "web: 2/2 running",
			timeline: func(svc *swarm.Service, age time.Duration) []swarm.Task {
				svc.Spec.Mode, svc.ServiceStatus = global, &swarm.ServiceStatus{DesiredTasks: 2}
				svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
				tasks := []swarm.Task{on("a", task(svc, 0, running, 0)), on("b", task(svc, 1, running, 30*s))}
				return tasks[:min(1+age/(30*s), 2)]
			}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, d, out := startRollout(t, map[string]timeline{"web": c.timeline})
				r.Add(Written{ID: "web", Name: "web", Headline: "web", Unchanged: c.unchanged})
				err := r.Wait(t.Context())
				r.Close()
				r.AwaitStops(t.Context())
				if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
					t.Errorf("the error is %v, want %q", err, c.err)
				}
				took := time.Since(d.began)
				if took != c.took || !strings.HasSuffix("\n"+out.String(), "\n"+c.line+"\n") {
					t.Errorf("after %s, want %s and %q:\n%s", took, c.took, c.line, out)
				}
			})
		})
	}
}

func TestServicesAreAwaitedSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, d, out := startRollout(t, map[string]timeline{})
		for i := range 8 {
			d.stories[fmt.Sprint(i)] = runsAfter(time.Duration(8-i) * rolloutInterval)
			r.Add(written(fmt.Sprint(i)))
		}
		err := r.Wait(t.Context())
		r.Close()
		took := time.Since(d.began)
		if err != nil || took != cluster.DefaultMonitor+8*rolloutInterval || d.lists != 1+int(took/rolloutInterval) ||
			strings.Count(out.String(), "\n") != 8 {
			t.Errorf("%v after %s and %d lists:\n%s", err, took, d.lists, out)
		}
	})
}

func TestWaitingForADependency(t *testing.T) {
	for name, c := range map[string]struct {
		db  timeline
		err string
	}{
		"slow":        {db: runsAfter(50 * time.Second)},
		"rolled back": {rollsBack, "was rolled back"},
		"too slow":    {runsAfter(time.Hour), "service db is not ready: timed out"},
		"failing":     {keepsFailing, "keeps failing"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, timeout.ErrExpired)
				defer cancel()
				// The proxy fails until a service exists that is written later.
				r, _, out := startRollout(t, map[string]timeline{"db": c.db, "proxy": keepsFailing})
				db := written("db")
				db.Awaited = []compose.Dependency{{Service: "db", Condition: compose.Healthy}}
				r.Add(written("proxy"))
				r.Add(db)
				culprit, err := r.Until(ctx, func() bool { return r.Met("db", compose.Healthy) })
				if (culprit == "db") != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
					t.Errorf("%q: %v, want %q", culprit, err, c.err)
				}
				r.Close()
				if !strings.Contains(out.String(), "\nproxy: 0/1 running") ||
					strings.Count(out.String(), "boom") != 1 {
					t.Errorf("it printed:\n%s", out)
				}
			})
		})
	}
}

func TestTimeoutNamesEveryServiceThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeoutCause(t.Context(), 12*time.Second, timeout.ErrExpired)
		defer cancel()
		r, _, out := startRollout(t, map[string]timeline{"a": runsAfter(time.Hour), "b": runsAfter(0), "c": keepsFailing})
		for _, name := range []string{"a", "b", "c"} {
			r.Add(written(name))
		}
		got := fmt.Sprint(r.Wait(timeout.MarkSet(ctx)))
		if strings.Count(got, "is not ready: timed out") != 2 || strings.Contains(got, "service b") ||
			strings.Count(out.String(), "Waiting for service a: 0/1 running; preparing\n") != 1 ||
			strings.Count(out.String(), "preparing") != 1 {
			t.Errorf("%s\nIt printed:\n%s", got, out)
		}
	})
}

func TestTerminalKeepsOneLineForEachService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, d, out := startRollout(t, map[string]timeline{})
		r.board.size = func() (uint, uint) { return 4, 20 }
		var want []string
		for i := range 6 {
			name := fmt.Sprint("s", i)
			d.stories[name] = runsAfter(time.Duration(i) * 3 * time.Second)
			r.Add(written(name))
			want = append(want, name+": 1/1 running")
		}
		if err := r.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		var rows []string
		for line := range strings.Lines(out.String()) {
			parts := strings.Split(strings.TrimSuffix(line, "\n"), "\x1b[A\r\x1b[2K")
			if erased := len(parts) - 1; erased > 3 || len(parts[erased]) >= 20 {
				t.Fatalf("%q does not fit on the screen", line)
			}
			rows = append(rows[:len(rows)-len(parts)+1], parts[len(parts)-1])
		}
		if !slices.Equal(rows, want) || !strings.Contains(out.String(), "and 4 more") {
			t.Errorf("the screen has %q", rows)
		}
	})
}

func TestReportOfAFailedRelease(t *testing.T) {
	for _, ofRelease := range []bool{false, true} {
		for _, quiet := range []bool{false, true} {
			r, _, out := startRollout(t, map[string]timeline{"web": paused})
			r.w.OfRelease, r.board.quiet = ofRelease, quiet
			r.Add(written("web"))
			report := fmt.Sprint(r.Wait(t.Context()))
			if strings.Count(out.String()+report, "web.1 failed: boom") != 1 || !strings.Contains(report, "boom") ||
				strings.Contains(report, "miniswarm service rollback") == ofRelease ||
				strings.Contains(report, "Fix the cause") == ofRelease {
				t.Errorf("release %t, quiet %t:\n%s%s", ofRelease, quiet, out, report)
			}
		}
	}
}

func TestLogHasALineForEachChangeThatMatters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, out := startRollout(t, map[string]timeline{"web": func(svc *swarm.Service, age time.Duration) []swarm.Task {
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			if age >= 20*time.Second {
				svc.UpdateStatus.State = swarm.UpdateStateCompleted
			} else if age >= 15*time.Second {
				return []swarm.Task{task(svc, 0, swarm.TaskStateStarting, 0)}
			}
			return runsAfter(20*time.Second)(svc, age)
		}})
		r.Add(Written{ID: "web", Name: "web", Headline: "Updating service web (id: web)", Done: "Updated"})
		const want = `Updating service web (id: web)
Waiting for service web: 0/1 updated; preparing
Updated service web: 1/1 running
`
		if err := r.Wait(t.Context()); err != nil || out.String() != want {
			t.Errorf("%v; it printed:\n%s", err, out)
		}
	})
}

func TestLogIsShortForManySlowReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, out := startRollout(t, nil)
		r.Add(written("web"))
		for i := range 20 {
			time.Sleep(slowAfter)
			r.services[0].status = fmt.Sprintf("%d/20 ready; not ready yet: port %[1]d", i)
			r.board.show(r.services)
		}
		r.services[0].status = "19/20 updated; pending: no suitable node"
		r.board.show(r.services)
		const want = `Waiting for service web: 0/20 ready; not ready yet: port 0
Waiting for service web: 12/20 ready; not ready yet: port 12
Waiting for service web: 19/20 updated; pending: no suitable node
`
		if out.String() != want {
			t.Errorf("it printed:\n%s", out)
		}
	})
}

func TestAnOvertakenCommandClaimsNoUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, out := startRollout(t, map[string]timeline{"web": runsAfter(0)})
		r.w.IsOvertaken = func(context.Context) bool { return true }
		r.Add(Written{ID: "web", Name: "web", Headline: "Updating", Done: "Updated"})
		if err := r.Wait(t.Context()); err != nil || out.String() != "Updating\nService web: 1/1 running\n" {
			t.Errorf("%v; it printed:\n%s", err, out)
		}
	})
}

func TestLogTellsOfTheFirstReplicasTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trial = "update waits: the first replicas must run for 5s"
		r, _, out := startRollout(t, map[string]timeline{"web": func(svc *swarm.Service, age time.Duration) []swarm.Task {
			if age < 5*time.Second {
				*svc.Spec.Mode.Replicated.Replicas = 2
				svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, Message: trial}
			}
			return runsAfter(0)(svc, age)
		}})
		r.Add(written("web"))
		if err := r.Wait(t.Context()); err != nil || strings.Count(out.String(), trial) != 1 {
			t.Errorf("%v; it printed:\n%s", err, out)
		}
	})
}

func TestRollbackWaitsOnlyForMigrations(t *testing.T) {
	for _, isJob := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			slow := edited(runsAfter(20*time.Second), func(svc *swarm.Service, t *swarm.Task) {
				if isJob {
					svc.JobStatus, t.JobIteration = &swarm.JobStatus{}, &swarm.Version{}
				}
				if isJob && isRunning(*t) {
					t.Status.State = swarm.TaskStateComplete
				}
			})
			r, d, _ := startRollout(t, map[string]timeline{"web": paused, "slow": slow})
			r.w.FailFast = true
			r.Add(written("web"))
			r.Add(written("slow"))
			if err := r.Wait(t.Context()); !errors.Is(err, outcome.ErrPaused) || (time.Since(d.began) > 0) != isJob {
				t.Errorf("job %t: %v after %s", isJob, err, time.Since(d.began))
			}
		})
	}
}

// The tasks look good in all cases, so only the leader's responses can fail the wait.
func TestLeaderDecides(t *testing.T) {
	for name, c := range map[string]struct {
		election time.Duration
		result   string
		want     error
	}{
		"failure":   {0, `{"State":"failed","Failure":"blocked"}`, outcome.ErrBlocked},
		"election":  {20 * time.Second, `{"State":"succeeded"}`, nil},
		"no quorum": {time.Hour, "", ErrUnknown},
		"Ctrl-C":    {0, `{"State":"progressing"}`, context.Canceled},
	} {
		for command, wait := range commands {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer time.AfterFunc(70*time.Second, cancel).Stop()
				r, d, _ := startRollout(t, map[string]timeline{"web": runsAfter(-time.Hour)})
				d.rollouts = func(w http.ResponseWriter, _ *http.Request) {
					if time.Since(d.began) < c.election {
						apierror.Write(w, apierror.Unavailable("no leader"))
						return
					}
					fmt.Fprintf(w, `{"web":%s}`, c.result)
				}
				if err := wait(ctx, r); !errors.Is(err, c.want) {
					t.Errorf("%s, %s: got %v, want %v", command, name, err, c.want)
				}
			})
		}
	}
}
