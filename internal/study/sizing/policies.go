// Package sizing does capacity planning for a service under a simulated load: [Compare] plays one load with several
// scaling policies, [Needs] searches for enough replicas and machines, and [CostOf] reads the cost of a request from a
// live cluster's samples. docs/simulated-load.md has the rules.
package sizing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// Outcome is what a load has led to with one policy.
type Outcome struct {
	Service string
	// Policy is "miniswarm", "kubernetes" or such as "fixed at 4".
	Policy string
	simload.Totals
	// The rest is what the metrics rest on, at the end: the nodes that take tasks with all their CPUs, the CPU time of
	// a request, and the most cores that a replica can use, 0 for all.
	Nodes       int
	CPUs        float64
	CostSeconds float64
	Cores       float64
}

// afterLastChange is how long a comparison goes on if the load never ends.
const afterLastChange = 10 * time.Minute

// policy takes the place of the autoscaler. It is asked once a second.
type policy func(w *simulate.World, p settings.ScalingPolicy, svc *cluster.Service) (replicas int)

// Compare plays a scenario for each service that has a load and autoscaling: with miniswarm's autoscaler, with
// Kubernetes' formula and the same targets, with the fixed count that costs as much as the first, and with the maximum.
func Compare(ctx context.Context, s *scenario.Scenario) (all []Outcome, err error) {
	own, err := play(ctx, s, func(*simulate.World) error { return nil })
	if err != nil {
		return nil, err
	}
	for _, id := range own.Traffic().Services() {
		svc := own.Snapshot().Service(id)
		if svc == nil || !autoscale.PolicyOf(&svc.Spec).On() || isBackground(own, id) {
			continue
		}
		name, limits := svc.Spec.Name, autoscale.PolicyOf(&svc.Spec)
		first := outcome(own, name, "miniswarm")
		all = append(all, first)
		try := func(title string, p policy) error {
			w, err := play(ctx, s, takeOver(name, p))
			if err == nil {
				all = append(all, outcome(w, name, title))
			}
			return err
		}
		var h hpa
		err = try("kubernetes", func(w *simulate.World, p settings.ScalingPolicy, svc *cluster.Service) int {
			return h.next(p, settings.Replicas(&svc.Spec), w.Traffic().Samples(svc.ID))
		})
		mean := limits.Clamp(int(math.Round(float64(first.ReplicaSeconds) / float64(max(1, first.Seconds)))))
		for i, n := range []int{mean, limits.Max} {
			if err == nil && (i == 0 || n != mean) {
				err = try(fmt.Sprint("fixed at ", n), func(*simulate.World, settings.ScalingPolicy, *cluster.Service) int {
					return n
				})
			}
		}
		if err != nil {
			return nil, err
		}
	}
	if len(all) == 0 {
		return nil, errors.New("there are no policies to compare: no service has both a load and autoscaling; " +
			"give one a load with --rate or --users, and the label " + cluster.LabelAutoscale + ", such as " +
			`"min=2,max=20,cpu=0.5", below "deploy"`)
	}
	return all, nil
}

func isBackground(w *simulate.World, serviceID string) bool {
	l, _, _ := w.Traffic().Load(serviceID, w.Now())
	return l.Background
}

func outcome(w *simulate.World, service, policy string) Outcome {
	o := Outcome{Service: service, Policy: policy}
	if svc := w.Snapshot().ServiceNamed(service); svc != nil {
		o.Totals = simload.Sum(w.Traffic().Seconds(svc.ID, time.Time{}, w.Now()))
		l, _, _ := w.Traffic().Load(svc.ID, w.Now())
		o.CostSeconds, o.Cores = l.Cost.Seconds(), l.Cores
	}
	f := w.Frame()
	for n := range f.Snapshot.Nodes() {
		if takesTasks(f, n) {
			o.Nodes, o.CPUs = o.Nodes+1, o.CPUs+coresOf(n)
		}
	}
	return o
}

// takeOver returns a function for each second, which turns the autoscaling of a service off and lets a policy decide.
func takeOver(name string, decide policy) func(*simulate.World) error {
	var limits settings.ScalingPolicy
	return func(w *simulate.World) error {
		svc := w.Snapshot().ServiceNamed(name)
		if svc == nil {
			return nil
		}
		declared := autoscale.PolicyOf(&svc.Spec)
		if declared.On() {
			limits = declared
		} else if !limits.On() {
			return nil
		}
		n := decide(w, limits, svc)
		if n == settings.Replicas(&svc.Spec) && !declared.On() {
			return nil
		}
		_, err := w.Do(fixedAt(svc.ID, n))
		if errors.Is(err, simulate.ErrNoLeader) { // no autoscaler works without one
			return nil
		}
		return err
	}
}

// fixedAt gives a replicated service a number of replicas, and no autoscaling.
func fixedAt(serviceID string, replicas int) simulate.EventFunc {
	return func(w *simulate.World) error {
		svc := w.Snapshot().Service(serviceID).Scaled(replicas, "", w.Now())
		svc.Spec.Labels = maps.Clone(svc.Spec.Labels)
		delete(svc.Spec.Labels, cluster.LabelAutoscale)
		return w.Commit(cluster.UpdateOf(svc))
	}
}

// play plays a scenario until its loads have ended, and calls each after every second.
func play(ctx context.Context, s *scenario.Scenario, each func(*simulate.World) error) (*simulate.World, error) {
	w, err := s.World()
	if err != nil {
		return nil, err
	}
	began, lastEvent := w.Now(), time.Duration(0)
	for _, e := range s.Events {
		lastEvent = max(lastEvent, e.At)
	}
	if max(s.Until, lastEvent) > queueing.MaxDuration {
		return nil, fmt.Errorf("policies are compared for at most %.0f hours", queueing.MaxDuration.Hours())
	}
	for at := time.Duration(0); ; at += time.Second {
		if err := runUntil(ctx, w, began.Add(at)); err != nil {
			return nil, fmt.Errorf("at %s: %w", at, err)
		}
		lastChange := max(lastEvent, w.Traffic().End().Sub(began))
		if s.Until > 0 && at >= s.Until ||
			s.Until == 0 && at >= lastChange && (!loaded(w) || at >= lastChange+afterLastChange) {
			return w, nil
		}
		if err := each(w); err != nil {
			return nil, err
		}
	}
}

// loaded reports whether requests arrive in the next second.
func loaded(w *simulate.World) bool {
	for _, id := range w.Traffic().Services() {
		if l, level, _ := w.Traffic().Load(id, w.Now().Add(time.Second)); level > 0 && !l.Background {
			return true
		}
	}
	return false
}

func runUntil(ctx context.Context, w *simulate.World, t time.Time) error {
	for f := range w.Until(t) {
		if f.Err != nil {
			return f.Err
		}
	}
	return context.Cause(ctx)
}
