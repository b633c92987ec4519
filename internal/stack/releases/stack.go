// Package releases keeps the release history of stacks, and can roll back a stack to an earlier release.
//
// A deployment begins a release before it changes anything, and reports until it ends. The leader copies the stored
// specs into the release, so a rollback needs no Compose file. [Stack.Outcome] decides how it ends, with or without a
// command that waits. A rollback is a release of its own, with one transaction for each step of depends_on. Only the
// newest release of a stack may write.
//
// All functions turn a snapshot and a time into changes; the API and the leader's timer commit them.
package releases

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
)

const (
	// Kept is how many releases a history has. It has one more if none of them has succeeded.
	Kept = 10
	// emptyFor is how long a history outlasts a deployment that has removed all services and created none.
	emptyFor = time.Hour
)

// Stack is a stack in one snapshot. Its methods edit its history, and [Stack.Txn] returns the edits.
type Stack struct {
	// Author is recorded in a release that begins.
	Author string
	// ByKey is set if a deploy key asks for a rollback.
	ByKey bool
	// Before has the statuses of the domains by URL, for a release that begins or fails.
	Before map[string]int
	// Probes has the probes of the newest release's domains by URL, from when its services were ready.
	Probes map[string][]outcome.Probe
	// Confirmed is as in [outcome.Options].
	Confirmed outcome.Confirmed

	name string
	snap *cluster.Snapshot
	now  time.Time
	// services are ordered by name.
	services []*cluster.Service
	// stored is the history in the snapshot, history the edited one. Both are ordered by number.
	stored, history []*cluster.Release
	// changes are those of services, by a rollback or a failure action.
	changes []cluster.Change
	// overtaken is the id of the release whose command was still at work when a rollback began.
	overtaken string
}

// Of returns the stack with a name. It has neither services nor releases if it does not exist.
func Of(snap *cluster.Snapshot, name string, now time.Time) *Stack {
	if all := read(snap, now, func(stack string) bool { return stack == name }); len(all) > 0 {
		return all[0]
	}
	return &Stack{name: name, snap: snap, now: now}
}

// All returns the stacks that have services or stored releases, ordered by name.
func All(snap *cluster.Snapshot, now time.Time) []*Stack {
	return read(snap, now, func(stack string) bool { return stack != "" })
}

func read(snap *cluster.Snapshot, now time.Time, wanted func(stack string) bool) []*Stack {
	stacks := make(map[string]*Stack)
	named := func(name string) *Stack {
		if stacks[name] == nil {
			stacks[name] = &Stack{name: name, snap: snap, now: now}
		}
		return stacks[name]
	}
	for svc := range snap.Services() {
		if name := svc.Spec.Labels[cluster.LabelStack]; wanted(name) {
			s := named(name)
			s.services = append(s.services, svc)
		}
	}
	for r := range snap.Releases() {
		if wanted(r.Stack) {
			s := named(r.Stack)
			s.stored = append(s.stored, r)
		}
	}
	for _, s := range stacks {
		slices.SortFunc(s.services, byName)
		slices.SortFunc(s.stored, func(a, b *cluster.Release) int { return cmp.Compare(a.Number, b.Number) })
		if !s.wasRemoved() {
			s.history = slices.Clone(s.stored)
		}
	}
	return slices.SortedFunc(maps.Values(stacks), func(a, b *Stack) int { return strings.Compare(a.name, b.name) })
}

func byName(a, b *cluster.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }

// wasRemoved reports whether the stack has gone, and its history goes with it.
func (s *Stack) wasRemoved() bool {
	if len(s.services) > 0 || len(s.stored) == 0 {
		return false
	}
	last := s.stored[len(s.stored)-1]
	if last.State == cluster.ReleaseDeploying {
		return false
	}
	return len(last.Services) > 0 || len(s.stored) == 1 || s.now.Sub(last.UpdatedAt) > emptyFor
}

// Exists reports whether the stack has services or a history.
func (s *Stack) Exists() bool { return len(s.services)+len(s.history) > 0 }

// View returns the stack as clients see it.
func (s *Stack) View() api.Stack {
	view := api.Stack{Name: s.name, Services: []api.StackService{}, Releases: []api.Release{}, Notes: s.knownNotes()}
	for _, svc := range s.services {
		view.Services = append(view.Services, api.StackService{ID: svc.ID, Name: svc.Spec.Name})
	}
	for _, r := range s.history {
		view.Releases = append(view.Releases, viewOf(r))
	}
	return view
}

func viewOf(r *cluster.Release) api.Release {
	state := r.State
	if isUnchecked(r) {
		state = api.ReleaseUnchecked
	}
	return api.Release{
		ID: r.ID, Number: r.Number, Time: r.CreatedAt, Found: r.Found, Restores: r.Restores,
		State: state, Reason: r.Reason, Changes: r.Changes, Author: r.Author, Withheld: r.Withheld,
	}
}

// Txn returns the transaction that stores the edits. It has no changes if there are none.
func (s *Stack) Txn() *cluster.Txn {
	txn := &cluster.Txn{Time: s.now, Changes: slices.Clone(s.changes)}
	for _, r := range s.stored {
		if indexOf(s.history, r.ID) < 0 {
			txn.Changes = append(txn.Changes, cluster.RemoveSeen(r))
		}
	}
	for _, r := range s.history {
		if i := indexOf(s.stored, r.ID); i < 0 {
			txn.Changes = append(txn.Changes, cluster.CreateOf(r))
		} else if s.stored[i] != r {
			txn.Changes = append(txn.Changes, cluster.UpdateOf(r))
		}
	}
	guarded := []cluster.Kind{cluster.KindRelease}
	if len(s.changes) > 0 {
		guarded = append(guarded, cluster.KindService, cluster.KindNetwork, cluster.KindSecret, cluster.KindConfig)
	}
	for _, k := range guarded {
		txn.Guards = append(txn.Guards, cluster.Guard{Kind: k, Index: s.snap.Index()})
	}
	return txn
}

func indexOf(history []*cluster.Release, id string) int {
	return slices.IndexFunc(history, func(r *cluster.Release) bool { return r.ID == id })
}

// WithProbes sets [Stack.Probes], and returns the outcome.
func (s *Stack) WithProbes(probes domaincheck.Probes) api.ReleaseOutcome {
	s.Probes = probes
	return s.Outcome(false)
}

// NewestID returns the ID of the newest release, "" if there is none.
func (s *Stack) NewestID() string { return cmp.Or(s.newest(), &cluster.Release{}).ID }

// newest returns the last release of the history, nil if there is none.
func (s *Stack) newest() *cluster.Release {
	if len(s.history) == 0 {
		return nil
	}
	return s.history[len(s.history)-1]
}

// pop takes the newest release out of the history, and returns a copy that may be edited.
func (s *Stack) pop() *cluster.Release {
	r := *s.newest()
	s.history = s.history[:len(s.history)-1]
	return &r
}
