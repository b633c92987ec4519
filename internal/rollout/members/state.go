package members

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file derives the state of each member (service) of a replicated store from its tasks. Members, such as etcd1 to
// etcd3, are replaced one at a time to keep their majority (turn.go). A new container has proved itself once it has
// listened on its ports for its trial period, usually the update's monitor period.

// HealthWait is how long the others wait for a member that listens but is not healthy, unless its monitor or start
// period is longer. Some stores, such as MinIO, become healthy only when enough members have the same version.
const HealthWait = 30 * time.Second

// Member is the state of one member.
type Member struct {
	*cluster.Service
	// Listens is set if its container is known to listen, healthy or not. Serves is set if it is also ready.
	Listens, Serves bool
	// Crashed is set if it has exited, and has not run for its monitor period since.
	Crashed bool
	// Changing is set while the cluster replaces or moves it, until the new container has proved itself. Starting is
	// set for the part of that time in which the container is not known to listen.
	Changing, Starting bool
	// Outgoing is its running task while the replacement of that task is being prepared.
	Outgoing *cluster.Task
	// Started is when its container started, and Moved when its volume last moved.
	Started, Moved time.Time
	// Until is when its container has proved itself, or will have. It is zero unless that listens.
	Until time.Time
}

// Store is the state of the members of one store, ordered by name.
type Store []Member

// Observe returns the state of the members with these service IDs, except the retired ones.
func Observe(snap *cluster.Snapshot, ids []string, now time.Time) (store Store) {
	for _, id := range ids {
		if s := snap.Service(id); !Retired(s) {
			store = append(store, observe(snap, s, now))
		}
	}
	return store
}

// Member returns the member with the ID, or the zero Member.
func (s Store) Member(id string) Member {
	if i := slices.IndexFunc(s, func(m Member) bool { return m.ID == id }); i >= 0 {
		return s[i]
	}
	return Member{}
}

func (s Store) count(matches func(Member) bool) (n int) {
	for _, m := range s {
		if matches(m) {
			n++
		}
	}
	return n
}

// Other returns the first member that matches and does not have the ID, or nil.
func (s Store) Other(id string, matches func(Member) bool) *Member {
	for i, m := range s {
		if m.ID != id && matches(m) {
			return &s[i]
		}
	}
	return nil
}

func observe(snap *cluster.Snapshot, s *cluster.Service, now time.Time) Member {
	m := Member{Service: s}
	for _, name := range volumeplace.Names(volumeplace.Sample(s, 1), nil) {
		v := snap.Volume(name)
		if v == nil {
			continue
		}
		if v.Transfer != nil && v.Transfer.Hold {
			m.Changing = true
		}
		for _, t := range v.Ended {
			if !t.Held.IsZero() && !wallclock.Future(t.Ended, now) {
				m.Moved = latest(m.Moved, t.Ended)
			}
		}
	}
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && t.OneOff == nil {
			m.addTask(snap, t, now)
		}
	}
	return m
}

// addTask takes a wanted task into account. A member has two while an update prepares the new one.
func (m *Member) addTask(snap *cluster.Snapshot, t *cluster.Task, now time.Time) {
	node, before := snap.Node(t.NodeID), snap.Task(t.Replaces)
	if node == nil || node.Status.State == swarm.NodeStateDown || node.EngineGone() {
		m.Changing = m.Changing || statuscode.CauseOf(t) == cluster.CauseVolumeMoving
		return
	}
	restarted := followsCrash(t, before)
	isPrepared := t.DesiredState == swarm.TaskStateReady && before != nil && before.Running()
	hasStarted := !cluster.Before(t.Status.State, swarm.TaskStateStarting)
	switch {
	case cluster.Terminal(t.Status.State), restarted && !hasStarted:
		m.Crashed = true
	case !hasStarted && m.Paused(): // the task may never start
	case isPrepared:
		m.Outgoing = before
	case !hasStarted:
		m.Changing = true
	default:
		m.addContainer(t, before, listens(t), now)
	}
}

// addContainer takes a task into account that is starting or running.
func (m *Member) addContainer(t, before *cluster.Task, listening bool, now time.Time) {
	started, period := m.trial(t, before)
	if !listening && statuscode.CauseOf(t) != cluster.CauseReadyTimeout {
		started = latest(started, t.ReportedAt()) // a pull must not use up the ready timeout
	}
	if wallclock.Future(started, now) {
		started = time.Time{}
	}
	m.Started = latest(m.Started, started)
	if listening {
		m.Listens, m.Serves, m.Until = true, m.Serves || t.Running(), latest(m.Until, started.Add(period))
	}
	proved := listening && !now.Before(started.Add(period))
	switch {
	case proved && t.Running():
	case followsCrash(t, before):
		m.Crashed = true
	case !proved:
		m.Changing, m.Starting = true, m.Starting || !listening
	}
}

// trial returns from when and for how long a task must run to prove itself.
func (m Member) trial(t, before *cluster.Task) (start time.Time, period time.Duration) {
	period = cluster.DefaultMonitor
	if config := m.Spec.UpdateConfig; config != nil && config.Monitor > 0 {
		period = config.Monitor
	}
	if t.Running() {
		return t.ReportedAt(), period
	}
	// Each failed health check may renew the status, so its time would never run out.
	start = latest(t.CreatedAt, m.Moved)
	if before != nil {
		start = latest(start, before.ReportedAt())
	}
	if c := t.Spec.ContainerSpec; c != nil && c.Healthcheck != nil {
		period = max(period, c.Healthcheck.StartPeriod)
	}
	return start, max(period, HealthWait)
}

// listens reports whether the container of a starting or running task listens, as far as its node tells.
func listens(t *cluster.Task) bool {
	switch {
	case t.Running(): // after a rollback or a move, a slow task runs anyway, and names its closed port
		return t.Status.Err == "" || statuscode.CauseOf(t) != cluster.CauseReadyTimeout
	case statuscode.CauseOf(t) == cluster.CauseReadyTimeout: // it has failed, but is left running
		return false
	}
	return statuscode.IsUnhealthyListener(t)
}

// Paused reports whether the member's update or rollback is paused.
func (m Member) Paused() bool { return outcome.IsPaused(m.UpdateStatus) }

// followsCrash reports whether the restart policy created t after an exit. The history may no longer have before.
func followsCrash(t, before *cluster.Task) bool {
	exited := before != nil && cluster.Terminal(before.Status.State) && before.Status.State != swarm.TaskStateShutdown
	return !t.StartAfter.IsZero() && exited || t.StartAfter.After(t.CreatedAt)
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// NodeOf returns the ID of the node on which a member runs or is about to, "" for none.
func NodeOf(snap *cluster.Snapshot, serviceID string) string {
	for t := range snap.TasksOfService(serviceID) {
		if t.Wanted() && t.NodeID != "" {
			return t.NodeID
		}
	}
	return ""
}

// SkipsDependency reports whether a member gets its new spec without waiting for a service of its depends_on. If it is
// down, as it may be after a failed update, it must be repaired before another member stops.
func (s Stores) SkipsDependency(member *cluster.Service, onID string) bool {
	isDown := member.ServiceStatus != nil && member.ServiceStatus.RunningTasks < member.ServiceStatus.DesiredTasks
	needsRepair := isDown || Member{Service: member}.Paused()
	return needsRepair && slices.Contains(s[member.ID], onID)
}
