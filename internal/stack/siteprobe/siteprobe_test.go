package siteprobe

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

const shopURL = "https://shop.test"

// shop returns a cluster with a release whose service is ready, and whose domain gave 200 before.
func shop() *cluster.Snapshot {
	n, svc, task := &cluster.Node{}, &cluster.Service{}, &cluster.Task{}
	n.ID, n.Status.State = "n", swarm.NodeStateReady
	n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
	svc.ID, svc.Spec.Labels = "s", map[string]string{cluster.LabelStack: "shop", cluster.LabelDomain: "shop.test:80"}
	svc.Spec.Name = "shop_web"
	task.ID, task.ServiceID = "t", "s"
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	r := &cluster.Release{ID: "r", Stack: "shop", State: cluster.ReleaseRollingOut, Expected: map[string]int{shopURL: 200}}
	state := cluster.NewState()
	for _, o := range []cluster.Object{n, svc, task, r} {
		state.Restore(o)
	}
	return state.Snapshot()
}

// nodeThatGets returns a node whose probes get the statuses in turn. The last one repeats.
func nodeThatGets(t *testing.T, statuses ...int) nodecall.Dial {
	ln := pipenet.Listen()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status := statuses[0]
		statuses = statuses[min(1, len(statuses)-1):]
		switch status {
		case outcome.NotProbed:
			w.WriteHeader(http.StatusServiceUnavailable)
		case outcome.NoResponse:
			time.Sleep(5 * time.Second)
		}
		_ = json.NewEncoder(w).Encode([]int{status})
	})}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { server.Close() })
	return func(ctx context.Context, _ string) (net.Conn, error) { return ln.Dial(ctx, "", "") }
}

func TestStatusBeforeARelease(t *testing.T) {
	for name, c := range map[string]struct {
		gets []int
		want int
	}{
		"a page":                           {[]int{200}, 200},
		"broken":                           {[]int{500}, 500},
		"the first request fails":          {[]int{502, 200}, 200},
		"the second request fails":         {[]int{200, 502, 200}, 200},
		"only the first request works":     {[]int{200, 500}, 500},
		"only the third request works":     {[]int{500, 500, 200}, 500},
		"an idle site wakes up":            {[]int{outcome.NoResponse, 200}, 200},
		"a site that hangs gets two tries": {[]int{outcome.NoResponse, outcome.NoResponse, 200}, outcome.NoResponse},
		"one node fails":                   {[]int{outcome.NotProbed, 200}, 200},
		"all nodes fail":                   {[]int{outcome.NotProbed}, outcome.NotProbed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := Before(t.Context(), nodeThatGets(t, c.gets...), shop(), []cluster.Domain{{Name: "shop.test"}})
				if len(got) != 1 || got[shopURL] != c.want {
					t.Errorf("got %v, want %d", got, c.want)
				}
			})
		})
	}
}

func TestPollsUntilTheOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		// event follows the fifth poll.
		event func(*Log)
		want  cluster.ReleaseState
		polls int
	}{
		"a page":                  {200, nil, cluster.ReleaseSucceeded, 1},
		"broken":                  {404, nil, cluster.ReleaseFailed, 11},
		"another leader":          {404, func(l *Log) { *l = Log{} }, cluster.ReleaseFailed, 16},
		"the leader returns late": {404, func(*Log) { time.Sleep(time.Hour) }, cluster.ReleaseFailed, 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log Log
				snap, dial := shop(), nodeThatGets(t, c.status)
				got, polls := cluster.ReleaseRollingOut, 0
				for ; got == cluster.ReleaseRollingOut && polls < 100; polls++ {
					if polls == 5 && c.event != nil {
						c.event(&log)
					}
					stack := releases.Of(snap, "shop", time.Now())
					log.Advance(t.Context(), dial, snap, "r", stack.WithProbes)
					got = stack.Outcome(false).State
					time.Sleep(time.Second)
				}
				if got != c.want || polls != c.polls {
					t.Errorf("%s after %d polls, want %s after %d", got, polls, c.want, c.polls)
				}
			})
		})
	}
}

func TestAFailedCheckRecovers(t *testing.T) {
	outage := slices.Repeat([]int{500}, 20)
	luckyRuns := slices.Repeat(append(slices.Repeat([]int{200}, 8), 500), 100)
	cases := map[cluster.ReleaseState][]int{cluster.ReleaseSucceeded: {200}, cluster.ReleaseFailed: luckyRuns}
	for want, later := range cases {
		synctest.Test(t, func(t *testing.T) {
			var log Log
			var states []cluster.ReleaseState
			snap, dial := shop(), nodeThatGets(t, slices.Concat(outage, later)...)
			for range 300 {
				stack := releases.Of(snap, "shop", time.Now())
				states = append(states, log.Advance(t.Context(), dial, snap, "r", stack.WithProbes).State)
				time.Sleep(time.Second)
			}
			if states[60] != cluster.ReleaseFailed || states[299] != want {
				t.Errorf("the states were %v, want a failure and then %s", slices.Compact(states), want)
			}
		})
	}
}

// A failed change waits for a real result, however long no node can probe.
func TestACheckThatNoNodeCouldMakeIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log Log
		var unchecked []bool
		snap, dial := shop(), nodeThatGets(t, append(slices.Repeat([]int{outcome.NotProbed}, 40), 200)...)
		for range 120 {
			stack := releases.Of(snap, "shop", time.Now())
			unchecked = append(unchecked, log.Advance(t.Context(), dial, snap, "r", stack.WithProbes).Unchecked)
			time.Sleep(time.Second)
		}
		if got := slices.Compact(unchecked); !slices.Equal(got, []bool{false, true, false}) {
			t.Errorf("unchecked: %v, want that only for a while", got)
		}
	})
}
