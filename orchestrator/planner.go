package orchestrator

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
	"github.com/miniswarm/miniswarm/scheduler"
)

const defaultStopTimeout = time.Minute

var noTime time.Time

// Options are settings that the cluster's own spec has no field for. The zero value behaves like Swarm.
type Options struct {
	// StopTimeout is how long a replacement waits for the task that it replaces to stop, counted from the order to
	// stop. Then it starts anyway. 0 means one minute, as in Swarm.
	StopTimeout time.Duration
}

// Planner computes plans. It keeps indexes of the cluster between passes, so that the cost of a pass depends on what
// has changed. A Planner must not be used concurrently.
type Planner struct {
	stopTimeout time.Duration

	accounts *scheduler.Accounts
	volumes  *volumeplace.Index
	services map[string]*service
	networks map[string]*network
	nodes    map[string]*node
	// byNumber has the nodes by the number that is their slot in global services. Number 0 is not used, freeNumbers can
	// be used again.
	byNumber    []*node
	freeNumbers []int
	timers      timers

	// Settings of the cluster object.
	historyLimit int
	encryptAll   bool

	// Subnets and VXLAN ids in use with the id of their network, published ports with the id of their service.
	subnets alloc.Subnets
	vnis    map[uint32]string
	lastVNI uint32
	ports   alloc.Ports
	ingress string // id of the ingress network, "" if there is none

	// firstPass is set from Reset to the end of the next pass, which checks everything.
	firstPass bool
	// futureTimes has the stored times that were in the future when the planner first saw them, and when that was. See
	// clampTime.
	futureTimes map[int64]time.Time
	// What the next pass has to check.
	dirty           map[*service]struct{}
	changedNodes    map[string]nodeEvent
	changedNetworks bool
	// retryScheduling is set when pending tasks may find a node now, retryAllocation when ports or addresses were
	// freed.
	retryScheduling, retryAllocation bool
	// pendingServices has the services with tasks that have no node, unallocatedServices those that lack ports or
	// addresses.
	pendingServices     map[*service]struct{}
	unallocatedServices map[*service]struct{}
	// nodesWithoutIngressAddr has the nodes for which the ingress network had no free address.
	nodesWithoutIngressAddr map[*node]struct{}
	// attachmentTasks has the ids of tasks without a service that need an address or have ended. Each stands for a
	// container that a user attached to a network.
	attachmentTasks map[string]struct{}
}

// New returns a planner without a cluster. Call Reset first.
func New(opts Options) *Planner {
	p := &Planner{stopTimeout: cmp.Or(opts.StopTimeout, defaultStopTimeout)}
	p.clear()
	return p
}

func (p *Planner) clear() {
	*p = Planner{
		stopTimeout:             p.stopTimeout,
		accounts:                scheduler.New(),
		volumes:                 volumeplace.NewIndex(),
		services:                make(map[string]*service),
		networks:                make(map[string]*network),
		nodes:                   make(map[string]*node),
		byNumber:                []*node{nil},
		timers:                  newTimers(),
		subnets:                 alloc.Subnets{Owners: make(map[netip.Prefix]string)},
		vnis:                    make(map[uint32]string),
		ports:                   make(alloc.Ports),
		dirty:                   make(map[*service]struct{}),
		changedNodes:            make(map[string]nodeEvent),
		pendingServices:         make(map[*service]struct{}),
		unallocatedServices:     make(map[*service]struct{}),
		nodesWithoutIngressAddr: make(map[*node]struct{}),
		attachmentTasks:         make(map[string]struct{}),
	}
}

// Reset replaces everything the planner knows by snap, as a new leader does, and marks all of it for the next pass.
// Events with an index up to snap.Index must not be observed afterwards.
func (p *Planner) Reset(snap *cluster.Snapshot) {
	p.clear()
	p.firstPass = true
	p.observeCluster(snap.Cluster())
	p.accounts.SetIndex(snap.Index())
	for n := range snap.Nodes() {
		p.observeNode(nil, n)
	}
	for n := range snap.Networks() {
		p.observeNetwork(nil, n)
	}
	// Nodes were observed before the networks that they are attached to.
	for n := range snap.Nodes() {
		p.holdAttachments(n, true)
	}
	for s := range snap.Services() {
		p.observeService(nil, s) // marks all its slots
	}
	latest := make(map[*alloc.IPPool]lastAddress)
	for t := range snap.Tasks() {
		p.observeTask(nil, t)
		p.noteLastAddress(latest, t)
	}
	for pool, r := range latest {
		pool.ResumeAfter(r.at)
	}
	for _, s := range p.services {
		s.all = true
		p.dirty[s] = struct{}{}
	}
	p.changedNetworks, p.retryScheduling, p.retryAllocation = true, true, true
}

// Failures returns the recent failures of tasks that the scheduler remembers.
func (p *Planner) Failures() []scheduler.Failures { return p.accounts.Failures() }

// Resume is [Planner.Reset] for a planner that continues the work of another one, whose failures it takes over.
func (p *Planner) Resume(snap *cluster.Snapshot, failures []scheduler.Failures) {
	p.Reset(snap)
	p.accounts.SetFailures(failures)
}

// lastAddress is the address of a pool that was allocated last, as far as the stored tasks show.
type lastAddress struct {
	when time.Time
	at   uint32
}

// noteLastAddress finds the last allocated address of each pool, so that a new leader continues after it. Finished
// tasks count too.
func (p *Planner) noteLastAddress(latest map[*alloc.IPPool]lastAddress, t *cluster.Task) {
	for _, a := range t.NetworksAttachments {
		n := p.networks[a.Network.ID]
		if n == nil {
			continue
		}
		for _, cidr := range a.Addresses {
			pool, at, ok := n.find(cidr)
			if !ok {
				continue
			}
			was, seen := latest[pool]
			if !seen || cmp.Or(t.CreatedAt.Compare(was.when), cmp.Compare(at, was.at)) > 0 {
				latest[pool] = lastAddress{when: t.CreatedAt, at: at}
			}
		}
	}
}

// service returns the entry of a service id and creates it if needed.
func (p *Planner) service(id string) *service {
	s := p.services[id]
	if s == nil {
		s = newService(id)
		p.services[id] = s
	}
	return s
}
