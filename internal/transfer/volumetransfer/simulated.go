package volumetransfer

import (
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

const (
	// simulatedCopy is how long the first copy of simulated data takes, and simulatedCall how long other calls do.
	simulatedCopy = 2 * time.Second
	simulatedCall = 500 * time.Millisecond
)

// Simulated is a moment of a cluster whose nodes are a model: they have what the snapshot says, their volumes take no
// space, and their calls take fixed times. The decisions are those of a [Coordinator].
type Simulated struct {
	Snapshot *cluster.Snapshot
	Now      time.Time
	IDs      cluster.IDs
	// Silent has the unreachable nodes.
	Silent map[string]bool
}

// Move returns the changes with which [Coordinator.Move] begins.
func (s Simulated) Move(volume string, req api.TransferRequest) ([]cluster.Change, error) {
	return s.request(planMove(volume, req))
}

// Copy returns the changes with which [Coordinator.Copy] begins.
func (s Simulated) Copy(volume string, req api.TransferRequest) ([]cluster.Change, error) {
	plan, err := planCopy(volume, req)
	if err != nil {
		return nil, err
	}
	return s.request(plan)
}

func (s Simulated) request(plan func(*preflight) error) ([]cluster.Change, error) {
	p := &preflight{snap: s.Snapshot, now: s.Now, ids: s.IDs, inspect: s.inspect}
	if err := plan(p); err != nil {
		return nil, err
	}
	return p.txn().Changes, nil
}

func (s Simulated) inspect(node, volume string) (volumecopy.Info, error) {
	n := s.Snapshot.Node(node)
	if n == nil || s.Silent[node] {
		return volumecopy.Info{}, s.unreachableError(node)
	}
	_, has := n.Volume(volume)
	info := volumecopy.Info{Exists: has, Empty: !has}
	if standby := standbyOn(s.Snapshot.Volume(volume), node); standby != nil && !standby.Taken.IsZero() {
		info.Copy = &volumecopy.Copy{ID: standby.Taken.String(), Taken: standby.Taken}
	}
	return info, nil
}

func (s Simulated) unreachableError(node string) error {
	return fmt.Errorf("%s does not answer", s.Snapshot.NodeName(node))
}

// Look returns the first changes that are due, and when to look again, zero for never. going is set while a transfer or
// its cleaning is under way.
func (s Simulated) Look() (changes []cluster.Change, again time.Time, going bool) {
	for _, g := range groups(s.Snapshot) {
		if going = true; changes == nil {
			changes = s.step(g)
		}
	}
	for v := range s.Snapshot.Volumes() {
		for _, left := range v.Leftovers {
			if s.Silent[left.Node] && s.Snapshot.Node(left.Node) != nil {
				continue
			}
			if going = true; changes == nil {
				changes = nextForLeftover(s.Snapshot, v, left, attempt{done: v.UpdatedAt}, s.Now).changes
			}
		}
		for _, c := range v.Copies {
			if at := nextRenewal(c); at.After(s.Now) && (again.IsZero() || at.Before(again)) {
				again = at
			}
		}
	}
	if changes == nil {
		changes = upkeep(s.Snapshot, s.Now, s.IDs)
	}
	if going {
		again = s.Now.Add(simulatedCall)
	}
	return changes, again, going
}

// step decides about a transfer. Its step began with the last change of its volumes.
func (s Simulated) step(g group) []cluster.Change {
	a := attempt{began: g.volumes[0].UpdatedAt, results: map[string]volumecopy.Result{}}
	takes := simulatedCall
	if g.Step == cluster.StepCopy {
		takes = simulatedCopy
	}
	switch done := a.began.Add(takes); {
	case s.Silent[g.To]:
		a.err, a.failing = s.unreachableError(g.To), a.began
	case s.Silent[g.From] && g.Kind != cluster.TransferRestore && g.Step != cluster.StepActivate:
		a.err, a.failing = s.unreachableError(g.From), a.began
	case !s.Now.Before(done):
		a.done = done
		for _, name := range g.names() {
			a.results[name] = volumecopy.Result{Copy: volumecopy.Copy{Taken: s.Now}}
		}
	}
	changes := next(s.Snapshot, g, a, s.Now).changes
	if n := s.Snapshot.Node(g.To); n != nil && g.Step == cluster.StepActivate && !a.done.IsZero() {
		changes = append(changes, reportOf(n, g.names()))
	}
	return changes
}

// reportOf returns the change with which a node reports that it has these volumes too.
func reportOf(n *cluster.Node, names []string) cluster.Change {
	volumes := n.Volumes()
	for _, name := range names {
		if _, has := n.Volume(name); !has {
			volumes = append(volumes, cluster.NodeVolume{Name: name, Size: cluster.UnknownSize})
		}
	}
	return cluster.PatchNode(n.ID, cluster.NodePatch{Description: new(cluster.WithVolumes(n.Description, volumes))})
}
