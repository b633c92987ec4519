package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// TestSilenceIsNoUptime silences a worker or its engine between the report that a replica runs and its crash.
func TestSilenceIsNoUptime(t *testing.T) {
	for name, c := range map[string]struct {
		kind    faultKind
		restart string
		silence time.Duration
		detach  bool
	}{
		"the node returns":        {oneWay, "any", 10 * time.Second, false},
		"the engine hangs":        {engineHup, "any", 10 * time.Second, false},
		"detached":                {oneWay, "any", commandLimit, true},
		"there is no replacement": {oneWay, "none", commandLimit, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := run(t, options{seed: 1, stacks: true, script: func(ctx context.Context, s *stackRun) {
				ctx, end := context.WithCancel(ctx)
				defer s.crashes.Wait()
				defer end()
				s.crashes.Go(func() { s.w.isolateFirstReplica(ctx, c.kind, c.silence) })
				file := s.fileOnWorkers(program{lifetime: time.Second, exitCode: 1}, c.restart)
				err := (&commands{ctx: ctx, w: s.w}).deploy(file, c.detach)
				if err == nil || errors.Is(err, errNoResult) {
					s.w.violation("the deployment has not failed: %v", err)
				}
			}})
			r.report(t, 1)
		})
	}
}

// TestALongHeartbeatPeriodDelaysNoDeployment: the leader asks for the heartbeat that confirms a replica's uptime.
func TestALongHeartbeatPeriodDelaysNoDeployment(t *testing.T) {
	r := run(t, options{seed: 1, stacks: true, script: func(ctx context.Context, s *stackRun) {
		_, err := s.w.leader().store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			c := *snap.Cluster()
			c.Spec.Dispatcher.HeartbeatPeriod = 10 * time.Minute
			return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.UpdateOf(&c)}}, nil
		})
		began, command := time.Now(), deployCommand(s.fileOnWorkers(program{}, "any"), deploy.Options{})
		err = errors.Join(err, s.w.execute(ctx, s.connect(s.w.hosts[0]), command))
		if took := time.Since(began); err != nil || took > 7*time.Second {
			s.w.violation("with a monitor period of 5 s, the deployment took %s, error: %v", took, err)
		}
	}})
	r.report(t, 1)
}

// fileOnWorkers returns a stack with one replica of a program, which runs on no manager.
func (s *stackRun) fileOnWorkers(p program, restart string) string {
	v := stackVersion{"worker": worker(p).tagged("1")}
	s.project.installImages(s.w, v, v)
	return strings.Join([]string{
		"services:",
		"  worker:",
		"    image: worker:1",
		"    deploy:",
		"      placement: {constraints: [node.role == worker]}",
		"      restart_policy: {condition: " + restart + "}",
	}, "\n")
}

func (w *world) isolateFirstReplica(ctx context.Context, kind faultKind, lasts time.Duration) {
	for pause(ctx, 50*time.Millisecond) == nil {
		for t := range w.newestSnapshot().Tasks() {
			if t.Running() {
				w.injectFaults(ctx, []fault{{kind: kind, host: w.hostOf(t.NodeID), lasts: lasts}})
				return
			}
		}
	}
	w.violation("no replica has run")
}
