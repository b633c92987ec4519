package scheduler

import (
	"math"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// Filter names one reason to exclude a node.
type Filter uint8

// The filters.
const (
	filterNone Filter = iota
	// FilterReady needs the state READY and the availability active.
	FilterReady
	// FilterResource needs enough free CPU, memory and generic resources.
	FilterResource
	// FilterPlugin needs the drivers of volumes, networks and logs.
	FilterPlugin
	// FilterConstraint needs all placement constraints to match.
	FilterConstraint
	// FilterPlatform needs a platform that the image supports.
	FilterPlatform
	// FilterDataPlane needs a data plane if the task publishes ports on the routing mesh or uses an overlay network.
	FilterDataPlane
	// FilterPrivileged, FilterDevices and FilterGPUs need a node that allows these to containers, see
	// [cluster.LabelAllow].
	FilterPrivileged
	FilterDevices
	FilterGPUs
	// FilterHostPort needs the ports that are published in host mode to be free on the node.
	FilterHostPort
	// FilterMaxReplicas needs fewer tasks of the service on the node than the limit per node.
	FilterMaxReplicas
	// FilterFeatureLevel needs a version of miniswarm that has the features of the task.
	FilterFeatureLevel
	// FilterMemory needs room for what the replicas of the service are measured to use.
	FilterMemory
	// FilterStrategy needs a score from a [ScoreFunc]. Only simulations have this filter.
	FilterStrategy

	filterCount
)

// filter is one check with its texts. To add one, give it a constant above and an entry in filters.
type filter struct {
	id   Filter
	name string
	// text is what a pending task shows, such as "insufficient resources on 3 nodes". Nil: "the NAME excludes 3 nodes".
	text *statuscode.Code
	// applies reports whether the task asks for what the filter checks. Otherwise every node passes.
	applies func(*requirements) bool
	// The check is either capacity or passes. capacity returns how many more tasks the node takes, and may read the
	// whole spec. The result of passes is cached, so it gets only the task's rules and the node's description.
	capacity func(d *requirements, nd *node, serviceTasks int32) int64
	passes   func(*rules, *cluster.Node) bool
	// detail says why one node passes or fails.
	detail func(d *requirements, nd *node, passed bool) string
}

// filters are checked in this order, which is Swarm's. A node counts only for the first one that it fails, so the order
// determines which reason a pending task shows.
var filters = [...]filter{
	{
		id: FilterReady, name: "ready", text: statuscode.NotReady, detail: readyDetail,
		applies: func(*requirements) bool { return true },
		passes: func(_ *rules, n *cluster.Node) bool {
			return n.State() == swarm.NodeStateReady && availability(n) == swarm.NodeAvailabilityActive
		},
	}, {
		id: FilterResource, name: "resource", text: statuscode.NoResources, detail: resourceDetail,
		applies:  func(d *requirements) bool { return d.resources },
		capacity: resourceCapacity,
	}, {
		id: FilterPlugin, name: "plugin", text: statuscode.NoPlugin, detail: pluginDetail,
		applies: func(d *requirements) bool { return len(d.plugins) > 0 },
		passes: func(r *rules, n *cluster.Node) bool {
			isMissing := func(p plugin) bool { return !hasPlugin(p, n) }
			return !slices.ContainsFunc(r.plugins, isMissing)
		},
	}, {
		id: FilterConstraint, name: "constraint", text: statuscode.Constraints, detail: constraintDetail,
		applies: func(d *requirements) bool { return len(d.constraints) > 0 },
		passes:  func(r *rules, n *cluster.Node) bool { return meetsAll(r.constraints, n) },
	}, {
		id: FilterPlatform, name: "platform", text: statuscode.Platform, detail: platformDetail,
		applies: func(d *requirements) bool { return len(d.platforms) > 0 },
		passes:  func(r *rules, n *cluster.Node) bool { return supports(r.platforms, n.Description.Platform) },
	},

	// Swarm does not have the next five.
	{
		id: FilterDataPlane, name: "data-plane", text: statuscode.NoDataPlane, detail: dataPlaneDetail,
		applies: func(d *requirements) bool { return d.dataPlane },
		passes:  func(_ *rules, n *cluster.Node) bool { return !n.NoDataPlane },
	}, {
		id: FilterPrivileged, name: "privileged", text: statuscode.NoPrivileged,
		detail:  allowanceDetail("privileged containers", "privileged"),
		applies: func(d *requirements) bool { return d.needs.Privileged },
		passes:  func(_ *rules, n *cluster.Node) bool { return cluster.Allowed(n).Privileged },
	}, {
		id: FilterDevices, name: "devices", text: statuscode.NoDevices, detail: allowanceDetail("devices", "devices"),
		applies: func(d *requirements) bool { return d.needs.Devices },
		passes:  func(_ *rules, n *cluster.Node) bool { return cluster.Allowed(n).Devices },
	}, {
		id: FilterGPUs, name: "gpus", text: statuscode.NoGPUs, detail: allowanceDetail("GPUs", "gpus"),
		applies: func(d *requirements) bool { return d.needs.GPUs },
		passes:  func(_ *rules, n *cluster.Node) bool { return cluster.Allowed(n).GPUs },
	}, {
		id: FilterFeatureLevel, name: "feature-level", text: statuscode.TooOld, detail: featureLevelDetail,
		applies: func(*requirements) bool { return true },
		passes:  func(r *rules, n *cluster.Node) bool { return !n.TooOld() && n.FeatureLevel() >= r.feature.Level },
	},

	{
		id: FilterHostPort, name: "host-port", text: statuscode.HostPort, detail: hostPortDetail,
		applies:  func(d *requirements) bool { return len(d.ports) > 0 },
		capacity: hostPortCapacity,
	}, {
		id: FilterMaxReplicas, name: "max-replicas", text: statuscode.MaxReplicas, detail: maxReplicasDetail,
		applies:  func(d *requirements) bool { return d.max > 0 },
		capacity: func(d *requirements, _ *node, serviceTasks int32) int64 { return d.max - int64(serviceTasks) },
	},

	// Swarm has neither of these.
	{
		id: FilterMemory, name: "memory", text: statuscode.NoMemory, detail: memoryDetail,
		applies:  func(d *requirements) bool { return d.need > 0 },
		capacity: memoryCapacity,
	}, {
		id: FilterStrategy, name: "strategy",
		applies: func(*requirements) bool { return false }, // scores.go checks it, after all others
	},
}

// resourceCapacity counts reservations. Limits, and what containers really use, play no part.
func resourceCapacity(d *requirements, nd *node, _ int32) int64 {
	if d.unsatisfiable {
		return 0
	}
	byCPU := timesFitting(nd.cpu-nd.usedCPU, d.cpu)
	byMemory := timesFitting(nd.mem-nd.usedMem, d.mem)
	room := min(byCPU, byMemory)
	for _, q := range d.genericOn(nd) {
		left := nd.generic[q.kind].left()
		if left == 0 {
			return 0 // as in Swarm, even for a request of 0
		}
		room = min(room, timesFitting(left, q.n))
	}
	return room
}

func hostPortCapacity(d *requirements, nd *node, _ int32) int64 {
	for _, p := range d.ports {
		if len(nd.ports[p]) > 0 {
			return 0
		}
	}
	return 1 // the first task takes the ports
}

// unlimited stands for any number of tasks.
const unlimited = math.MaxInt32

// timesFitting returns how often need fits into free. If more is taken than exists, nothing fits, not even a task that
// needs 0: Swarm assigns no task with reservations to an overcommitted node.
func timesFitting(free, need int64) int64 {
	switch {
	case free < 0:
		return 0
	case need <= 0:
		return unlimited
	}
	return free / need
}
