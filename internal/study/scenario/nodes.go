package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file turns the node descriptions of a scenario file into machines of the simulated cluster (the world).

// Names is a list that a file may also give as a single value.
type Names = []string

// NodeList has groups of nodes.
type NodeList []Nodes

// Nodes is a group of equal nodes. Its size and platform default to those of the cluster's first node, and in a new
// cluster to 4 CPUs, 8 GiB and linux/x86_64.
type Nodes struct {
	// Count is 1 if it is nil. With a count, Name is followed by a number.
	Count    *int   `yaml:"count"`
	Name     string `yaml:"name"`
	Role     string `yaml:"role"`
	CPUs     string `yaml:"cpus"`
	Memory   string `yaml:"memory"`
	Platform string `yaml:"platform"`
	// Labels has the values of each label, which the nodes get in turn.
	Labels map[string]Names `yaml:"labels"`
	// Resources has the number of generic resources, by kind.
	Resources map[string]int64 `yaml:"resources"`
}

// join adds the nodes to a world. In a new cluster without a manager, the first nodes without a role become managers.
func (l NodeList) join(w *simulate.World) error {
	like := swarm.NodeDescription{
		Platform:  swarm.Platform{OS: "linux", Architecture: "x86_64"},
		Resources: swarm.Resources{NanoCPUs: 4e9, MemoryBytes: 8 << 30},
	}
	for n := range w.Snapshot().Nodes() {
		if d := n.Description; d.Resources.NanoCPUs > 0 {
			like.Platform = d.Platform
			like.Resources.NanoCPUs, like.Resources.MemoryBytes = d.Resources.NanoCPUs, d.Resources.MemoryBytes
			break
		}
	}
	var all []simulate.Machine
	for _, group := range l {
		machines, err := group.machines(like)
		if err != nil {
			return err
		}
		if all = append(all, machines...); len(all) > simulate.MaxNodes {
			break // Join refuses them
		}
	}
	isManager := func(m simulate.Machine) bool { return m.Spec.Role == swarm.NodeRoleManager }
	if w.Snapshot().Len(cluster.KindNode) == 0 && !slices.ContainsFunc(all, isManager) {
		var open []*swarm.NodeSpec
		for i := range all {
			if all[i].Spec.Role == "" && len(open) < 3 {
				open = append(open, &all[i].Spec)
			}
		}
		switch len(open) {
		case 0:
			return errors.New(`all nodes are workers: a cluster needs a manager; give one node "role: manager"`)
		case 2:
			open = open[:1]
		}
		for _, spec := range open {
			spec.Role = swarm.NodeRoleManager
		}
	}
	return w.Join(all...)
}

func (g Nodes) count() int           { return *cmp.Or(g.Count, new(1)) }
func (g Nodes) role() swarm.NodeRole { return swarm.NodeRole(strings.ToLower(g.Role)) }

// check returns an error if the group has an invalid value.
func (g Nodes) check() error {
	if count := g.count(); count < 1 || count > simulate.MaxNodes {
		return fmt.Errorf("cannot simulate %d nodes: use a number from 1 to %d", count, simulate.MaxNodes)
	}
	if role := g.role(); role != "" && role != swarm.NodeRoleManager && role != swarm.NodeRoleWorker {
		return fmt.Errorf("unknown role %q: use manager or worker", g.Role)
	}
	_, err := g.describe(swarm.NodeDescription{})
	return err
}

func (g Nodes) machines(like swarm.NodeDescription) ([]simulate.Machine, error) {
	if err := g.check(); err != nil {
		return nil, err
	}
	description, err := g.describe(like)
	if err != nil {
		return nil, err
	}
	machines := make([]simulate.Machine, g.count())
	for i := range machines {
		m := &machines[i]
		m.Description, m.Spec.Role, m.Spec.Labels = description, g.role(), make(map[string]string)
		if m.Description.Hostname = g.Name; g.Name != "" && g.Count != nil {
			m.Description.Hostname += strconv.Itoa(i + 1)
		}
		for key, values := range g.Labels {
			if m.Spec.Labels[key] = ""; len(values) > 0 {
				m.Spec.Labels[key] = values[i%len(values)]
			}
		}
	}
	return machines, nil
}

// describe returns d with the group's size and platform.
func (g Nodes) describe(d swarm.NodeDescription) (swarm.NodeDescription, error) {
	if g.CPUs != "" {
		cpus, err := strconv.ParseFloat(strings.TrimSpace(g.CPUs), 64)
		if err != nil || !(cpus > 0 && cpus <= 1e5) {
			return d, fmt.Errorf("invalid CPUs %q: use a number such as 4 or 0.5", g.CPUs)
		}
		d.Resources.NanoCPUs = int64(math.Round(cpus * 1e9))
	}
	if g.Memory != "" {
		bytes, err := units.RAMInBytes(strings.TrimRight(strings.TrimSpace(g.Memory), "iI")) // also 8Gi
		if err != nil || bytes < 1<<20 || bytes > 1<<48 {
			return d, fmt.Errorf("invalid memory %q: use a size with a unit, such as 8G or 512M", g.Memory)
		}
		d.Resources.MemoryBytes = bytes
	}
	if g.Platform != "" {
		var ok bool
		if d.Platform.OS, d.Platform.Architecture, ok = strings.Cut(strings.ToLower(g.Platform), "/"); !ok {
			return d, fmt.Errorf("invalid platform %q: use OS/ARCHITECTURE, such as linux/arm64", g.Platform)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(g.Resources)) {
		d.Resources.GenericResources = append(d.Resources.GenericResources,
			swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: kind, Value: g.Resources[kind]}})
	}
	return d, nil
}
