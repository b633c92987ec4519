// Package volumereport finds the named volumes on a node's own disk, and their sizes.
//
// A [Tracker] makes the report that is part of the node's description. Every change of the report is a write to the
// Raft log, so the sizes in it are rough and change rarely. The leader asks for exact ones with [Ask].
package volumereport

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// Limit is the number of volumes that a node reports at most.
const Limit = cluster.MaxNodeVolumes

const (
	// listLimit is how long the engine may take to list its volumes.
	listLimit = 10 * time.Second
	// listEvery is the period of listings without an event, in case the engine has dropped one.
	listEvery = time.Minute
	// eventPause lets one listing cover many events.
	eventPause = 100 * time.Millisecond
	// retryPause follows a failure of the engine.
	retryPause = time.Second
)

// Engine is the part of the Docker Engine that knows about volumes.
type Engine interface {
	// NamedVolumes lists the volumes. It may include anonymous ones.
	NamedVolumes(ctx context.Context) ([]*volume.Volume, error)
	// AllContainers lists the containers, running or not.
	AllContainers(ctx context.Context) ([]container.Summary, error)
	// VolumeEvents calls opened when the stream is open, and then each for every event of a volume, until the stream
	// breaks.
	VolumeEvents(ctx context.Context, opened, each func()) error
}

// Tracker keeps a node's report up to date while Run runs. A nil Tracker reports no volumes.
type Tracker struct {
	// These functions are for replica volumes. They may be nil, and are set before the tracker is used. Written reports
	// whether a task's mount has data. Locate returns where a volume's files are, and whether it is to be reported.
	// Event is told of the engine's events. IsVersion reports whether a volume is a replaced version that will expire.
	IsVersion func(volume.Volume) bool
	Written   func(ctx context.Context, taskID, target string) (written, known bool)
	Locate    func(volume.Volume) (dir string, isReported bool)
	Event     func()
	// HasOnlySeed gives [Volume.OnlySeed]. It may be nil.
	HasOnlySeed func(ctx context.Context, name string) bool

	engine  Engine
	changed func()
	// listing is full during a listing and the call of changed. Who waits for it knows that the leader was told.
	listing                   chan struct{}
	listDue, sizesDue         pacing.Signal
	background, onCall, disks meter

	mu       sync.Mutex
	volumes  map[string]*entry // guarded by mu; by name
	isListed bool              // guarded by mu; the engine has responded
	omitted  int               // guarded by mu; volumes beyond the Limit
	quiet    time.Duration     // guarded by mu; the least time between two reports of sizes
	reported time.Time         // guarded by mu; when sizes were reported last
}

// entry is what is known about one volume.
type entry struct {
	// engine is nil until the engine has listed the volume.
	engine *volume.Volume
	// reported is the size in the report, and size the latest one.
	reported, size int64
	// took is how long the last measurement took.
	took time.Duration
	// restsUntil is when a large host directory is measured again.
	restsUntil time.Time
	// idleSince is since when no container can write to the volume. It is zero if one can, or if that is unknown.
	idleSince time.Time
	// empty says that the volume had no file in a measurement since then.
	empty bool
}

// markMaybeWritten notes that the volume may get data, and says whether that changes the report.
func (e *entry) markMaybeWritten() (changed bool) {
	e.idleSince, e.empty = time.Time{}, false
	if changed = e.reported == 0; changed {
		e.reported = cluster.UnknownSize
	}
	return changed
}

// next returns the size for the next report. The leader passes over a volume of size 0, so that must be certain.
func (e *entry) next() int64 {
	if e.size == 0 && !e.empty {
		return cluster.UnknownSize
	}
	return e.size
}

// NewTracker returns a tracker that calls changed after each change of its report. It returns nil for a nil engine.
func NewTracker(e Engine, changed func()) *Tracker {
	if e == nil {
		return nil
	}
	return &Tracker{
		engine: e, changed: changed, listing: make(chan struct{}, 1),
		listDue: pacing.NewSignal(), sizesDue: pacing.NewSignal(),
		background: newMeter(), onCall: newMeter(), disks: newMeter(), volumes: map[string]*entry{},
	}
}

// Assume sets the report from before the daemon's restart. It holds until the engine responds.
func (t *Tracker) Assume(last []cluster.NodeVolume) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range last {
		t.volumes[v.Name] = &entry{reported: v.Size, size: v.Size}
		t.volumes[v.Name].markMaybeWritten() // an empty one may have been filled since
	}
}

// Report returns the volumes for the node's description.
func (t *Tracker) Report() (volumes []cluster.NodeVolume) {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.volumes)) {
		volumes = append(volumes, cluster.NodeVolume{Name: name, Size: t.volumes[name].reported})
	}
	return volumes
}

// IsListed reports whether the report comes from the engine.
func (t *Tracker) IsListed() bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isListed
}

// Run follows the engine and measures the volumes until ctx ends.
func (t *Tracker) Run(ctx context.Context) error {
	if t == nil {
		return nil
	}
	var g errgroup.Group
	g.Go(func() error { return t.measureForever(ctx) })
	g.Go(func() error {
		for {
			_ = t.engine.VolumeEvents(ctx, t.listDue.Send, t.handleEvent) // the agent logs that the engine is gone
			if !retry.Sleep(ctx, retryPause) {
				return context.Cause(ctx)
			}
		}
	})
	for {
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-t.listDue:
		case <-time.After(listEvery):
		}
		pause := eventPause
		if t.Refresh(ctx) != nil {
			pause = retryPause
			t.listDue.Send()
		}
		retry.Sleep(ctx, pause)
	}
}

func (t *Tracker) handleEvent() {
	if t.Event != nil {
		t.Event()
	}
	t.listDue.Send()
	t.sizesDue.Send() // a volume that was mounted or unmounted may have another size
}

// Filled notes that a volume has got data without a container.
func (t *Tracker) Filled(name string) {
	if t == nil {
		return
	}
	t.mu.Lock()
	changed := t.volumes[name] != nil && t.volumes[name].markMaybeWritten()
	t.mu.Unlock()
	if t.handleEvent(); changed {
		t.changed()
	}
}

// Refresh asks the engine now. When it returns without an error, changed has been called for what the engine said.
// After an error the last report stays.
func (t *Tracker) Refresh(ctx context.Context) error {
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listLimit)
	defer cancel()
	select {
	case t.listing <- struct{}{}:
		defer func() { <-t.listing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	all, err := t.engine.NamedVolumes(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(v *volume.Volume) bool {
		isReported := reportable(v)
		if isReported && t.Locate != nil {
			v.Mountpoint, isReported = t.Locate(*v)
		}
		return !isReported
	})
	all = t.withoutOldVersions(all)
	var users map[string][]container.Summary
	if len(all) > Limit || t.mayBeEmpty(all) {
		if users, err = t.users(ctx); err != nil {
			return err
		}
	}
	if t.replace(all, users) {
		t.changed()
		t.sizesDue.Send()
	}
	return nil
}

// withoutOldVersions keeps frequent releases from filling the report. Versions expire without being in it.
func (t *Tracker) withoutOldVersions(all []*volume.Volume) (kept []*volume.Volume) {
	const maxVersions = 200
	var versions []*volume.Volume
	for _, v := range all {
		if t.IsVersion != nil && t.IsVersion(*v) {
			versions = append(versions, v)
		} else {
			kept = append(kept, v)
		}
	}
	slices.SortFunc(versions, func(a, b *volume.Volume) int { return cmp.Compare(b.CreatedAt+b.Name, a.CreatedAt+a.Name) })
	return append(kept, versions[:min(len(versions), maxVersions)]...)
}

// mayBeEmpty reports whether one of the volumes is not known to have data.
func (t *Tracker) mayBeEmpty(all []*volume.Volume) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(all, func(v *volume.Volume) bool {
		e := t.volumes[v.Name]
		return e == nil || e.size <= 0
	})
}

// mayWrite reports whether one of the containers may write to a volume.
func mayWrite(users []container.Summary, name string) bool {
	isWritable := func(m container.MountPoint) bool { return m.Name == name && m.RW }
	return slices.ContainsFunc(users, func(c container.Summary) bool {
		return c.State != container.StateExited && slices.ContainsFunc(c.Mounts, isWritable)
	})
}

// users returns the containers that mount each volume.
func (t *Tracker) users(ctx context.Context) (map[string][]container.Summary, error) {
	containers, err := t.engine.AllContainers(ctx)
	users := map[string][]container.Summary{}
	for _, c := range containers {
		for _, m := range c.Mounts {
			if known := users[m.Name]; len(known) == 0 || known[len(known)-1].ID != c.ID { // it may have two mounts
				users[m.Name] = append(known, c)
			}
		}
	}
	return users, err
}

// replace makes the engine's volumes the report, and says whether that has changed. users may be nil for unknown.
func (t *Tracker) replace(all []*volume.Volume, users map[string][]container.Summary) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Beyond the limit, volumes in use come first. Then come those in the last report, of which the large ones stay.
	rank := func(v *volume.Volume) (used, known int, size int64) {
		if e := t.volumes[v.Name]; e != nil {
			known, size = 1, e.size
		}
		return min(len(users[v.Name]), 1), known, size
	}
	slices.SortFunc(all, func(a, b *volume.Volume) int {
		usedA, knownA, sizeA := rank(a)
		usedB, knownB, sizeB := rank(b)
		return cmp.Or(usedB-usedA, knownB-knownA, cmp.Compare(sizeB, sizeA), strings.Compare(a.Name, b.Name))
	})
	t.omitted = max(0, len(all)-Limit)
	next := map[string]*entry{}
	for _, v := range all[:len(all)-t.omitted] {
		e := t.volumes[v.Name]
		if e == nil {
			e, changed = &entry{reported: cluster.UnknownSize, size: cluster.UnknownSize}, true
			t.quiet = 0 // a new volume grows fast
		}
		// A directory that is bound may be empty because its disk is not mounted.
		if users == nil || len(v.Options) > 0 || mayWrite(users[v.Name], v.Name) {
			changed = e.markMaybeWritten() || changed
		} else if e.idleSince.IsZero() {
			e.idleSince = time.Now()
			t.sizesDue.Send()
		}
		e.engine, next[v.Name] = v, e
	}
	changed = changed || len(next) != len(t.volumes) || !t.isListed
	t.volumes, t.isListed = next, true
	return changed
}

// anonymousLabel is on anonymous volumes since Docker Engine 23. Before that, only their names show what they are.
const anonymousLabel = "com.docker.volume.anonymous"

var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// reportable reports whether a volume has a name and keeps its data on this node. A name that begins with a dot is a
// directory that the engine has found among its volumes, such as the staging place of copies.
func reportable(v *volume.Volume) bool {
	if v == nil {
		return false
	}
	_, anonymous := v.Labels[anonymousLabel]
	return !anonymous && !anonymousName.MatchString(v.Name) && !strings.HasPrefix(v.Name, ".") &&
		v.Name != "lost+found" && volumeplace.OnDisk(v.Driver, v.Options)
}
