package simulate

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestShortInterruptionsReplaceNothing(t *testing.T) {
	for _, tc := range []struct {
		start, lasts  time.Duration
		cut, replaced int
	}{
		{start: 30 * time.Second, lasts: 25 * time.Second, cut: 1},
		{start: 30 * time.Second, lasts: 35 * time.Second, cut: 1, replaced: 1},
		{start: time.Second, lasts: 25 * time.Second, cut: 1, replaced: 1},
		{start: time.Second, lasts: 25 * time.Second, cut: 2}, // the leader hears nobody
		{start: time.Second, lasts: 35 * time.Second, cut: 2, replaced: 2},
	} {
		p := &played{World: New(Options{Timing: Timing{Start: tc.start}}), t: t}
		machines := make([]Machine, 3)
		machines[0].Spec.Role = swarm.NodeRoleManager
		p.play(func(w *World) error { return w.Join(machines...) })
		p.play(create("web", 3, 0, swarm.Placement{}))
		workers := slices.DeleteFunc(slices.Collect(p.Snapshot().Nodes()), func(n *cluster.Node) bool {
			return n == p.Leader()
		})[:tc.cut]
		if _, err := p.Do(EventFunc(func(w *World) error { w.Disconnect(workers...); return nil })); err != nil {
			t.Fatal(err)
		}
		p.frames = slices.AppendSeq(p.frames, p.Until(p.Now().Add(tc.lasts)))
		p.play(func(w *World) error { w.Recover(workers...); return nil })
		if got := p.Snapshot().Len(cluster.KindTask) - 3; got != tc.replaced {
			t.Errorf("%+v: %d tasks were replaced", tc, got)
		}
	}
}
