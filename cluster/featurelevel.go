package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Feature levels make it safe to run two neighboring releases during an upgrade. They also decide when a downgrade is
// no longer possible: a manager below the cluster's level cannot read the Raft log. A node's level is all that says
// what it can do. Each release raises [MinFeatureLevel], and deletes the features up to it.

// FeatureLevel says what a version of miniswarm can store and run. Each level includes the ones below it.
//
// Every node reports its level. The cluster has the highest level that it has ever used: the leader raises it with the
// first change that needs a higher level, if all managers support that level. It never falls, because the log keeps
// such changes.
type FeatureLevel int

const (
	// BaseFeatureLevel is the level of a node or cluster for which none is stored.
	BaseFeatureLevel FeatureLevel = 1
	// MinFeatureLevel is the level of the previous release, the oldest that can run beside this one.
	MinFeatureLevel FeatureLevel = 9
	// CurrentFeatureLevel is the level of this version. It rises once in a release that adds a [Feature].
	CurrentFeatureLevel FeatureLevel = 10
)

// Version returns the numbers of the releases that have the level.
func (l FeatureLevel) Version() string {
	known := map[FeatureLevel]string{
		1: "0.1 or 0.2", 2: "0.3", 3: "0.4", 4: "0.5", 5: "0.6", 6: "0.7", 7: "0.8", 8: "0.9",
		9: "0.10", 10: "0.11",
	}
	return cmp.Or(known[l], fmt.Sprintf("feature level %d", l))
}

// MinVersion returns the number of the first release that has the level.
func (l FeatureLevel) MinVersion() string {
	first, _, _ := strings.Cut(l.Version(), " or ")
	return first
}

// Feature is something that older versions cannot store, or would run wrongly. Every version has the zero Feature.
type Feature struct {
	Level FeatureLevel
	// Name is the subject of a sentence for users, such as "a port with a host address".
	Name string
}

// FeatureAnything is what every change of the cluster and every new task needs.
var FeatureAnything = Feature{MinFeatureLevel, "this cluster"}

// Or returns the feature with the higher level.
func (f Feature) Or(other Feature) Feature {
	if other.Level > f.Level {
		return other
	}
	return f
}

// featureOfTasks returns the newest feature that an older node would accept without complaint, and then get wrong. The
// scheduler calls it for every group of tasks, so it must be cheap.
func featureOfTasks(t *swarm.TaskSpec) Feature {
	switch c := t.ContainerSpec; {
	case c == nil:
	case strings.HasPrefix(c.Labels[LabelGPUs], longGPUs):
		return FeatureGPURequests
	case c.Labels[LabelDomainname] != "":
		return FeatureDomainname
	}
	return Feature{}
}

// FeatureOf returns the newest feature that a service's spec uses.
func FeatureOf(spec *swarm.ServiceSpec) Feature { return featureOfTasks(&spec.TaskTemplate) }

// Feature returns the newest feature that the task needs of its node.
func (t *Task) Feature() Feature { return featureOfTasks(&t.Spec) }

// labelFeatureLevel is an engine label. A node's level cannot be a field of its own: managers of the base level must
// store it, too. The label is replaced with the whole description, so it goes when a node is downgraded.
const labelFeatureLevel = "miniswarm.feature-level"

// FeatureLevel returns the level that the node has reported last.
func (n *Node) FeatureLevel() FeatureLevel {
	level, _ := strconv.Atoi(n.Description.Engine.Labels[labelFeatureLevel]) // 0 without the label
	return max(FeatureLevel(level), BaseFeatureLevel)
}

// TooOld reports whether the node has last run a release before the previous one. It keeps its containers, but gets no
// new tasks or requests. The release of a node that has never described its engine is unknown.
func (n *Node) TooOld() bool {
	return n.Description.Engine.EngineVersion != "" && n.FeatureLevel() < MinFeatureLevel
}

// WithFeatureLevel returns the description of a node that has this level. The base level adds nothing to a description.
func WithFeatureLevel(d swarm.NodeDescription, level FeatureLevel) swarm.NodeDescription {
	if _, has := d.Engine.Labels[labelFeatureLevel]; !has && level <= BaseFeatureLevel {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, labelFeatureLevel)
	if level > BaseFeatureLevel {
		labels[labelFeatureLevel] = strconv.Itoa(int(level))
	}
	d.Engine.Labels = labels
	return d
}

// FeatureLevel returns the highest level that the cluster has used.
func (s *Snapshot) FeatureLevel() FeatureLevel {
	if c := s.Cluster(); c != nil {
		return max(c.FeatureLevel, BaseFeatureLevel)
	}
	return BaseFeatureLevel
}

// FeatureLevelError refuses a change because nodes run a version that is too old for it.
type FeatureLevelError struct {
	Feature Feature
	// Nodes has the host names of these nodes.
	Nodes []string
}

func (e *FeatureLevelError) Error() string {
	return fmt.Sprintf("%s needs a newer miniswarm (%s or later) on every manager; upgrade miniswarm on %s first",
		e.Feature.Name, e.Feature.Level.MinVersion(), strings.Join(e.Nodes, ", "))
}

// CheckFeature returns a [*FeatureLevelError] if the cluster has not used the feature's level yet, and a manager does
// not have it. Managers that are down, joining or leaving count, because they may read the log.
func (s *Snapshot) CheckFeature(f Feature) error {
	if f.Level <= s.FeatureLevel() {
		return nil
	}
	return s.checkManagers(f, func(n *Node) bool { return n.FeatureLevel() < f.Level })
}

// CheckMinFeatureLevel returns a [*FeatureLevelError] if a manager is too old for any change other than one of nodes.
func (s *Snapshot) CheckMinFeatureLevel() error {
	if s.FeatureLevel() >= MinFeatureLevel {
		return nil
	}
	return s.checkManagers(FeatureAnything, (*Node).TooOld)
}

func (s *Snapshot) checkManagers(f Feature, lacks func(*Node) bool) error {
	var old []string
	for n := range s.Nodes() {
		manager := n.Spec.Role == swarm.NodeRoleManager || n.Role == swarm.NodeRoleManager || n.RaftID != 0
		if manager && lacks(n) {
			old = append(old, cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	if len(old) == 0 {
		return nil
	}
	slices.Sort(old)
	return &FeatureLevelError{f, old}
}

// CheckManager returns a [*FeatureLevelError] if a node of this level could not read the cluster's log.
func (s *Snapshot) CheckManager(n *Node, level FeatureLevel) error {
	if used := s.FeatureLevel(); max(level, BaseFeatureLevel) < used {
		return &FeatureLevelError{Feature{used, "this cluster's data"}, []string{cmp.Or(n.Description.Hostname, n.ID)}}
	}
	return nil
}
