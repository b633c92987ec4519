package converge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

func TestLongWaitIsProgressWithItsLimit(t *testing.T) {
	unreachable := withError(runsAfter(0), 7, "closed")
	held := edited(unreachable, func(svc *swarm.Service, t *swarm.Task) {
		svc.PreviousSpec, svc.UpdateStatus = &swarm.ServiceSpec{}, &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		t.Status.State = swarm.TaskStateStarting
	})
	for name, c := range map[string]struct {
		timeline timeline
		limit    time.Duration
		want     string
	}{
		"quick":     {timeline: runsAfter(20 * time.Second)},
		"slow pull": {runsAfter(time.Hour), 0, `Waiting: web.1 is preparing\n`},
		"new":       {unreachable, 0, `up to 4m30s: web.1 is running: closed\n.*hello`},
		"update":    {held, time.Hour, `up to 4m30s: web.1 is starting: closed\n.*hello`},
		"--timeout": {held, time.Minute, `up to 30s: `},
		"no baseline": {withError(held, 7, "not ready yet: it has 1m0s to listen"), time.Hour,
			`Waiting: web.1 is starting: not ready yet: it has 1m0s`},
	} {
		for command, wait := range commands {
			synctest.Test(t, func(t *testing.T) {
				ctx, interrupt := context.WithCancel(t.Context())
				defer time.AfterFunc(50*time.Second, interrupt).Stop()
				if c.limit != 0 {
					var cancel func()
					ctx, cancel = context.WithTimeout(ctx, c.limit)
					defer cancel()
				}
				r, d, out := startRollout(t, map[string]timeline{"web": c.timeline})
				if name == "update" || name == "--timeout" {
					d.rollouts = func(w http.ResponseWriter, _ *http.Request) {
						fmt.Fprint(w, `{"web":{"State":"progressing","HasBaseline":true}}`)
					}
				}
				var warnings strings.Builder
				r.w.Err, r.board.w.Err = streams.NewOut(&warnings), streams.NewOut(&warnings)
				err := wait(ctx, r)
				got, notices := out.String(), min(len(c.want), 1)
				if !regexp.MustCompile(c.want).MatchString(got) || strings.Count(got, "web.1 is") != notices ||
					warnings.Len() > 0 || strings.Contains(got, "roll") {
					t.Errorf("%s, %s:\n%s%s", command, name, got, &warnings)
				}
				if _, ok := errors.AsType[Undo](err); command == "service update" && ok != (c.limit != 0) {
					t.Errorf("%s: after Ctrl-C, got %v", name, err)
				}
			})
		}
	}
}

func TestLongWaitQuotesAnErrorOnlyForAProblem(t *testing.T) {
	for problem, want := range map[string]string{"": "loading", "closed": "Fatal: bind"} {
		output := []string{"hello", "Fatal: bind", "loading", OutputPrefix + gap}
		if got := keyLine(output, swarm.Task{Status: swarm.TaskStatus{Err: problem}}); got != want {
			t.Errorf("with the problem %q: got %q, want %q", problem, got, want)
		}
	}
}

func TestServicesShareTheirHints(t *testing.T) {
	late := withError(paused, 0, statuscode.ReadyTimeout.Text("5m", "closed")+members.Detected)
	synctest.Test(t, func(t *testing.T) {
		r, _, _ := startRollout(t, map[string]timeline{"a": late, "b": late})
		r.Add(written("a"))
		r.Add(written("b"))
		got := fmt.Sprint(r.Wait(t.Context()))
		for _, hint := range []string{"miniswarm.store", "start-first", "needs more time", "--force a", "--force b"} {
			if strings.Count(got, hint) != 1 {
				t.Errorf("want %q once:\n%s", hint, got)
			}
		}
	})
}

func TestReleaseOmitsHintsThatLeadAway(t *testing.T) {
	for hint, message := range map[string]string{
		"service ps":     statuscode.MemberFailed.Text("db1"),
		"update --force": statuscode.ReadyTimeout.Text("5m", "closed"),
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _, _ := startRollout(t, map[string]timeline{"a": withError(paused, 0, message)})
			r.w.OfRelease = true
			r.Add(written("a"))
			if got := fmt.Sprint(r.Wait(t.Context())); !strings.Contains(got, message) || strings.Contains(got, hint) {
				t.Errorf("want no %q:\n%s", hint, got)
			}
		})
	}
}
