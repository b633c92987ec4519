package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Accounts are indexes of nodes and of the resources that their tasks use. They are updated with every change and must
// not be used concurrently.
//
// A task uses its node's resources, generic resources and host ports from ASSIGNED to RUNNING, also while it is
// stopping. It counts as an active task if besides it is still wanted: its desired state is not past COMPLETE. The
// ranking and the limit of replicas per node look at active tasks. Tasks of global services count from ASSIGNED on like
// any other.
type Accounts struct {
	// index is the log index of the latest observed change, for decisions.
	index    uint64
	strategy Strategy
	scoring  *scoring // nil except in simulations

	byID     map[string]*node
	byNumber []*node // by node.num; nil where free
	free     []int32 // free numbers
	// order has the nodes with an object, by id. It must be computed again if orderStale is set.
	order      []*node
	orderStale bool

	services map[string]*taskCounts
	failures map[versionedService]map[int32][]time.Time
	// failuresSwept is when old failures were last removed.
	failuresSwept time.Time

	// memory is nil without measurements. vacated is the node of [Accounts.Vacate].
	memory        *cluster.Memory
	vacated       *node
	ignoresMemory bool

	// overlays has the ids of the networks that data planes carry.
	overlays map[string]struct{}
	// encrypted has the ids of the encrypted networks. The value is true for the ingress network.
	encrypted map[string]bool

	eligible []*eligibleNodes // the last used one first

	bookings       bookings
	freePlacements []*leafPlacement // for reuse by the next group

	// pending has the groups that fit nowhere. changes is a ring buffer with the numbers of the nodes that changed
	// while pending was not empty; changed is the number of these changes.
	pending map[pendingKey]*pending
	changes []int32
	changed uint64

	// lastParsed are the constraints of lastConstraints, see MeetsConstraints.
	lastConstraints []string
	lastParsed      []Constraint
}

// node has what Accounts know about one node. It exists while the node's object or a task on the node exists, so that
// the two may be observed in any order.
type node struct {
	id  string
	num int32
	obj *cluster.Node // nil if only its tasks have been observed
	// cpu and mem are what the node has.
	cpu, mem int64
	// usedCPU and usedMem are the reservations of the tasks on it.
	usedCPU, usedMem int64
	// takenMem is what they take of the measured memory.
	takenMem int64
	generic  map[string]*genericAccount
	ports    map[hostPort][]portHolder
	// tasks counts the tasks that use resources, active those among them that are wanted.
	tasks, active int32
}

// hostPort is a port published on the node itself. As in Swarm, the address is not part of it.
type hostPort struct {
	protocol swarm.PortConfigProtocol
	port     uint32
}

// portHolder names a task that uses a host port. Two tasks can use the same port for a while, if one of them was not
// placed by these Accounts. The port is free when both are gone.
type portHolder struct{ service, task string }

// New returns Accounts of a cluster without nodes and tasks.
func New() *Accounts {
	return &Accounts{
		byID:      make(map[string]*node),
		services:  make(map[string]*taskCounts),
		failures:  make(map[versionedService]map[int32][]time.Time),
		pending:   make(map[pendingKey]*pending),
		encrypted: make(map[string]bool),
		overlays:  make(map[string]struct{}),
	}
}

// FromSnapshot returns the Accounts of a cluster. Its cost grows with the size of the cluster.
func FromSnapshot(snap *cluster.Snapshot) *Accounts {
	a := New()
	a.SetIndex(snap.Index())
	a.memory = snap.Memory()
	a.SetCluster(snap.Cluster())
	for n := range snap.Nodes() {
		a.SetNode(n)
	}
	for n := range snap.Networks() {
		a.SetNetwork(n)
	}
	for t := range snap.Tasks() {
		a.SetTask(nil, t)
	}
	return a
}

// SetIndex sets the log index of the latest observed change; decisions carry it.
func (a *Accounts) SetIndex(index uint64) { a.index = index }

// Nodes returns the number of nodes.
func (a *Accounts) Nodes() int { return len(a.sorted()) }

// openNode returns the entry of a node id and creates it if needed.
func (a *Accounts) openNode(id string) *node {
	if nd := a.byID[id]; nd != nil {
		return nd
	}
	nd := &node{id: id}
	if k := len(a.free); k > 0 {
		nd.num, a.free = a.free[k-1], a.free[:k-1]
		a.byNumber[nd.num] = nd
	} else {
		nd.num = int32(len(a.byNumber))
		a.byNumber = append(a.byNumber, nd)
	}
	a.byID[id] = nd
	return nd
}

// dropNodeIfEmpty removes the entry of a node that has neither an object nor tasks.
func (a *Accounts) dropNodeIfEmpty(nd *node) {
	isEmpty := nd.obj == nil && nd.tasks == 0 && nd.active == 0
	if !isEmpty || a.byID[nd.id] != nd {
		return
	}
	delete(a.byID, nd.id)
	a.byNumber[nd.num] = nil
	a.free = append(a.free, nd.num)
}

// sorted returns the nodes that have an object, ordered by id.
func (a *Accounts) sorted() []*node {
	if a.orderStale {
		a.order = a.order[:0]
		for _, nd := range a.byNumber {
			if nd != nil && nd.obj != nil {
				a.order = append(a.order, nd)
			}
		}
		slices.SortFunc(a.order, func(x, y *node) int { return cmp.Compare(x.id, y.id) })
		a.orderStale = false
	}
	return a.order
}

// SetNode observes a node that was added or changed.
func (a *Accounts) SetNode(n *cluster.Node) {
	nd := a.openNode(n.ID)
	old := nd.obj
	nd.obj = n
	nd.cpu, nd.mem = n.Description.Resources.NanoCPUs, n.Description.Resources.MemoryBytes
	nd.setGenericCapacity(n.Description.Resources.GenericResources)
	a.noteChange(nd)
	if old == nil {
		a.orderStale = true
		for _, v := range a.eligible {
			v.stale = true
		}
		return
	}
	for _, v := range a.eligible {
		v.changed(nd)
	}
}

// availability returns the node's availability; the default is active.
func availability(n *cluster.Node) swarm.NodeAvailability {
	return cmp.Or(n.Spec.Availability, swarm.NodeAvailabilityActive)
}

// RemoveNode observes that a node was removed. Its tasks count until they are removed too, which only matters if a node
// with the same id is added.
func (a *Accounts) RemoveNode(id string) {
	nd := a.byID[id]
	if nd == nil || nd.obj == nil {
		return
	}
	nd.obj, nd.cpu, nd.mem = nil, 0, 0
	nd.setGenericCapacity(nil)
	a.noteChange(nd)
	a.orderStale = true
	for _, v := range a.eligible {
		v.stale = true
	}
	for key, byNode := range a.failures {
		if delete(byNode, nd.num); len(byNode) == 0 {
			delete(a.failures, key)
		}
	}
	a.dropNodeIfEmpty(nd)
}

// SetNetwork observes a network that was added or changed. It does not change earlier decisions.
func (a *Accounts) SetNetwork(n *cluster.Network) {
	if n.Local() {
		delete(a.overlays, n.ID)
	} else {
		a.overlays[n.ID] = struct{}{}
	}
	if n.Encrypted() || cluster.AsksForEncryption(n.Spec.DriverConfiguration) {
		a.encrypted[n.ID] = n.Spec.Ingress
	}
}

// RemoveNetwork observes that a network was removed.
func (a *Accounts) RemoveNetwork(id string) {
	delete(a.overlays, id)
	delete(a.encrypted, id)
}

// NeedsDataPlane reports whether tasks with these networks and this endpoint (may be nil) need a node with a data
// plane, because they publish ports on the routing mesh or use an overlay network.
func (a *Accounts) NeedsDataPlane(networks []swarm.NetworkAttachmentConfig, e *swarm.Endpoint) bool {
	if e != nil {
		for i := range e.Ports {
			if e.Ports[i].PublishMode != swarm.PortConfigPublishModeHost {
				return true
			}
		}
	}
	for i := range networks {
		if _, is := a.overlays[networks[i].Target]; is {
			return true
		}
	}
	return false
}

// placed reports whether the task uses resources of its node: it was assigned and has not ended.
func placed(t *cluster.Task) bool {
	if t == nil || t.NodeID == "" {
		return false
	}
	// cluster.Rank gives the same result, but this function runs for every change of every task.
	switch t.Status.State {
	case swarm.TaskStateAssigned, swarm.TaskStateAccepted, swarm.TaskStatePreparing, swarm.TaskStateReady,
		swarm.TaskStateStarting, swarm.TaskStateRunning:
		return true
	}
	return false
}

// wanted reports whether the task counts as active, like [cluster.Task.Wanted].
func wanted(t *cluster.Task) bool {
	switch t.DesiredState {
	case swarm.TaskStateShutdown, swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateRemove,
		swarm.TaskStateOrphaned:
		return false
	}
	return true
}

// SetTask observes a change of a task: old is nil if the task was created, new is nil if it was removed. Every change
// must be observed once and in order. A change that does not affect the Accounts costs next to nothing.
//
// A task that becomes FAILED or REJECTED counts against its node for five minutes, by the leader's clock if the report
// has it and by the node's clock otherwise. Failures of global services are not counted, because their tasks cannot go
// to other nodes.
func (a *Accounts) SetTask(old, new *cluster.Task) {
	was, is := placed(old), placed(new)
	switch {
	case was && is && sameClaims(old, new):
		if o, n := wanted(old), wanted(new); o != n {
			delta := int32(1)
			if o {
				delta = -1
			}
			a.addActive(a.openNode(new.NodeID), new.ServiceID, delta)
		}
	default:
		if was {
			a.addTask(old, -1)
		}
		if is {
			a.addTask(new, 1)
		}
	}
	if new == nil || !failed(new) {
		return
	}
	if old == nil || !failed(old) { // a failure counts once, however often the task changes afterwards
		a.recordFailure(new)
	}
}

// sameClaims reports whether both versions of a placed task use the same resources. Tasks are never modified, so it is
// enough to compare pointers; a difference only costs a little more work.
func sameClaims(old, new *cluster.Task) bool {
	if old.NodeID != new.NodeID || old.ServiceID != new.ServiceID {
		return false
	}
	if old.Endpoint != new.Endpoint || old.Spec.Resources != new.Spec.Resources {
		return false
	}
	if len(old.GenericResources) != len(new.GenericResources) {
		return false
	}
	return len(old.GenericResources) == 0 || &old.GenericResources[0] == &new.GenericResources[0]
}

func failed(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// addTask adds a task's use of resources (sign 1) or subtracts it (sign -1).
func (a *Accounts) addTask(t *cluster.Task, sign int32) {
	nd := a.openNode(t.NodeID)
	nd.tasks += sign
	a.noteChange(nd)
	if r := reservations(t); r != nil {
		nd.usedCPU += int64(sign) * r.NanoCPUs
		nd.usedMem += int64(sign) * r.MemoryBytes
	}
	nd.takenMem += int64(sign) * a.memoryOf(t)
	nd.claim(t.GenericResources, int64(sign))
	if t.Endpoint != nil {
		for _, p := range t.Endpoint.Ports {
			if hp, ok := publishedOnHost(p); ok {
				nd.holdPort(hp, portHolder{service: t.ServiceAnnotations.Name, task: t.ID}, sign)
			}
		}
	}
	if wanted(t) {
		a.addActive(nd, t.ServiceID, sign)
	}
	if sign < 0 {
		a.dropNodeIfEmpty(nd)
	}
}

// addActive changes the number of the service's active tasks on the node.
func (a *Accounts) addActive(nd *node, serviceID string, delta int32) {
	s := a.openService(serviceID)
	a.addActiveOf(s, nd, delta)
	a.dropServiceIfEmpty(serviceID, s)
}

// openService returns the task counts of a service and creates them if needed.
func (a *Accounts) openService(serviceID string) *taskCounts {
	s := a.services[serviceID]
	if s == nil {
		s = &taskCounts{}
		a.services[serviceID] = s
	}
	return s
}

// dropServiceIfEmpty removes the counts of a service without active tasks.
func (a *Accounts) dropServiceIfEmpty(serviceID string, s *taskCounts) {
	if s.nodes == 0 {
		delete(a.services, serviceID)
	}
}

func (a *Accounts) addActiveOf(s *taskCounts, nd *node, delta int32) {
	s.add(nd.num, delta, len(a.byNumber))
	a.noteChange(nd)
	from := nd.active
	nd.active += delta
	for _, v := range a.eligible {
		v.moved(nd, from)
	}
}

func reservations(t *cluster.Task) *swarm.Resources {
	if t.Spec.Resources == nil {
		return nil
	}
	return t.Spec.Resources.Reservations
}

// publishedOnHost returns the port that p uses on the node itself; ok is false if there is none.
func publishedOnHost(p swarm.PortConfig) (hostPort, bool) {
	if p.PublishMode != swarm.PortConfigPublishModeHost || p.PublishedPort == 0 {
		return hostPort{}, false
	}
	return hostPort{protocol: cluster.Transport(p), port: p.PublishedPort}, true
}

// holdPort adds or removes a user of a host port. In Swarm a port with two users is free when the first one leaves;
// here it is free when both have left.
func (nd *node) holdPort(p hostPort, h portHolder, sign int32) {
	held := nd.ports[p]
	at, found := slices.BinarySearchFunc(held, h, func(x, y portHolder) int {
		return cmp.Or(cmp.Compare(x.task, y.task), cmp.Compare(x.service, y.service))
	})
	switch {
	case sign > 0:
		if nd.ports == nil {
			nd.ports = make(map[hostPort][]portHolder)
		}
		nd.ports[p] = slices.Insert(held, at, h)
	case !found:
	case len(held) == 1:
		delete(nd.ports, p)
	default:
		nd.ports[p] = slices.Delete(held, at, at+1)
	}
}
