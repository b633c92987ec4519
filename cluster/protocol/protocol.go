// Package protocol has the messages that the nodes of a cluster exchange, and their paths. It is plain data with JSON
// tags, so that manager and agent do not import each other.
//
// All messages use one TLS port (2377/tcp by default) with HTTP/1.1 and client certificates. A stream begins with an
// HTTP Upgrade to [UpgradeStream]. Then both sides send JSON documents, one for each message, until one side closes the
// stream. There is no other framing.
//
// The session between an agent and the leader:
//
//	agent                         leader
//	  GET /session (Upgrade)  ->    certificate says which node this is
//	  Hello                   ->    node becomes READY once the store has it
//	                          <-  Welcome (session id, heartbeat period, managers), again when the period changes
//	                          <-  Sites, Complete (certificates of domains)
//	                          <-  Mesh, Complete (published ports, peers, networks) or Resumed
//	                          <-  Assignments, Complete (everything for this node)
//	  Heartbeat every period  ->    a node that stays silent is suspect, then DOWN
//	  Status (batched)        ->    stored, then acknowledged:
//	                          <-  StatusAck
//	                          <-  Assignments, Mesh: differences, numbered
//	  MeshAck                 ->    the kernel of this node has applied mesh number n
//
// To reach a container of the node, the leader asks the agent to open another stream, because nodes need not be
// reachable from managers. On that stream the agent is an HTTP server: see [StreamRequest].
//
//	agent                           leader
//	                            <-    StreamRequest (id)
//	  GET /streams/{id} (Upgrade) ->
//	                            <-    GET /tasks/{task}/containers/c/json and the like
//
// A follower answers the upgrade with 421 Misdirected Request and the leader's address in [HeaderLeader]; the agent
// then connects to the leader. A leader that steps down closes its sessions, and the agents look for the new leader.
package protocol

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Paths on the cluster port.
const (
	PathSession = "/session"      // upgrade; workers and managers
	PathStreams = "/streams"      // prefix; upgrade; workers and managers: a stream that the leader has asked for
	PathNode    = "/node"         // prefix, on a stream to an agent: the node itself
	PathAttach  = "/attachments"  // workers and managers: an address for a container that a user attaches to a network
	PathEngine  = "/engine"       // prefix; managers only: the swarm part of the Engine API, forwarded by followers
	PathRaft    = "/raft"         // prefix; managers only: messages and snapshots of the raft group
	PathMembers = "/raft/members" // managers only: join and leave the raft group
	PathEpoch   = "/raft/epoch"   // managers only: the epoch of a manager's cluster
	PathCA      = "/ca"           // prefix; anyone: root certificate and certificate requests
)

const (
	// UpgradeStream is the protocol named in the Upgrade header of a stream.
	UpgradeStream = "miniswarm-stream/1"
	// HeaderLeader has the host:port of the leader in a 421 response, empty if there is no leader.
	HeaderLeader = "Miniswarm-Leader"
)

// FromAgent is one message of an agent; exactly one field is set.
type FromAgent struct {
	Hello     *Hello       `json:",omitempty"`
	Heartbeat *Heartbeat   `json:",omitempty"`
	Status    *Status      `json:",omitempty"`
	MeshAck   *MeshAck     `json:",omitempty"`
	Usage     *Usage       `json:",omitempty"`
	Proxy     *ProxyStatus `json:",omitempty"`
	Busy      *Busy        `json:",omitempty"`
	// Left takes the place of the first Hello once the node has left the cluster and removed its containers. It is the
	// Instance of its last session. The leader responds by closing the connection.
	Left string `json:",omitempty"`
}

// Busy lists the draining tasks to which the node's proxy has requests open, without streams. It replaces the previous
// list, and precedes the MeshAck of the update that drains a task. A session begins with an empty list.
type Busy struct{ Tasks []string }

// Usage says what a node and its replicas use. An agent sends it only if the leader's [Welcome] asks for it.
type Usage struct {
	// Samples is an encoded report of package internal/metrics/usage.
	Samples []byte
	// Requests is an encoded report of the node's proxy, of the same package. It is empty if no proxy runs.
	Requests []byte `json:",omitempty"`
}

// ToAgent is one message of the leader; exactly one field is set.
type ToAgent struct {
	Welcome     *Welcome       `json:",omitempty"`
	Assignments *Assignments   `json:",omitempty"`
	Mesh        *Mesh          `json:",omitempty"`
	StatusAck   *StatusAck     `json:",omitempty"`
	Stream      *StreamRequest `json:",omitempty"`
	Managers    []ManagerAddr  `json:",omitempty"`
	Leave       *LeaveRequired `json:",omitempty"`
	Trust       *Trust         `json:",omitempty"`
	Sites       *Sites         `json:",omitempty"`
	LogKeeping  *LogKeeping    `json:",omitempty"`
	// Refused refuses a session.
	Refused *Refused `json:",omitempty"`
	// Heartbeat responds to a heartbeat at once. A leader that responds to the first one must respond to all. If the
	// responses stop for several periods, the agent looks for another leader before its own node becomes DOWN.
	Heartbeat *Heartbeat `json:",omitempty"`
	// SendHeartbeat asks for an extra heartbeat at once.
	SendHeartbeat bool `json:",omitempty"`
	// StreamLasts says that Stream outlasts the session.
	StreamLasts bool `json:",omitempty"`
}

// Hello opens a session. It is sent again in the same session when the description has changed.
type Hello struct {
	Description swarm.NodeDescription
	// DataAddr is the underlay address of this node for overlay traffic. If it is empty, the manager uses the address
	// of the connection.
	DataAddr string
	// FromDataAddr says that the session's source is DataAddr. If the leader sees a different source, the node is
	// behind NAT.
	FromDataAddr bool `json:",omitempty"`
	// WireGuard has the node's public keys. It is nil only if the agent's version has no WireGuard.
	WireGuard *cluster.WireGuard `json:",omitempty"`
	// DataPlane says whether this node runs a data plane. The leader does not wait for a node without one when it
	// drains a replica.
	DataPlane bool
	// EngineGone says that the node's Docker Engine does not respond.
	EngineGone bool `json:",omitempty"`
	// Version is the agent's miniswarm version.
	Version string
	// Epoch is the greatest epoch of the cluster that this node has seen, see cluster.NextEpoch. A leader with a
	// smaller epoch refuses the session.
	Epoch uint64 `json:",omitempty"`
	// Instance identifies this run of the daemon, so that the leader notices a duplicate node.
	Instance string `json:",omitempty"`
	// KeepsLogs says that the agent understands [LogKeeping] and LogRequest.Kept. LogServices has the ids of the
	// services of which it has logs or tasks.
	KeepsLogs   bool     `json:",omitempty"`
	LogServices []string `json:",omitempty"`
	// Proxy says that the agent runs a proxy if there are domains. Other agents are sent no [Sites].
	Proxy bool `json:",omitempty"`
	// Readiness says that the agent checks Assignments.Readiness, and responds at [PathReadiness].
	Readiness bool `json:",omitempty"`
	// MeshDigest is the Mesh.Digest of the table that the agent has from its last session, 0 if there is none.
	MeshDigest uint64 `json:",omitempty"`
	// Running has the ids of the tasks whose containers run and were not told to stop. If the node was Down, those that
	// have not been replaced continue. Only the first Hello of a session has it.
	Running []string `json:",omitempty"`
	// VolumeHistory is what the machine has stored, nil while the node cannot tell.
	VolumeHistory *VolumeHistory `json:",omitempty"`

	// A leader of 0.10 takes an agent without these for an older one. Nothing else reads them, so they go with the next
	// rise of [cluster.MinFeatureLevel].
	LogStream, BackendChanges, ExposedReadiness bool `json:",omitempty"`
}

// Heartbeat shows that the agent is running.
type Heartbeat struct {
	// Clock is the sender's time, so that the leader notices wrong clocks; zero if the sender does not report it.
	Clock time.Time `json:",omitzero"`
	// EngineStalled says that the node may not notice exits at the moment, so this heartbeat confirms no task states.
	EngineStalled bool `json:",omitempty"`
}

// Trust tells a node which root certificates to trust: Root, and Next if there is one. A node whose own certificate was
// not issued by the newest of them must renew it.
type Trust struct {
	// Root is the cluster's root certificate in PEM. Next is the one that is replacing it, empty if there is none.
	Root string
	Next string `json:",omitempty"`
}

// Status carries the latest status of tasks; an agent keeps each until it is acknowledged.
type Status struct {
	// Seq numbers the batches of one session from 1.
	Seq   uint64
	Tasks []TaskStatus
}

// TaskStatus is one task's status.
type TaskStatus struct {
	ID     string
	Status swarm.TaskStatus
	// Details may be nil.
	Details *cluster.StatusDetails `json:",omitempty"`
	// ImplicitData has the paths of the anonymous volumes and writable files that the next task could take over. Nil
	// changes nothing, while an empty list withdraws an earlier one.
	ImplicitData []string `json:",omitzero"`
	// WrittenData has those of the ImplicitData to which the replica has written.
	WrittenData []string `json:",omitempty"`
}

// UnhealthyText is the error of a task whose container has failed its health check. The text is Swarm's.
const UnhealthyText = "dockerexec: unhealthy container"

// Unhealthy reports whether a task still runs but has failed its health check. Such a task gets no new connections.
// Its agent stops the container when the task is in Assignments.Drained, and then reports the task as failed.
func Unhealthy(st swarm.TaskStatus) bool {
	return st.State == swarm.TaskStateRunning && st.Err == UnhealthyText
}

// StatusAck says that the batch Seq is committed to the store.
type StatusAck struct{ Seq uint64 }

// MeshAck says that this node has applied the mesh update Seq or a later one.
type MeshAck struct {
	Seq uint64
	// Err is the reason why the update could not be applied, empty if it was.
	Err string `json:",omitempty"`
}

// EpochAnswer is a manager's response at PathEpoch, see cluster.NextEpoch.
type EpochAnswer struct{ Epoch uint64 }

// Welcome accepts a session.
type Welcome struct {
	SessionID string
	ClusterID string
	// Epoch is the epoch of the cluster. An agent that has seen a greater one looks for other managers.
	Epoch           uint64 `json:",omitempty"`
	Node            *cluster.Node
	HeartbeatPeriod time.Duration
	Managers        []ManagerAddr
	// DownAfter is the least silence after which the leader marks a node as Down.
	DownAfter time.Duration `json:",omitempty"`
	// ReconnectWindow is the time over which the agents of a large cluster spread their requests for new sessions.
	ReconnectWindow time.Duration `json:",omitempty"`
	// PreparingDelay is how long an agent holds back the report that a task is preparing. The next state
	// often follows within that time, so the leader of a large cluster stores fewer reports.
	PreparingDelay time.Duration `json:",omitempty"`
	// DrainLimit is the longest time that the leader takes to drain an unhealthy task, 0 if the leader drains none.
	DrainLimit time.Duration `json:",omitempty"`
	// UsagePeriod is how often the leader wants a [Usage], 0 for never.
	UsagePeriod time.Duration `json:",omitempty"`
}

// ManagerAddr is one manager's address on the cluster port.
type ManagerAddr struct {
	NodeID string
	Addr   string
}

// Assignments is what this node has to run. If Complete is set, it replaces everything that was sent before; otherwise
// it has the differences.
type Assignments struct {
	Seq      uint64
	Complete bool
	// Node is this node's object, set if it has changed.
	Node           *cluster.Node      `json:",omitempty"`
	Tasks          []*cluster.Task    `json:",omitempty"`
	RemoveTasks    []string           `json:",omitempty"`
	Secrets        []*cluster.Secret  `json:",omitempty"`
	RemoveSecrets  []string           `json:",omitempty"`
	Configs        []*cluster.Config  `json:",omitempty"`
	RemoveConfigs  []string           `json:",omitempty"`
	Networks       []*cluster.Network `json:",omitempty"`
	RemoveNetworks []string           `json:",omitempty"`
	// Drained has the ids of unhealthy tasks to which no node opens connections any more.
	Drained []string `json:",omitempty"`
	// HostData has the paths that the node must register as volumes. Nil changes nothing.
	HostData []cluster.HostData `json:",omitzero"`
	// VolumeHistory is for the machine to store. Nil changes nothing.
	VolumeHistory *VolumeHistory `json:",omitempty"`
	// BindSources has the paths whose absence the node must report. Nil changes nothing.
	BindSources []string `json:",omitzero"`
	// ExternalVolumes is the same for volumes.
	ExternalVolumes []string `json:",omitzero"`
	// Readiness says when tasks count as working, by id. It has those for which that is new or has changed.
	Readiness map[string]Readiness `json:",omitempty"`
}

// LogRequest asks an agent for the logs of one of its tasks.
type LogRequest struct {
	ID     string // identifies the request in LogMessage
	TaskID string
	Stdout bool
	Stderr bool
	Follow bool
	// Details asks for LogMessage.Details.
	Details bool `json:",omitempty"`
	// Since is a time in RFC 3339 or Unix seconds, as Docker takes it. Tail is "all" or a number.
	Since string
	Tail  string
	// Kept asks for the retained logs of removed tasks instead of the log of TaskID.
	Kept *KeptLogs `json:",omitempty"`
}

// LogMessage is one line of a task's log. Data has no timestamp. It ends with a newline, unless the log ends without
// one or the line was too long and was split.
type LogMessage struct {
	ID        string
	Timestamp time.Time
	Stream    string // "stdout" or "stderr"
	// Details has the labels and variables that the container's log options name, as the engine writes them: k=v,k=v
	// with both parts query-escaped. It is empty unless the request asks for it.
	Details string `json:",omitempty"`
	Data    []byte
	// Task is set in the response to LogRequest.Kept.
	Task *RemovedTask `json:",omitempty"`
}

// LogEnd ends a log request. Err is empty if there was no error.
type LogEnd struct {
	ID  string
	Err string `json:",omitempty"`
}

// AttachRequest asks the leader for an address on a network, for a container on the caller's node that belongs to no
// service. The caller's id comes from its certificate.
type AttachRequest struct {
	// ID is the id of the attachment's task. The node chooses it, so that it can repeat the request if the response was
	// lost.
	ID string
	// Network is the network's id or name.
	Network string
	// ContainerID is the container's id or name, empty if the engine has not created it yet.
	ContainerID string `json:",omitempty"`
	// Names are the container's names on the network.
	Names []string `json:",omitempty"`
	// Address is the IP address that the user chose, empty for any.
	Address string `json:",omitempty"`
}

// StreamRequest asks an agent to open a stream to the leader at PathStreams/ID. The agent is an HTTP server on that
// stream. Under /tasks/{id} it offers the part of its engine's API that is about the container of that task, and under
// PathNode the state of the node itself. The stream ends with the session.
type StreamRequest struct{ ID string }

// LeaveRequired tells a node that it was removed from the cluster.
type LeaveRequired struct{ Reason string }

// Refused tells a machine that it is a duplicate node: another machine has a session with the same node id.
type Refused struct{ Reason string }

// JoinRequest asks the leader to add the caller to the raft group, or to change the address of a member. The caller's
// id comes from its certificate.
type JoinRequest struct {
	// Addr is the host:port of the member's cluster port.
	Addr string
	// Fresh is set if the caller has no log. It then gets a new member id, because a voter that has lost its log could
	// vote twice in a term.
	Fresh bool `json:",omitempty"`
	// WireGuard says that the caller's version knows encrypted networks.
	WireGuard bool `json:",omitempty"`
	// FeatureLevel is the caller's feature level, 0 for the base level.
	FeatureLevel cluster.FeatureLevel `json:",omitempty"`
	// Instance identifies the run of the caller's daemon, see [Hello].
	Instance string `json:",omitempty"`
}

// JoinResponse tells the caller its member id and the members of the group.
type JoinResponse struct {
	RaftID  uint64
	Members []Member
	// UnlockKey is the key with which managers encrypt their keys, empty if autolock is off. LockVersion is the version
	// of the cluster object that it comes from. Only callers without a log get it, so that their log is protected from
	// the start.
	UnlockKey   []byte `json:",omitempty"`
	LockVersion uint64 `json:",omitempty"`
}

// Member is one member of the raft group.
type Member struct {
	RaftID uint64
	NodeID string
	Addr   string
	// Learner is set if the member receives the log but does not vote yet.
	Learner bool
}
