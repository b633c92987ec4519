package cluster

import (
	"fmt"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Kind names one table. The zero Kind is invalid.
type Kind uint8

// The kinds of objects, one table each.
const (
	KindCluster Kind = iota + 1
	KindNode
	KindService
	KindTask
	KindNetwork
	KindSecret
	KindConfig
	KindVolume
	KindNotifier
	KindImage
	KindRelease
	KindCertificate
	KindIssuer
	KindAccess
	KindBaseline

	kindEnd
)

var kindNames = [...]string{
	KindCluster:     "cluster",
	KindNode:        "node",
	KindService:     "service",
	KindTask:        "task",
	KindNetwork:     "network",
	KindSecret:      "secret",
	KindConfig:      "config",
	KindVolume:      "volume",
	KindNotifier:    "notifier",
	KindImage:       "image",
	KindRelease:     "release",
	KindCertificate: "certificate",
	KindIssuer:      "issuer",
	KindAccess:      "access record",
	KindBaseline:    "baseline",
}

func (k Kind) String() string {
	if k > 0 && k < kindEnd {
		return kindNames[k]
	}
	return "kind(" + strconv.Itoa(int(k)) + ")"
}

// Kinds returns every kind in an order in which no object depends on a later kind.
func Kinds() []Kind {
	return []Kind{
		KindCluster, KindNode, KindNetwork, KindSecret, KindConfig, KindService, KindTask, KindVolume, KindNotifier,
		KindImage, KindRelease, KindCertificate, KindIssuer, KindAccess, KindBaseline,
	}
}

// Object is one record of a table. Its dynamic type is one of *Cluster, *Node, *Service, *Task, *Network, *Secret,
// *Config, *Volume, *Notifier, *Image, *Release, *Certificate, *Issuer, *AccessEntry and *Baseline. Objects in tables
// are immutable.
type Object interface {
	// Kind is the table the object belongs to.
	Kind() Kind
	// ObjectID is the object's unique id in its table.
	ObjectID() string
	// ObjectName is the name that is unique within the kind, "" where the kind has no unique names (nodes, tasks).
	ObjectName() string
	// ObjectMeta is the version and the times of the object.
	ObjectMeta() swarm.Meta
	// copied returns a shallow copy.
	copied() Object
	// stamp sets the object's metadata. It is only for objects that are not in a table yet.
	stamp(m swarm.Meta)
}

// NewObject returns an empty object of the kind, for decoders.
func NewObject(k Kind) (Object, error) {
	switch k {
	case KindCluster:
		return new(Cluster), nil
	case KindNode:
		return new(Node), nil
	case KindService:
		return new(Service), nil
	case KindTask:
		return new(Task), nil
	case KindNetwork:
		return new(Network), nil
	case KindSecret:
		return new(Secret), nil
	case KindConfig:
		return new(Config), nil
	case KindVolume:
		return new(Volume), nil
	case KindNotifier:
		return new(Notifier), nil
	case KindImage:
		return new(Image), nil
	case KindRelease:
		return new(Release), nil
	case KindCertificate:
		return new(Certificate), nil
	case KindIssuer:
		return new(Issuer), nil
	case KindBaseline:
		return new(Baseline), nil
	case KindAccess:
		return new(AccessEntry), nil
	}
	return nil, fmt.Errorf("unknown object kind %d", k)
}

// ClusterName is the only name a cluster object may have, as in Docker Swarm.
const ClusterName = "default"

// Cluster is the one object that describes the swarm itself.
type Cluster struct {
	swarm.ClusterInfo
	// JoinTokens are the current tokens, in Swarm's text form.
	JoinTokens swarm.JoinTokens
	// RootCA is the root certificate in PEM. RootCAKey is its private key in PEM, empty if an external CA has it. The
	// key never leaves the managers, and is encrypted on disk with the rest of the log.
	RootCA, RootCAKey []byte
	// Rotation is the root that is replacing RootCA, nil if there is none.
	Rotation *RootRotation
	// LastForcedRotation is the last value of Spec.CAConfig.ForceRotate that started a rotation.
	LastForcedRotation uint64
	// MeshKey is a secret shared by the nodes. It authenticates the probes between their data planes and never changes.
	MeshKey []byte
	// Removed has the ids of removed nodes. Their connections must be refused until the given time, when their
	// certificates have expired.
	Removed map[string]time.Time
	// UnlockKeys is the key that unlocks managers, empty if autolock is off.
	UnlockKeys []byte
	// Epoch increases with each recovery of the cluster, see [NextEpoch]. It is 0 before the first one.
	Epoch uint64
	// FeatureLevel is the highest level that the cluster has used, or 0 for the base level. Only the store sets it.
	FeatureLevel FeatureLevel `json:",omitempty"`
	// LastBackup is the last full backup that was complete.
	LastBackup Backup `json:",omitzero"`
	// Grants has the permissions of the deploy keys and read-only keys, ordered by name.
	Grants []Grant `json:",omitempty"`
	// VolumeOwners has the stack of each volume that a deploy key has deployed, by the volume's name.
	VolumeOwners map[string]string `json:",omitempty"`
	// PastLevel2 is set with a higher FeatureLevel. Managers of level 2 do not compare levels, and stop only at a field
	// that they do not know. A label alone would not keep them from leading.
	PastLevel2 bool `json:",omitempty"`
}

// RootRotation is a new root CA while the cluster changes to it. New certificates are issued by the new root, but new
// nodes still verify the cluster with RootCA. It is immutable.
type RootRotation struct {
	// RootCA and RootCAKey are as in [Cluster].
	RootCA, RootCAKey []byte
	// CrossSigned is a certificate of the new root's key, signed by the old root, in PEM. Nodes that only know the old
	// root need it to verify certificates of the new one.
	CrossSigned []byte
}

// Node is one machine. Spec is what the user wants; the other fields were observed or allocated.
type Node struct {
	swarm.Node
	// Role is the role in the node's certificate; Spec.Role is the wanted one.
	Role swarm.NodeRole
	// RaftID is the node's member id in the managers' raft group, 0 for a worker.
	RaftID uint64
	// ManagerAddr is the host:port at which managers and agents reach this manager, empty for a worker.
	ManagerAddr string
	// DownSince is when the node became DOWN, zero if it is not.
	DownSince time.Time
	// DataAddr is the underlay IP address that carries the node's overlay and mesh traffic.
	DataAddr string
	// NoDataPlane is set if the node's daemon runs without a data plane. Tasks on the node then have no published ports
	// and no overlay networks. It is false until the node has reported.
	NoDataPlane bool
	// Instance identifies the run of the daemon that had the node's last session. A duplicate node has another one.
	Instance string
	// Attachments maps a network id to the node's address in the network, in CIDR form. It is the address of the
	// bridge, which is the gateway of the containers on this node.
	Attachments map[string]string
}

// Service is a service with the user's spec and what was allocated for it.
type Service struct {
	swarm.Service
	// SpecVersion changes with each change of Spec and is copied to the tasks created from it. Compare it for equality
	// only.
	SpecVersion swarm.Version
	// PreviousSpecVersion is the version of PreviousSpec. After a rollback, the tasks of that version are up to date
	// again.
	PreviousSpecVersion swarm.Version
	// RegistryAuth is the value of the X-Registry-Auth header with which nodes pull the image. The API never returns
	// it.
	RegistryAuth string
	// PreviousRegistryAuth belongs to PreviousSpec.
	PreviousRegistryAuth string
	// Scalings has the latest changes of the autoscaler, the oldest first.
	Scalings []Scaling `json:",omitempty"`
	// UpdateDetails may be nil, or left from an earlier update.
	UpdateDetails *UpdateDetails `json:",omitempty"`
	// DomainCheck is nil unless the check of an update is open or has failed.
	DomainCheck *DomainCheck `json:",omitempty"`
	// GuardAuthors says who has set each access restriction. An entry outlasts its restriction, because a rollback may
	// bring the restriction back.
	GuardAuthors GuardAuthors `json:",omitempty"`
	// FileRestrictions has the access restrictions and host addresses that the service has got from a Compose file, with
	// their values. A later file may remove only these.
	FileRestrictions []string `json:",omitempty"`
	// WaitsForData makes a leader of 0.10 keep a single replica with its anonymous volumes and writable files.
	WaitsForData bool `json:",omitempty"`
	// CountInFile is set if the Compose file that has last deployed the service has a replica count.
	CountInFile bool `json:",omitempty"`
	// CanarySlots is empty, or has the only slots that run Spec. See [Service.ForSlot].
	CanarySlots []int `json:",omitempty"`
	// RejectedVersions has the spec versions of the tasks that have exceeded the error rate limit, in ascending order.
	// They get traffic only while no other replica serves.
	RejectedVersions []uint64 `json:",omitempty"`
}

// FeatureRejectedVersions is needed of managers that store [Service.RejectedVersions].
var FeatureRejectedVersions = Feature{Level: 10, Name: "taking the traffic from a rejected version"}

// FeatureCountInFile is needed of managers that store [Service.CountInFile].
var FeatureCountInFile = Feature{Level: 10, Name: "recording that a Compose file has a replica count"}

// Task is one attempt to run a replica. Spec, ServiceAnnotations, Endpoint and RegistryAuth are equal for all tasks of
// one service and spec version and are shared between them in memory and in the log.
type Task struct {
	swarm.Task
	// SpecVersion is the version of the service's spec that the task was created from.
	SpecVersion swarm.Version
	// ServiceAnnotations is a copy of the service's name and labels at creation.
	ServiceAnnotations swarm.Annotations
	// Endpoint has the service's ports and virtual IPs when the task was created, nil if there were none.
	Endpoint *swarm.Endpoint
	// RegistryAuth is the service's X-Registry-Auth value.
	RegistryAuth string
	// StartAfter is the earliest time at which a task with the desired state READY may be released to run; zero for at
	// once.
	StartAfter time.Time
	// Numbered is set if Slot is a number even when it is 0: the slots of a replicated job begin at 0.
	Numbered bool
	// Replaces is the id of the task that this one replaces, "" for none. With stop-first, the new task is not released
	// while the old one may still run.
	Replaces string
	// AppliedAt is when the latest status report was stored, by the leader's clock.
	AppliedAt time.Time
	// RunningSince is when the task began to run, by its node's clock like Status.Timestamp. A task that fails without
	// having reported RUNNING has it too. It is stored only during an update, if all managers have feature level 9.
	RunningSince time.Time `json:",omitzero"`
	// Attempts counts the restarts that led to this task since AttemptsSince. It is only used if the restart policy
	// allows more restarts than are counted in the slot's history, and 0 otherwise.
	Attempts      int
	AttemptsSince time.Time
	// Retry is set if an update tries a slot again with this task, because the slot was down or had failed. A cluster
	// that stores no details sets AttemptsSince instead.
	Retry bool `json:",omitempty"`
	// Details belong to Status, and may be nil.
	Details *StatusDetails `json:",omitempty"`
	// OneOff is nil except in the tasks of "service run".
	OneOff *OneOff `json:",omitempty"`
	// DataID is part of the names of the task's anonymous volumes and writable files. A replica's tasks have the same
	// one, until the replica starts without its data.
	DataID string `json:",omitempty"`
	// HostData follows the service's [LabelHostData], which can change while the task runs.
	HostData []HostData `json:",omitempty"`
}

// OptionAddress is the driver option of a network attachment with the IP address that the user chose. Docker's API has
// no field for it. It only matters in tasks that stand for a container which a user attached to a network
// ([Task.Attachment]).
const OptionAddress = "miniswarm.address"

// Attachment reports whether the task stands for a standalone container that a user attached to a network
// (swarm-semantics.md, 5.6). Such a task has no service. Its node runs nothing for it, but creates the network and
// watches the container.
func (t *Task) Attachment() bool { return t.Spec.NetworkAttachmentSpec != nil }

// FullName returns the task's name as Docker shows it on nodes: service.slot.id. Tasks without a slot (of global
// services and jobs) have the node's id instead.
func (t *Task) FullName() string {
	return t.ServiceAnnotations.Name + "." + t.SlotName() + "." + t.ID
}

// SlotName returns the slot as text, or the node's id for a task without a slot. Slot 0 is the first slot of a
// replicated job; Docker shows it like a task without a slot. A one-off task has the word "run".
func (t *Task) SlotName() string {
	if t.OneOff != nil {
		return "run"
	}
	return t.ReplicaSlot()
}

// ReplicaSlot is [Task.SlotName], but for a one-off task it returns the slot of the replica whose volumes the task has.
func (t *Task) ReplicaSlot() string {
	if t.Slot != 0 || t.Numbered {
		return strconv.Itoa(t.Slot)
	}
	return t.NodeID
}

// Network is a swarm-scoped network.
type Network struct {
	swarm.Network
	// VNI is the network's VXLAN id, plus [VNIEncrypted] if the network is encrypted.
	VNI uint32
	// PendingDelete is set while nodes still have the network.
	PendingDelete bool
}

// Local reports whether each node manages the network itself (host, bridge, macvlan ...). Nothing is allocated for such
// a network, and no data plane carries it.
func (n *Network) Local() bool {
	if d := n.Spec.DriverConfiguration; d != nil && d.Name != "" && d.Name != overlayDriver {
		return true
	}
	return n.Spec.Scope == "local" || n.Spec.Labels["com.docker.swarm.predefined"] == "true"
}

// overlayDriver is the driver of networks that span nodes, and the default driver.
const overlayDriver = "overlay"

// Secret is a secret with its data; the API never returns the data.
type Secret struct {
	swarm.Secret
	// Replaced is set in an earlier version: another object has the name now.
	Replaced bool `json:",omitempty"`
}

// Config is a config with its data.
type Config struct {
	swarm.Config
	// Replaced is as in [Secret].
	Replaced bool `json:",omitempty"`
}

// Kind implements Object.
func (*Cluster) Kind() Kind { return KindCluster }

// Kind implements Object.
func (*Node) Kind() Kind { return KindNode }

// Kind implements Object.
func (*Service) Kind() Kind { return KindService }

// Kind implements Object.
func (*Task) Kind() Kind { return KindTask }

// Kind implements Object.
func (*Network) Kind() Kind { return KindNetwork }

// Kind implements Object.
func (*Secret) Kind() Kind { return KindSecret }

// Kind implements Object.
func (*Config) Kind() Kind { return KindConfig }

// ObjectID implements Object.
func (o *Cluster) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Node) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Service) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Task) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Network) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Secret) ObjectID() string { return o.ID }

// ObjectID implements Object.
func (o *Config) ObjectID() string { return o.ID }

// ObjectName implements Object.
func (o *Cluster) ObjectName() string { return o.Spec.Name }

// ObjectName implements Object; node names are not unique.
func (o *Node) ObjectName() string { return "" }

// ObjectName implements Object.
func (o *Service) ObjectName() string { return o.Spec.Name }

// ObjectName implements Object; tasks have no names of their own.
func (o *Task) ObjectName() string { return "" }

// ObjectName implements Object.
func (o *Network) ObjectName() string { return o.Spec.Name }

// ObjectName implements Object; only the current version has the name.
func (o *Secret) ObjectName() string { return nameUnless(o.Replaced, o.Spec.Name) }

// ObjectName implements Object; only the current version has the name.
func (o *Config) ObjectName() string { return nameUnless(o.Replaced, o.Spec.Name) }

func nameUnless(replaced bool, name string) string {
	if replaced {
		return ""
	}
	return name
}

// ObjectMeta implements Object.
func (o *Cluster) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Node) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Service) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Task) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Network) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Secret) ObjectMeta() swarm.Meta { return o.Meta }

// ObjectMeta implements Object.
func (o *Config) ObjectMeta() swarm.Meta { return o.Meta }

func (o *Cluster) copied() Object { c := *o; return &c }
func (o *Node) copied() Object    { c := *o; return &c }
func (o *Service) copied() Object { c := *o; return &c }
func (o *Task) copied() Object    { c := *o; return &c }
func (o *Network) copied() Object { c := *o; return &c }
func (o *Secret) copied() Object  { c := *o; return &c }
func (o *Config) copied() Object  { c := *o; return &c }

func (o *Cluster) stamp(m swarm.Meta) { o.Meta = m }
func (o *Node) stamp(m swarm.Meta)    { o.Meta = m }
func (o *Service) stamp(m swarm.Meta) { o.Meta = m }
func (o *Task) stamp(m swarm.Meta)    { o.Meta = m }
func (o *Network) stamp(m swarm.Meta) { o.Meta = m }
func (o *Secret) stamp(m swarm.Meta)  { o.Meta = m }
func (o *Config) stamp(m swarm.Meta)  { o.Meta = m }
