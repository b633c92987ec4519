package metrics

import (
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file lists the Prometheus metrics that are computed on each scrape from a View, the node's current state
// (view.go). Each read function calls emit once for each sample. The wrappers raft and leader emit nothing unless the
// node is a manager or the leader. group is the metric's section in the documentation.

// table contains all series that are read on each scrape.
var table = slices.Concat(nodeSeries, agentSeries, resourceSeries, meshSeries, raftSeries, leaderSeries, clusterSeries,
	diskSeries, imageSeries, backupSeries, domainSeries, serviceSeries)

var nodeSeries = []series{
	{
		group:  "Node",
		name:   "miniswarm_build_info",
		help:   "Always 1. The labels contain the versions.",
		labels: []string{"version", "goversion"},
		read: func(v *View, emit emit) {
			emit(1, v.Version, goVersion)
		},
	},
	{
		group:  "Node",
		name:   "miniswarm_node_state",
		help:   "1 for the current state of the node: inactive, pending, active, error or locked.",
		labels: []string{"state"},
		read: func(v *View, emit emit) {
			for _, s := range []swarm.LocalNodeState{
				swarm.LocalNodeStateInactive, swarm.LocalNodeStatePending, swarm.LocalNodeStateActive,
				swarm.LocalNodeStateError, swarm.LocalNodeStateLocked,
			} {
				emit(indicator(v.State == s), string(s))
			}
		},
	},
	{
		group:  "Node",
		name:   "miniswarm_certificate_expiry_timestamp_seconds",
		help:   "When the node's certificate (node) and the root certificate (root) expire, as Unix time.",
		labels: []string{"certificate"},
		read: func(v *View, emit emit) {
			if !v.Certificate.IsZero() {
				emit(unixTime(v.Certificate), "node")
			}
			if !v.Root.IsZero() {
				emit(unixTime(v.Root), "root")
			}
		},
	},
}

var agentSeries = []series{
	{
		group: "Agent",
		name:  "miniswarm_agent_session",
		help:  "1 while this node is connected to the leader.",
		read: func(v *View, emit emit) {
			if v.Agent != nil {
				emit(indicator(v.Agent.Leader != ""))
			}
		},
	},
	{
		group:   "Agent",
		name:    "miniswarm_agent_sessions_total",
		help:    "How often this node has connected to a leader since the daemon started.",
		counter: true,
		read: func(v *View, emit emit) {
			if v.Agent != nil {
				emit(float64(v.Agent.Sessions))
			}
		},
	},
	{
		group: "Agent",
		name:  "miniswarm_agent_leader_heard_timestamp_seconds",
		help:  "Time of the latest message from the leader, as Unix time. Absent before the first connection.",
		read: func(v *View, emit emit) {
			if v.Agent != nil && !v.Agent.Heard.IsZero() {
				emit(unixTime(v.Agent.Heard))
			}
		},
	},
	{
		group:  "Agent",
		name:   "miniswarm_agent_tasks",
		help:   "Tasks of this node by state.",
		labels: []string{"state"},
		read: func(v *View, emit emit) {
			if v.Agent != nil {
				for s, n := range v.Agent.Tasks {
					emit(float64(n), string(s))
				}
			}
		},
	},
}

var meshSeries = []series{
	{
		group: "Data plane",
		name:  "miniswarm_mesh_applied",
		help:  "1 while this node's routes for published ports and overlay networks are up to date.",
		read: func(v *View, emit emit) {
			if v.DataPlane != nil && v.Agent != nil {
				emit(indicator(v.Agent.Routing.Applied))
			}
		},
	},
	{
		group: "Data plane",
		name:  "miniswarm_mesh_ports",
		help:  "Published ports that this node serves.",
		read: func(v *View, emit emit) {
			if v.DataPlane != nil {
				emit(float64(v.DataPlane.Ports))
			}
		},
	},
	{
		group: "Data plane",
		name:  "miniswarm_mesh_endpoints",
		help:  "Replicas that this node forwards connections to, including draining ones.",
		read: func(v *View, emit emit) {
			if v.DataPlane != nil {
				emit(float64(v.DataPlane.Backends))
			}
		},
	},
	{
		group: "Data plane",
		name:  "miniswarm_mesh_networks",
		help:  "Overlay networks on this node.",
		read: func(v *View, emit emit) {
			if v.DataPlane != nil {
				emit(float64(v.DataPlane.Networks))
			}
		},
	},
	{
		group:  "Data plane",
		name:   "miniswarm_mesh_peers",
		help:   "Other nodes by how packets reach them: vxlan, wireguard, none (the node is down); plain is always 0.",
		labels: []string{"way"},
		read: func(v *View, emit emit) {
			if v.DataPlane != nil {
				for way, n := range v.DataPlane.Peers {
					emit(float64(n), way)
				}
			}
		},
	},
	{
		group:  "Data plane",
		name:   "miniswarm_wireguard_up",
		help:   "1 if WireGuard runs, in the kernel or the daemon. Only on nodes that need it.",
		labels: []string{"in"},
		read:   ofTunnel(tunnelUp),
	},
	{
		group:  "Data plane",
		name:   "miniswarm_wireguard_peers",
		help:   "Other nodes by how WireGuard reaches them: direct, relayed, none.",
		labels: []string{"way"},
		read:   ofTunnel(tunnelPeers),
	},
	{
		group: "Data plane",
		name:  "miniswarm_wireguard_mtu_bytes",
		help:  "Container MTU to all WireGuard peers.",
		read:  ofTunnel(tunnelMTU),
	},
	{
		group: "Data plane",
		name:  "miniswarm_wireguard_key_timestamp_seconds",
		help:  "When this node began to use its WireGuard key, as Unix time.",
		read:  ofTunnel(tunnelKeyCreated),
	},
	{
		group: "Data plane",
		name:  "miniswarm_proxy_up",
		help:  "1 if this node's proxy runs on ports 80 and 443. Only while there are domains.",
		read:  ofProxy(proxyUp),
	},
	{
		group:   "Data plane",
		name:    "miniswarm_proxy_restarts_total",
		help:    "Proxy restarts after a crash or hang.",
		counter: true,
		read:    ofProxy(proxyRestarts),
	},
	{
		group: "Data plane",
		name:  "miniswarm_proxy_predecessors",
		help:  "Proxies of earlier versions that still have connections.",
		read:  ofProxy(proxyPredecessors),
	},
	{
		group:   "Data plane",
		name:    "miniswarm_mesh_repairs_total",
		help:    "Repairs after another program had changed rules, routes or devices.",
		counter: true,
		read: func(v *View, emit emit) {
			if v.DataPlane != nil {
				emit(float64(v.DataPlane.Repairs))
			}
		},
	},
}

var raftSeries = []series{
	{
		group: "Raft",
		name:  "miniswarm_raft_term",
		help:  "Current Raft term.",
		read:  raft(func(r *raftView, emit emit) { emit(float64(r.Term)) }),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_has_leader",
		help:  "1 while this manager knows a leader.",
		read:  raft(func(r *raftView, emit emit) { emit(indicator(r.Leader != 0)) }),
	},
	{
		group:  "Raft",
		name:   "miniswarm_raft_role",
		help:   "1 for the current role of this manager: leader, follower, or learner (still copying the data).",
		labels: []string{"role"},
		read: raft(func(r *raftView, emit emit) {
			for _, role := range []string{"leader", "follower", "learner"} {
				emit(indicator(r.role() == role), role)
			}
		}),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_committed_index",
		help:  "Index of the last committed log entry.",
		read:  raft(func(r *raftView, emit emit) { emit(float64(r.Committed)) }),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_applied_index",
		help:  "Index of the last applied log entry.",
		read:  raft(func(r *raftView, emit emit) { emit(float64(r.Applied)) }),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_snapshot_index",
		help:  "Index of the last log entry in the snapshot.",
		read:  raft(func(r *raftView, emit emit) { emit(float64(r.SnapshotIndex)) }),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_log_entries",
		help:  "Log entries in memory.",
		read:  raft(func(r *raftView, emit emit) { emit(float64(r.LogEntries)) }),
	},
	{
		group:  "Raft",
		name:   "miniswarm_raft_disk_bytes",
		help:   "Disk usage of the log and snapshots.",
		labels: []string{"what"},
		read: raft(func(r *raftView, emit emit) {
			emit(float64(r.LogBytes), "log")
			emit(float64(r.SnapshotBytes), "snapshots")
		}),
	},
	{
		group:  "Raft",
		name:   "miniswarm_raft_members",
		help:   "Managers by kind: voters or learners.",
		labels: []string{"kind"},
		read: raft(func(r *raftView, emit emit) {
			voters, learners, _ := r.count()
			emit(float64(voters), "voter")
			emit(float64(learners), "learner")
		}),
	},
	{
		group: "Raft",
		name:  "miniswarm_raft_quorum_margin",
		help:  "Managers that can fail without losing quorum. Only on the leader.",
		read: raft(func(r *raftView, emit emit) {
			if voters, _, reachable := r.count(); r.IsLeader {
				emit(float64(reachable - (voters/2 + 1)))
			}
		}),
	},
}

var leaderSeries = []series{
	{
		group: "Leader",
		name:  "miniswarm_leader_pass_age_seconds",
		help:  "How long the leader's current scheduling round has taken so far, 0 while it is idle.",
		read:  leader(func(l *Leader, emit emit) { emit(l.Passing.Seconds()) }),
	},
	{
		group: "Leader",
		name:  "miniswarm_leader_sessions",
		help:  "Nodes that are connected to the leader.",
		read:  leader(func(l *Leader, emit emit) { emit(float64(l.Sessions)) }),
	},
	{
		group: "Leader",
		name:  "miniswarm_leader_held_stops",
		help:  "Tasks that will stop once no node sends them connections any more.",
		read:  leader(func(l *Leader, emit emit) { emit(float64(l.Holds)) }),
	},
	{
		group: "Leader",
		name:  "miniswarm_leader_clock_difference_seconds",
		help:  "The largest difference between the clocks of a node and the leader.",
		read: leader(func(l *Leader, emit emit) {
			largest := time.Duration(-1)
			for _, d := range l.Clocks {
				largest = max(largest, d.Abs())
			}
			if largest >= 0 {
				emit(largest.Seconds())
			}
		}),
	},
	{
		group: "Leader",
		name:  "miniswarm_dispatcher_messages_total",
		help: "Messages between this manager and nodes: heartbeat and report (task states) are received, " +
			"assignments (tasks to run) and mesh (routes) are sent.",
		counter: true,
		labels:  []string{"kind"},
		read: func(v *View, emit emit) {
			if c := v.Counters; c != nil {
				emit(float64(c.Heartbeats.Load()), "heartbeat")
				emit(float64(c.Reports.Load()), "report")
				emit(float64(c.Assignments.Load()), "assignments")
				emit(float64(c.Meshes.Load()), "mesh")
			}
		},
	},
	{
		group:   "Leader",
		name:    "miniswarm_dispatcher_sessions_total",
		help:    "How often nodes have connected to this manager as their leader.",
		counter: true,
		read: func(v *View, emit emit) {
			if v.Counters != nil {
				emit(float64(v.Counters.Sessions.Load()))
			}
		},
	},
	{
		group:   "Leader",
		name:    "miniswarm_dispatcher_nodes_lost_total",
		help:    "How often this manager has marked a node as down.",
		counter: true,
		read: func(v *View, emit emit) {
			if v.Counters != nil {
				emit(float64(v.Counters.Lost.Load()))
			}
		},
	},
}

var clusterSeries = []series{
	{
		group:  "Cluster",
		name:   "miniswarm_cluster_nodes",
		help:   "Nodes by state, availability and role.",
		labels: []string{"state", "availability", "role"},
		read: leader(func(l *Leader, emit emit) {
			count := map[[3]string]int{}
			for n := range l.Snapshot.Nodes() {
				count[[3]string{string(n.State()), string(n.Spec.Availability), string(n.Spec.Role)}]++
			}
			for k, n := range count {
				emit(float64(n), k[:]...)
			}
		}),
	},
	{
		group:  "Cluster",
		name:   "miniswarm_cluster_services",
		help:   "Services by mode: replicated, global, replicated-job, global-job.",
		labels: []string{"mode"},
		read: leader(func(l *Leader, emit emit) {
			count := map[string]int{}
			for s := range l.Snapshot.Services() {
				count[specs.ModeName(s.Spec.Mode)]++
			}
			for k, n := range count {
				emit(float64(n), k)
			}
		}),
	},
	{
		group: "Cluster",
		name:  "miniswarm_cluster_updates",
		help: "Services by the state of their latest update: updating, paused, completed, rollback_started, " +
			"rollback_paused, rollback_completed.",
		labels: []string{"state"},
		read: leader(func(l *Leader, emit emit) {
			count := map[string]int{}
			for s := range l.Snapshot.Services() {
				if s.UpdateStatus != nil && s.UpdateStatus.State != "" {
					count[string(s.UpdateStatus.State)]++
				}
			}
			for k, n := range count {
				emit(float64(n), k)
			}
		}),
	},
	{
		group: "Cluster",
		name:  "miniswarm_cluster_tasks",
		help: "Tasks by state. desired is yes for tasks that should run, and no for tasks that are stopping or " +
			"have ended.",
		labels: []string{"state", "desired"},
		read: leader(func(l *Leader, emit emit) {
			count := map[[2]string]int{}
			for t := range l.Snapshot.Tasks() {
				desired := "no"
				if t.Wanted() {
					desired = "yes"
				}
				count[[2]string{string(t.Status.State), desired}]++
			}
			for k, n := range count {
				emit(float64(n), k[:]...)
			}
		}),
	},
	{
		group: "Cluster",
		name:  "miniswarm_cluster_tasks_pending",
		help: "Tasks without a node, by the requirement that nodes do not meet: ready (is ready and active), " +
			"resource, plugin (has the volume, network and log drivers), constraint, platform, " +
			"data-plane (serves overlay networks and the routing mesh), privileged, devices, gpus, host-port, " +
			"max-replicas, memory, feature-level, other. A task counts for each of its reasons.",
		labels: []string{"reason"},
		read:   leader(pending),
	},
	{
		group: "Cluster",
		name:  "miniswarm_cluster_oldest_pending_timestamp_seconds",
		help:  "Creation time of the oldest task without a node, as Unix time. Absent if all tasks have a node.",
		read: leader(func(l *Leader, emit emit) {
			oldest := math.Inf(1)
			for t := range l.Snapshot.Tasks() {
				if t.Wanted() && t.Status.State == swarm.TaskStatePending && t.OneOff == nil {
					oldest = min(oldest, unixTime(t.CreatedAt))
				}
			}
			if !math.IsInf(oldest, 1) {
				emit(oldest)
			}
		}),
	},
}

// pending counts tasks without a node by reason. There may be very many such tasks, but only a few different texts.
func pending(l *Leader, emit emit) {
	texts := map[string]int{}
	for t := range l.Snapshot.Tasks() {
		if t.Wanted() && t.Status.State == swarm.TaskStatePending && t.OneOff == nil {
			texts[t.Status.Err]++
		}
	}
	count := map[string]int{}
	for text, n := range texts {
		reasons := scheduler.Reasons(text)
		for _, f := range reasons {
			count[f.String()] += n
		}
		if len(reasons) == 0 {
			count["other"] += n
		}
	}
	for reason, n := range count {
		emit(float64(n), reason)
	}
}
