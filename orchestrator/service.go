package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator/internal/intset"
)

// service is what the planner keeps about one service between passes. It can be computed from the service's tasks and
// is updated slot by slot when their changes are observed.
type service struct {
	id string
	// obj is the service as stored. It is nil if the service was removed, or if only its tasks have been observed.
	obj  *cluster.Service
	mode mode
	// group is the placement group. Its name is empty if there is none.
	group volumeplace.Group
	// hostData is what new tasks get.
	hostData []cluster.HostData
	// volume is the result of BindingVolume.
	volume string
	// tasks is the number of stored tasks.
	tasks int
	// versions has the spec versions of the stored tasks, by index.
	versions map[uint64]specVersion
	// diffs compares spec versions with the present spec.
	diffs map[uint64]specDiff

	// The sets below have slot numbers. The slots of a replicated service are 1, 2, 3 ..., those of a replicated job 0,
	// 1, 2 ... The slots of a global service or job are the numbers of the nodes, see Planner.byNumber.

	known    intset.Set // has a task
	occupied intset.Set // has a wanted task, or its last task must not be restarted
	steady   intset.Set // has one wanted task, of the present spec, with nothing pending: its progress is routine
	outdated intset.Set // has a task of an older spec that is still to be updated
	done     intset.Set // of a job: has completed or is not restarted; also in occupied
	gaveUp   intset.Set // of a job: has failed and is not restarted; also in done
	stopping intset.Set // of a job: a task of an earlier run has not stopped yet

	idle      intset.Set // is outdated and has no running task, so that its update costs nothing
	replacing intset.Set // has a task that replaces another one and does not run yet
	toMove    intset.Set // has a task that a rebalance has marked
	dueToStop intset.Set // has a running task whose stop-first replacement is ready
	unstored  intset.Set // has a task that was created in this pass
	// retries has the slots that have failed and have yet to show that they work.
	retries map[int]retry
	// handovers has the slots with two wanted tasks.
	handovers map[int]handover
	// movedAt has the time since which the tasks run that a rebalance created.
	movedAt map[int]time.Time

	// busy has the slots that occupy a worker of the update for its delay, with the time at which their new task
	// finished starting. Before that time they are in replacing.
	busy map[int]time.Time
	// startEnds has for each slot the time at which its last new task of this update finished starting. settled is the
	// latest of these times, zero if it must be computed.
	startEnds    map[int]time.Time
	lastStartEnd time.Time
	// touched has the slots in which this update has created a task, failures those in which such tasks failed early.
	touched  intset.Set
	failures map[int]failures
	// checked is set if a task of this update runs because it has passed a check of its node.
	checked bool
	// updateStarted is UpdateStatus.StartedAt of the update that the fields above belong to.
	updateStarted time.Time

	// dirty has the slots that the next pass has to reconcile; all is set when it has to reconcile every slot.
	dirty map[int]struct{}
	all   bool
	// constraintsChanged is set when the constraints have changed.
	constraintsChanged bool
	// pending has the ids of wanted tasks that have no node yet.
	pending map[string]struct{}
	// allocationDue is set when the next pass has to check the endpoint. unallocated is the reason why ports or virtual
	// IPs are missing, "" if none are.
	allocationDue bool
	unallocated   string
}

type mode uint8

const (
	replicated mode = iota
	global
	replicatedJob
	globalJob
)

// perNode reports whether each node is a slot.
func (m mode) perNode() bool { return m == global || m == globalJob }

// job reports whether the tasks are to run until they complete.
func (m mode) job() bool { return m == replicatedJob || m == globalJob }

// goal returns the desired state of a task that is not held back.
func (m mode) goal() swarm.TaskState {
	if m.job() {
		return swarm.TaskStateComplete
	}
	return swarm.TaskStateRunning
}

func modeOf(s *cluster.Service) mode {
	switch m := s.Spec.Mode; {
	case m.Global != nil:
		return global
	case m.ReplicatedJob != nil:
		return replicatedJob
	case m.GlobalJob != nil:
		return globalJob
	}
	return replicated
}

// specVersion counts the tasks of one version of the spec. sample is one of them; it has the task template.
type specVersion struct {
	tasks  int
	sample *cluster.Task
}

func newService(id string) *service {
	return &service{
		id:        id,
		versions:  make(map[uint64]specVersion),
		handovers: make(map[int]handover),
		retries:   make(map[int]retry),
		movedAt:   make(map[int]time.Time),
		busy:      make(map[int]time.Time),
		startEnds: make(map[int]time.Time),
		failures:  make(map[int]failures),
		dirty:     make(map[int]struct{}),
		pending:   make(map[string]struct{}),
	}
}

// byAge orders services from the oldest to the newest, so that the older one gets a port that two ask for. Removed
// services come first, because they free what others may need.
func byAge(a, b *service) int {
	if a.obj == nil || b.obj == nil {
		return cmp.Or(trueFirst(a.obj == nil, b.obj == nil), cmp.Compare(a.id, b.id))
	}
	return cmp.Or(a.obj.CreatedAt.Compare(b.obj.CreatedAt), cmp.Compare(a.id, b.id))
}

func (s *service) slotSets() [13]*intset.Set {
	return [...]*intset.Set{
		&s.known, &s.occupied, &s.steady, &s.outdated, &s.done, &s.gaveUp, &s.stopping, &s.touched, &s.idle,
		&s.replacing, &s.toMove, &s.dueToStop, &s.unstored,
	}
}

// forgetSlot clears everything known about a slot.
func (s *service) forgetSlot(num int) {
	for _, set := range s.slotSets() {
		set.Put(num, false)
	}
	delete(s.retries, num)
	delete(s.handovers, num)
	delete(s.movedAt, num)
	delete(s.busy, num)
	delete(s.failures, num)
	if at, ok := s.startEnds[num]; ok {
		delete(s.startEnds, num)
		if at.Equal(s.lastStartEnd) {
			s.lastStartEnd = noTime
		}
	}
}

// forgetSlots clears everything known about all slots.
func (s *service) forgetSlots() {
	for _, set := range s.slotSets() {
		set.Clear()
	}
	clear(s.retries)
	clear(s.handovers)
	clear(s.movedAt)
	s.forgetUpdate()
}

// forgetUpdate clears everything known about the progress of an update.
func (s *service) forgetUpdate() {
	s.touched.Clear()
	clear(s.busy)
	clear(s.failures)
	clear(s.startEnds)
	s.lastStartEnd, s.checked = noTime, false
}

// settledAt returns when the last new task of the update finished starting, zero if none has.
func (s *service) settledAt(c *clock) time.Time {
	if s.lastStartEnd.IsZero() {
		for _, at := range s.startEnds {
			if at := c.clampTime(at); at.After(s.lastStartEnd) {
				s.lastStartEnd = at
			}
		}
	}
	return s.lastStartEnd
}

// replicas returns the wanted number of tasks of a replicated service.
func (s *service) replicas() int {
	if r := s.obj.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return int(*r.Replicas)
	}
	return 1
}

// updateState returns the state of the update, "" if there is none.
func updateState(s *cluster.Service) swarm.UpdateState {
	if s.UpdateStatus == nil {
		return ""
	}
	return s.UpdateStatus.State
}

// updating reports whether an update or a rollback is in progress.
func updating(s *cluster.Service) bool {
	st := updateState(s)
	return st == swarm.UpdateStateUpdating || st == swarm.UpdateStateRollbackStarted
}

func (s *service) updating() bool { return updating(s.obj) }

// paused reports whether an update or a rollback is paused.
func paused(s *cluster.Service) bool { return outcome.IsPaused(s.UpdateStatus) }

// matchUpdate forgets the progress of an earlier update when another one has started.
func (s *service) matchUpdate() {
	started := noTime
	if s.updating() {
		// A rollback by a user has no start time until its first pass.
		started = *cmp.Or(s.obj.UpdateStatus.StartedAt, &s.obj.UpdatedAt)
	}
	if !s.updateStarted.Equal(started) || !s.updating() {
		s.updateStarted = started
		s.forgetUpdate()
	}
}

// rollingBack reports whether a rollback is in progress.
func (s *service) rollingBack() bool { return updateState(s.obj) == swarm.UpdateStateRollbackStarted }

// setObject stores the new version of the service and reports whether every slot has to be checked again. A new number
// of replicas alone does not need that, so the cost of scaling depends on the added tasks only. A new run of a job
// starts every slot again.
func (s *service) setObject(obj *cluster.Service) (recheck bool) {
	was, volume, hostData := s.obj, s.volume, s.hostData
	s.hostData = hostdata.Of(&obj.Spec)
	s.obj, s.mode, s.volume = obj, modeOf(obj), BindingVolume(obj)
	s.group, _ = volumeplace.GroupOf(&obj.Spec)
	if was == nil {
		s.diffs = make(map[uint64]specDiff)
		return true
	}
	// The state of the update decides which old tasks may stop and which history is kept. To forget a completed update,
	// as the next change of the replicas does, changes neither.
	completed := !updating(was) && !paused(was) && obj.UpdateStatus == nil
	updateChanged := updateState(was) != updateState(obj) && !completed
	dataChanged := volume != s.volume || !slices.Equal(hostData, s.hostData)
	holdEnded := errorrate.IsHeld(was) && !errorrate.IsHeld(obj)
	recheck = updateChanged || iteration(was) != iteration(obj) || dataChanged || holdEnded
	if was.SpecVersion == obj.SpecVersion && slices.Equal(was.CanarySlots, obj.CanarySlots) {
		return recheck
	}
	recheck = recheck || was.HasCanary() || obj.HasCanary() // a version's sample does not stand for all its slots
	for _, v := range s.diffs {
		recheck = recheck || v != specDiff{}
	}
	s.constraintsChanged = s.constraintsChanged || !slices.Equal(constraints(was), constraints(obj))
	s.diffs = make(map[uint64]specDiff)
	for index, v := range s.versions {
		now := diffSpec(v.sample, obj)
		s.diffs[index] = now
		recheck = recheck || now != specDiff{}
	}
	// The constraints decide which nodes run a global service.
	return recheck || s.mode.perNode()
}

func constraints(s *cluster.Service) []string {
	if p := s.Spec.TaskTemplate.Placement; p != nil {
		return p.Constraints
	}
	return nil
}

// addTask counts a stored task (delta 1) or stops counting it (-1).
func (s *service) addTask(t *cluster.Task, delta int) {
	s.tasks += delta
	v := s.versions[t.SpecVersion.Index]
	v.tasks += delta
	if v.sample == nil {
		v.sample = t
	}
	if v.tasks == 0 {
		delete(s.versions, t.SpecVersion.Index)
		delete(s.diffs, t.SpecVersion.Index)
		return
	}
	s.versions[t.SpecVersion.Index] = v
}
