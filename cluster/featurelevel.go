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

// Feature levels make it safe to run mixed versions during an upgrade. They also decide when a downgrade is no longer
// possible: a manager below the cluster's level cannot read the Raft log.

// FeatureLevel says what a version of miniswarm can store and run. Each level includes the ones below it.
//
// Every node reports its level. The cluster has the highest level that it has ever used: the leader raises it with the
// first change that needs a higher level, if all managers support that level. It never falls, because the log keeps
// such changes.
type FeatureLevel int

const (
	// BaseFeatureLevel is the level of a node that reports none, and of a cluster that has used nothing newer.
	BaseFeatureLevel FeatureLevel = 1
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

// Or returns the feature with the higher level.
func (f Feature) Or(other Feature) Feature {
	if other.Level > f.Level {
		return other
	}
	return f
}

// specParts are the parts of a service's spec that its tasks have, too. endpoint may be nil.
type specParts struct {
	labels   map[string]string
	task     *swarm.TaskSpec
	endpoint *swarm.EndpointSpec
}

func (p specParts) containerLabel(name string) string {
	if p.task.ContainerSpec == nil {
		return ""
	}
	return p.task.ContainerSpec.Labels[name]
}

// specFeatures lists what a spec can ask for that an older node would store without complaint, and then get wrong. The
// scheduler calls each entry's used function for every group of tasks, so it must be cheap.
var specFeatures = []struct {
	Feature
	used func(specParts) bool
}{
	{Feature{2, "a port with a host address"}, func(p specParts) bool { return hasHostAddress(p.endpoint) }},
	{
		Feature{2, "a schedule with a step beyond its range"},
		func(p specParts) bool { return hasLongStep(p.labels[LabelSchedule]) },
	},
	{FeatureDomains, func(p specParts) bool { return HasDomain(p.labels) }},
	{FeatureDiscover, func(p specParts) bool { return OnlyDiscovers(p.task.ContainerSpec) }},
	{FeatureHostPID, func(p specParts) bool { return HasHostPID(p.task.ContainerSpec) }},
	{FeatureGPURequests, func(p specParts) bool { return strings.HasPrefix(p.containerLabel(LabelGPUs), longGPUs) }},
	{FeatureDomainname, func(p specParts) bool { return p.containerLabel(LabelDomainname) != "" }},
	{FeatureNodeNetworks, func(p specParts) bool { return HasNodeNetworks(p.task.ContainerSpec) }},
	{FeatureImages, func(p specParts) bool { return len(KeptImages(p.task)) > 0 }},
	{FeatureProjectMounts, func(p specParts) bool {
		return p.task.ContainerSpec != nil && slices.ContainsFunc(p.task.ContainerSpec.Mounts, IsProjectMount)
	}},
}

func (p specParts) feature() (newest Feature) {
	for _, f := range specFeatures {
		if f.used(p) {
			newest = newest.Or(f.Feature)
		}
	}
	return newest
}

// FeatureOf returns the newest feature that a service's spec uses.
func FeatureOf(spec *swarm.ServiceSpec) Feature {
	f := specParts{spec.Labels, &spec.TaskTemplate, spec.EndpointSpec}.feature()
	if HasDomainRules(spec.Labels) { // the replicas can run on older nodes
		f = f.Or(FeatureDomainRules)
	}
	for _, ofProxy := range ProxyFeatures(spec.Labels) {
		f = f.Or(ofProxy)
	}
	if spec.Labels[LabelPlacementGroup] != "" {
		f = f.Or(FeaturePlacementGroups)
	}
	if spec.Labels[LabelHostData] != "" {
		f = f.Or(FeatureAllData)
	}
	if spec.Labels[LabelStore] != "" {
		f = f.Or(featureStoreLabel)
	}
	if asksForAutoscaling(spec.Labels) {
		return f.Or(FeatureAutoscale)
	}
	return f
}

// Feature returns the newest feature that the task needs of its node.
func (t *Task) Feature() Feature {
	p := specParts{labels: t.ServiceAnnotations.Labels, task: &t.Spec}
	if t.Endpoint != nil {
		p.endpoint = &t.Endpoint.Spec
	}
	if t.OneOff != nil {
		return FeatureOneOff.Or(p.feature())
	}
	return p.feature()
}

// labelFeatureLevel is an engine label. A node's level cannot be a field of its own: managers of the base level must
// store it, too. The label is replaced with the whole description, so it goes when a node is downgraded.
const labelFeatureLevel = "miniswarm.feature-level"

// FeatureLevel returns the level that the node has reported last.
func (n *Node) FeatureLevel() FeatureLevel {
	level, _ := strconv.Atoi(n.Description.Engine.Labels[labelFeatureLevel]) // 0 without the label
	return max(FeatureLevel(level), BaseFeatureLevel)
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
	var old []string
	for n := range s.Nodes() {
		manager := n.Spec.Role == swarm.NodeRoleManager || n.Role == swarm.NodeRoleManager || n.RaftID != 0
		if manager && n.FeatureLevel() < f.Level {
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
