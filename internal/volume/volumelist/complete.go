package volumelist

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// The volume list is built from the nodes' stored reports, which have only names and rough sizes. This file queries the
// nodes for the details. An entry's Doubt says why it may be out of date, as when its node does not respond.

// questionsAtOnce is how many nodes are queried concurrently.
const questionsAtOnce = 64

// Complete asks the nodes of the list for what their reports lack. It waits no longer than volumereport.AskLimit.
func (l *List) Complete(ctx context.Context, dial volumereport.Dial, q volumereport.Query) {
	byNode := map[string][]*Entry{}
	for i, e := range l.Volumes {
		if e.Doubt == "" && (e.State == Current || e.State == Outdated) {
			byNode[e.NodeID] = append(byNode[e.NodeID], &l.Volumes[i])
		}
	}
	ctx, cancel := context.WithTimeout(ctx, volumereport.AskLimit)
	defer cancel()
	var mu sync.Mutex // guards l.Omitted
	l.Omitted = map[string]int{}
	var g errgroup.Group
	g.SetLimit(questionsAtOnce)
	for node, entries := range byNode {
		g.Go(func() error {
			a, err := volumereport.Ask(ctx, dial, node, q)
			for _, e := range entries {
				e.take(a)
			}
			if err == nil && a.Omitted > 0 {
				mu.Lock()
				defer mu.Unlock()
				l.Omitted[entries[0].Node] = a.Omitted
			}
			return nil
		})
	}
	_ = g.Wait() // an error shows as a doubt
}

// take adds a node's response, which is nil if there was none.
func (e *Entry) take(a *volumereport.Response) {
	if a == nil {
		e.Doubt = NoResponse
		return
	}
	i := slices.IndexFunc(a.Volumes, func(v volumereport.Volume) bool { return v.Name == e.Name })
	if i < 0 {
		e.Doubt = Missing
		return
	}
	v := a.Volumes[i]
	if v.Size != cluster.UnknownSize {
		e.Size, e.Exact = v.Size, v.Exact
	}
	e.Disk, e.Containers, e.TaskContainers, e.Replaced = v.Disk, v.Containers, v.TaskContainers, v.Replaced
	e.Directory, e.CreatedAt, e.Labels, e.Options = v.Directory, v.CreatedAt, v.Labels, v.Options
}
