package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// commands are the two ways to wait for the service web.
var commands = map[string]func(context.Context, *Rollout) error{
	"stack deploy": func(ctx context.Context, r *Rollout) error {
		defer r.Close()
		r.Add(written("web"))
		return r.Wait(ctx)
	},
	// Docker's display waits for signals, which virtual time does not allow. So it has ended here.
	"service update": func(ctx context.Context, r *Rollout) error {
		ended, monitor := make(chan struct{}), &serviceMonitor{began: time.Now()}
		close(ended)
		out := &progressPrinter{write: r.w.Out, errs: r.w.Err, printed: make(map[string]string)}
		svc, err := r.w.watchTasks(ctx, "web", out, monitor, ended)
		return r.w.conclude(ctx, "web", false, monitor, svc, err)
	},
}

// paused has stopped its only replica for one that fails.
func paused(svc *swarm.Service, _ time.Duration) []swarm.Task {
	svc.UpdateStatus = &swarm.UpdateStatus{
		State: swarm.UpdateStatePaused, StartedAt: &svc.UpdatedAt,
		Message: "update paused " + statuscode.TaskFailed.Text("1"),
	}
	return []swarm.Task{task(svc, 0, swarm.TaskStateShutdown, 1), task(svc, 1, swarm.TaskStateFailed, 2)}
}

// edited changes the service and each task of a story.
func edited(s timeline, edit func(*swarm.Service, *swarm.Task)) timeline {
	return func(svc *swarm.Service, age time.Duration) []swarm.Task {
		tasks := s(svc, age)
		for i := range tasks {
			edit(svc, &tasks[i])
		}
		return tasks
	}
}

func withError(s timeline, pid int, text string) timeline {
	return edited(s, func(_ *swarm.Service, t *swarm.Task) {
		t.Status.Err, t.Status.ContainerStatus = text, &swarm.ContainerStatus{PID: pid}
	})
}

var keepsExiting = edited(keepsFailing, func(_ *swarm.Service, t *swarm.Task) {
	if outcome.HasFailed(*t) {
		t.Status.State, t.Status.Err = swarm.TaskStateComplete, ""
	}
})

func TestFailureIsPrintedOnce(t *testing.T) {
	const output = OutputPrefix + "hello"
	hangs := edited(runsAfter(0), func(_ *swarm.Service, t *swarm.Task) { t.Status.State = swarm.TaskStateStarting })
	for name, c := range map[string]struct {
		timeline timeline
		limit    time.Duration
		once     []string
		never    string
	}{
		"crash loop": {keepsFailing, time.Hour, []string{"boom", output}, "start-first"},
		"paused":     {paused, time.Hour, []string{"update paused; web.1 failed", "boom", output, "start-first"}, "due to"},
		"timeout":    {hangs, 20 * time.Second, []string{"timed out", output}, "(more"},
		"long wait":  {hangs, time.Minute, []string{"Waiting: web.1", output + "  (more", output + "\n"}, "start-first"},
		"exit 0":     {keepsExiting, time.Hour, []string{"exited with code 0", "meant to exit"}, "--timeout"},
		"removed":    {nil, time.Hour, []string{"was removed"}, "service ps"},
		"with a volume": {edited(paused, func(svc *swarm.Service, _ *swarm.Task) {
			svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume}}}
		}), time.Hour, []string{"boom"}, "start-first"},
		"on an old node": {edited(paused, func(_ *swarm.Service, t *swarm.Task) {
			t.Status.Err = "task: non-zero exit (0): dockerexec: unhealthy container"
		}), time.Hour, []string{"unhealthy", "start-period"}, "exit ("},
		"not ready": {withError(paused, 0, statuscode.ReadyTimeout.Text("5m", "closed")), time.Hour,
			[]string{"timeout off web", "restore the setting"}, "repeat"},
		"stopped by its rollback": {edited(paused, func(svc *swarm.Service, t *swarm.Task) {
			t.Status.State, t.Status.Err = swarm.TaskStateShutdown, ""
			svc.UpdateStatus.State = swarm.UpdateStateRollbackCompleted
			svc.UpdateStatus.Message = "rollback completed: update rolled back " + statuscode.TaskFailed.Text("1") + ": " +
				statuscode.ReadyTimeout.Text("40s", "404")
		}), time.Hour, []string{"404", output, "repeat the update"}, "due to"},
		"rolled back to 0 replicas": {edited(paused, func(svc *swarm.Service, _ *swarm.Task) {
			svc.UpdateStatus.State = swarm.UpdateStateRollbackCompleted
			svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
		}), time.Hour, []string{"0 replicas again", "scale web=N"}, "due to"},
		"not ready at the time limit": {withError(hangs, 7, statuscode.NotReadyYet.Text("closed")), time.Minute,
			[]string{"timeout off web"}, "repeat"},
		"not healthy at the time limit": {withError(hangs, 0, statuscode.NotHealthyYet.Text("no")), time.Minute,
			[]string{"longer --timeout"}, "intended"},
	} {
		for command, wait := range commands {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeoutCause(t.Context(), c.limit, timeout.ErrExpired)
				defer cancel()
				r, _, out := startRollout(t, map[string]timeline{"web": c.timeline})
				err := wait(ctx, r)
				got := fmt.Sprint(out, err)
				notOnce := func(part string) bool { return strings.Count(got, part) != 1 }
				if err == nil || slices.ContainsFunc(c.once, notOnce) || strings.Contains(got, c.never) {
					t.Errorf("%s, %s: want %q once and no %q:\n%s", command, name, c.once, c.never, got)
				}
			})
		}
	}
}

func TestFailedInitStepEndsWithItsAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hint = `set restart: "no"`
		r, _, out := startRollout(t, map[string]timeline{"init": keepsExiting})
		r.Add(Written{ID: "init", Name: "init", InitStepAdvice: hint})
		if got := fmt.Sprint(r.Wait(t.Context())); !strings.HasSuffix(got, hint) || strings.Contains(out.String(), hint) {
			t.Errorf("%s%s", out, got)
		}
	})
}

func TestAMemberThatKeepsRunningIsNotCalledFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _, out := startRollout(t, map[string]timeline{"db2": func(svc *swarm.Service, _ time.Duration) []swarm.Task {
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, StartedAt: &svc.UpdatedAt}
			return nil
		}})
		r.Add(written("db2"))
		if err := r.Wait(t.Context()); err == nil || !strings.Contains(out.String(), "db2: not updated") {
			t.Errorf("%s%v", out, err)
		}
	})
}

func TestOutputOfChangedServices(t *testing.T) {
	r, _, _ := startRollout(t, map[string]timeline{"proxy": runsAfter(0), "api": runsAfter(0)})
	for _, s := range []Written{{ID: "proxy", Name: "proxy", Unchanged: true}, written("api")} {
		r.Add(s)
		got := r.WithOutput(t.Context(), errors.New("broken"), []string{"proxy"}).Error()
		if want := "broken\nOutput of " + s.Name + ":\n  | hello"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRefusedPullsNameTheFlag(t *testing.T) {
	for text, want := range map[string]bool{
		`No such image: r/a:1 (Head "http://r/v2/a/manifests/1": no basic auth credentials)`: true,
		`No such image: a (pull access denied for a, repository does not exist)`:             true,
		`No such image: r/a:1 (Head "https://r/v2/a/manifests/1": unauthorized)`:             true,
		`No such image: r/a:1 (denied: access forbidden)`:                                    true,
		`exec: "/a": permission denied`:                                                      false,
	} {
		got := new(serviceMonitor).taskHint(swarm.Task{Status: swarm.TaskStatus{Err: text}})
		if strings.Contains(got, "--with-registry-auth") != want || strings.Contains(got, "image push") != want {
			t.Errorf("advice: %s", got)
		}
	}
}
