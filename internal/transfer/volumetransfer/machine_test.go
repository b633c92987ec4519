package volumetransfer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

const volumeSize = 1 << 20

// machine is a node's disk and engine. The world's lock guards it.
type machine struct {
	linked        []volumecopy.LinkedData
	died          time.Time
	full, noImage bool
	free          int64
	volumes       map[string]int
	report        []cluster.NodeVolume
	containers    map[string][]string // the volumes of each running task
	stranger      string              // the volume that a container of no service uses
	directory     volumecopy.DirectoryInfo
	directoryFree int64
	images        []string
	staged        map[staging]*staged
	standbys      map[string]standby
	// ended has the transfers that were activated (true) or discarded.
	ended map[staging]bool
	// lastUse has the volumes that may expire.
	lastUse map[string]time.Time
}

type staging struct{ id, volume string }

type staged struct {
	data  int
	whole bool
}

type standby struct {
	volumecopy.Copy
	data int
}

func newMachine() *machine {
	return &machine{
		free: 1 << 30, volumes: map[string]int{}, containers: map[string][]string{}, staged: map[staging]*staged{},
		standbys: map[string]standby{}, ended: map[staging]bool{}, lastUse: map[string]time.Time{},
	}
}

func (m *machine) users(volume string) (users []volumecopy.User) {
	for task, volumes := range m.containers {
		if slices.Contains(volumes, volume) {
			users = append(users, volumecopy.User{Task: task, Running: true})
		}
	}
	if m.stranger == volume {
		users = append(users, volumecopy.User{Name: "stranger", Running: true})
	}
	return users
}

func refusal(node string, code volumecopy.Code) error {
	return &volumecopy.Refusal{Node: node, Code: code, Message: string(code)}
}

// call takes a while, and has its effect unless a node is dead. The response may get lost.
func (w *world) call(ctx context.Context, step cluster.TransferStep, nodes []string, effect func() error) error {
	if !retry.Sleep(ctx, 6*tick) {
		return ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	reach := func() error {
		if slices.ContainsFunc(nodes, func(id string) bool { return !w.machines[id].died.IsZero() }) {
			return errors.New("the node did not answer")
		}
		return nil
	}
	if err := reach(); err != nil {
		return err
	}
	if err := effect(); err != nil || step == "" {
		return err
	}
	return errors.Join(w.at(step, performed), reach())
}

func (w *world) Inspect(ctx context.Context, node, volume string) (info volumecopy.Info, err error) {
	err = w.call(ctx, "", []string{node}, func() error {
		m := w.machines[node]
		data, exists := m.volumes[volume]
		info = volumecopy.Info{Exists: exists, Empty: data == 0, Bytes: volumeSize, Free: m.free, Users: m.users(volume)}
		info.Linked = m.linked
		if s, ok := m.standbys[volume]; ok {
			info.Copy = &s.Copy
		}
		return nil
	})
	return info, err
}

func (w *world) InspectPath(ctx context.Context, node string, p volumecopy.HostPath, _ bool) (volumecopy.Info, error) {
	info, err := w.Inspect(ctx, node, p.Volume)
	w.do(func() { info.Directory, info.Free = w.machines[node].directory, w.machines[node].directoryFree })
	return info, err
}

func (w *world) stage(t volumecopy.Transfer, whole bool) error {
	from, to, key := w.machines[t.From], w.machines[t.To], staging{t.ID, t.Volume}
	switch _, ended := to.ended[key]; {
	case ended:
		return refusal(t.To, volumecopy.Discarded)
	case to.full:
		return refusal(t.To, volumecopy.NoSpace)
	case whole && len(from.users(t.Volume)) > 0:
		return refusal(t.From, volumecopy.InUse)
	}
	to.staged[key] = &staged{from.volumes[t.Volume], whole}
	return nil
}

type progress = func(volumecopy.Progress)

func (w *world) Precopy(ctx context.Context, t volumecopy.Transfer, _ progress) (volumecopy.Result, error) {
	return volumecopy.Result{}, w.call(ctx, cluster.StepCopy, []string{t.From, t.To},
		func() error { return w.stage(t, false) })
}

func (w *world) Finish(ctx context.Context, t volumecopy.Transfer, _ progress) (volumecopy.Result, error) {
	return volumecopy.Result{}, w.call(ctx, cluster.StepFinish, []string{t.From, t.To},
		func() error { return w.stage(t, true) })
}

func (w *world) CopyTogether(
	ctx context.Context, ts []volumecopy.Transfer, _ progress,
) (results []volumecopy.Result, err error) {
	err = w.call(ctx, cluster.StepCopy, []string{ts[0].From, ts[0].To}, func() error {
		for _, t := range ts {
			if err := w.stage(t, false); err != nil {
				return err
			}
			to, c := w.machines[t.To], volumecopy.Copy{ID: t.ID, Taken: time.Now(), Bytes: volumeSize}
			to.standbys[t.Volume] = standby{c, w.machines[t.From].volumes[t.Volume]}
			delete(to.staged, staging{t.ID, t.Volume})
			results = append(results, volumecopy.Result{Copy: c, Paused: tick})
		}
		return nil
	})
	return results, err
}

func (w *world) Activate(ctx context.Context, node string, a volumecopy.Activation) error {
	return w.call(ctx, cluster.StepActivate, []string{node}, func() error {
		m, key := w.machines[node], staging{a.ID, a.Volume}
		s := m.staged[key]
		if c, ok := m.standbys[a.Volume]; ok && a.FromCopy {
			s = &staged{c.data, true}
		}
		switch activated, ended := m.ended[key]; {
		case activated:
			return nil
		case ended:
			return refusal(node, volumecopy.Discarded)
		case m.full:
			return refusal(node, volumecopy.NoSpace)
		case s == nil || !s.whole:
			return refusal(node, volumecopy.NotWhole)
		case len(m.users(a.Volume)) > 0:
			return refusal(node, volumecopy.InUse)
		case m.volumes[a.Volume] > 0 && !a.Replace:
			return refusal(node, volumecopy.HasData)
		case a.FromCopy:
			delete(m.standbys, a.Volume)
		}
		m.volumes[a.Volume], m.ended[key] = s.data, true
		delete(m.staged, key)
		return nil
	})
}

func (w *world) Discard(ctx context.Context, node, volume, id string) (activated bool, err error) {
	err = w.call(ctx, "", []string{node}, func() error {
		m, key := w.machines[node], staging{id, volume}
		activated = m.ended[key]
		m.ended[key] = activated
		delete(m.staged, key)
		return nil
	})
	return activated, err
}

func (w *world) RemoveOutdated(ctx context.Context, node, volume string) (bool, error) {
	return false, w.call(ctx, "", []string{node}, func() error { delete(w.machines[node].volumes, volume); return nil })
}

func (w *world) Expiring(ctx context.Context, node string, _, _ []string) (e replicadata.Expiring, err error) {
	err = w.call(ctx, "", []string{node}, func() error {
		m := w.machines[node]
		e.Free, e.Reserve = m.free, 2*volumeSize
		for name, at := range m.lastUse {
			unused := time.Since(at)
			e.Volumes = append(e.Volumes, replicadata.Unused{Name: name, For: unused, Size: volumeSize, OnFullDisk: unused})
		}
		return nil
	})
	return e, err
}

func (w *world) Expire(ctx context.Context, node, volume string) error {
	return w.call(ctx, "", []string{node}, func() error {
		m := w.machines[node]
		delete(m.volumes, volume)
		delete(m.lastUse, volume)
		m.free += volumeSize
		return nil
	})
}

func (w *world) RemoveCopy(ctx context.Context, node, volume string) error {
	return w.call(ctx, "", []string{node}, func() error { delete(w.machines[node].standbys, volume); return nil })
}

func (w *world) PullImage(ctx context.Context, node string, image volumecopy.Image) error {
	return w.call(ctx, "", []string{node}, func() error {
		m := w.machines[node]
		if m.noImage {
			return refusal(node, volumecopy.Failed)
		}
		m.images = append(m.images, image.Name)
		return nil
	})
}
