package grouping

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// world is a simulated cluster of node1 and node2 with 4 GiB, and node3 with 8 GiB.
type world struct {
	*simulate.World
	t *testing.T
	// ungrouped makes deployments ignore groups, as those of 0.6 did.
	ungrouped bool
	// filled names the nodes on which directories have files.
	filled string
	// onFrame, if set, sees every state.
	onFrame func(simulate.Frame)
}

func newWorld(t *testing.T) *world {
	w := &world{World: simulate.New(simulate.Options{}), t: t}
	machines := make([]simulate.Machine, 3)
	for i, gib := range []int64{4, 4, 8} {
		machines[i].Description.Resources = swarm.Resources{NanoCPUs: 4e9, MemoryBytes: gib << 30}
	}
	w.must(w.Join(machines...))
	w.must(w.Commit(cluster.CreateOf(&cluster.Release{ID: "r", Stack: "s"})))
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) run(d time.Duration) {
	for f := range w.Until(w.Now().Add(d)) {
		if w.must(f.Err); w.onFrame != nil {
			w.onFrame(f)
		}
	}
}

func (w *world) node(name string) *cluster.Node {
	nodes, err := simulate.FindNodes(w.Frame(), name)
	w.must(err)
	return nodes[0]
}

func (w *world) setAvailability(name string, a swarm.NodeAvailability) {
	w.must(w.UpdateNodes(func(s *swarm.NodeSpec) { s.Availability = a }, w.node(name)))
}

// parse reads a service: its name, followed by words such as "volume=data replicas=2 on=node1".
func parse(text string) (spec swarm.ServiceSpec) {
	words := strings.Fields(text)
	c, p := &swarm.ContainerSpec{Image: strings.TrimRight(words[0], "123") + "-image:1"}, &swarm.Placement{}
	spec.Name, spec.Labels = words[0], map[string]string{cluster.LabelStack: "s"}
	spec.TaskTemplate.ContainerSpec, spec.TaskTemplate.Placement = c, p
	add := func(kind mount.Type, source string) {
		c.Mounts = append(c.Mounts, mount.Mount{Type: kind, Source: source, Target: fmt.Sprint("/", len(c.Mounts))})
	}
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		n, _ := strconv.ParseUint(value, 10, 64)
		switch key {
		case "volume":
			add(mount.TypeVolume, value)
		case "external":
			add(mount.TypeVolume, value)
			c.Mounts[len(c.Mounts)-1].VolumeOptions = &mount.VolumeOptions{}
		case "dir":
			add(mount.TypeBind, value)
		case "socket":
			add(mount.TypeBind, "/var/run/docker.sock")
		case "replicas":
			spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n}
		case "global":
			spec.Mode.Global = &swarm.GlobalService{}
		case "on":
			p.Constraints = append(p.Constraints, "node.hostname=="+value)
		case "bridge":
			c.Labels = map[string]string{cluster.LabelNodeNetworks: `{"Networks":[{"Target":"proxy"}]}`}
			p.Constraints = append(p.Constraints, "node.id == "+value)
		case "max":
			p.MaxReplicas = n
		case "gib":
			reserved := &swarm.Resources{MemoryBytes: int64(n) << 30}
			spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: reserved}
		case "env":
			c.Env = []string{word}
		case "order":
			spec.UpdateConfig = &swarm.UpdateConfig{Order: value, Parallelism: 1}
		case "domain":
			spec.Labels[cluster.LabelDomain] = spec.Name + ".test:80"
		default:
			spec.Labels[key] = value
		}
	}
	return spec
}

// deploy deploys services that are separated by "|", one after the other as with depends_on. It returns the problems.
func (w *world) deploy(stack string) string {
	w.t.Helper()
	d := Deployment{StackPlacement: api.StackPlacement{Directories: map[string][]api.HostDirectory{}}}
	for text := range strings.SplitSeq(stack, "|") {
		spec := parse(text)
		d.Services = append(d.Services, spec)
		for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
			if m.Type == mount.TypeBind && !cluster.MountsDockerSocket(m) {
				d.Directories[spec.Name] = append(d.Directories[spec.Name], w.directory(spec, m.Source))
			}
		}
	}
	var result Result
	if !w.ungrouped {
		result = Assign(w.Snapshot(), d, w.Now())
	}
	problems := ""
	for _, p := range result.Problems {
		if problems += p.Name + ": " + p.Message + "\n"; !p.Warning {
			return "refused " + problems
		}
	}
	for _, spec := range d.Services {
		w.write(WithLabel(spec, result.Labels[spec.Name]))
		w.run(time.Minute)
	}
	return problems
}

func (w *world) directory(spec swarm.ServiceSpec, path string) api.HostDirectory {
	dir := api.HostDirectory{Path: path}
	dir.Nodes = newMember(w.Snapshot(), &cluster.Service{Service: swarm.Service{Spec: spec}}, nil).eligible
	for _, id := range dir.Nodes {
		if strings.Contains(w.filled, simulate.NodeName(w.Snapshot(), id)) {
			dir.Filled = append(dir.Filled, id)
		}
	}
	return dir
}

func (w *world) write(spec swarm.ServiceSpec) {
	w.t.Helper()
	s := dryrun.Service{Spec: spec}
	if old := w.Snapshot().ServiceNamed(spec.Name); old != nil {
		s.ID = old.ID
	}
	w.must(dryrun.ApplyTo(w.World, &dryrun.Request{Services: []dryrun.Service{s}}))
}

// update changes one service as 'service update' does, which keeps the label of its group.
func (w *world) update(text string) {
	w.t.Helper()
	spec := parse(text)
	w.write(WithLabel(spec, w.Snapshot().ServiceNamed(spec.Name).Spec.Labels[cluster.LabelPlacementGroup]))
}

// moveVolumes records that all volumes of a node have moved to another.
func (w *world) moveVolumes(from, to string) {
	var changes []cluster.Change
	for _, v := range w.node(from).Volumes() {
		moved := cluster.OutdatedVolume{Node: w.node(from).ID, MovedTo: w.node(to).ID}
		record := &cluster.Volume{Name: v.Name, Outdated: []cluster.OutdatedVolume{moved}}
		changes = append(changes, cluster.CreateOf(record))
	}
	w.must(w.Commit(changes...))
}

// layout returns the numbers of the nodes of each service's replicas, as in "db:1 web:12-". A dash waits.
func (w *world) layout() string {
	snap, nodes := w.Snapshot(), make(map[string][]string)
	for t := range snap.Tasks() {
		if name := t.ServiceAnnotations.Name; t.Running() {
			nodes[name] = append(nodes[name], strings.TrimPrefix(simulate.NodeName(snap, t.NodeID), "node"))
		} else if t.Wanted() {
			nodes[name] = append(nodes[name], "-")
		}
	}
	var words []string
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[name])
		words = append(words, name+":"+strings.Join(nodes[name], ""))
	}
	return strings.Join(words, " ")
}

func (w *world) expect(layout string) {
	w.t.Helper()
	if w.run(2 * time.Minute); w.layout() != layout {
		w.t.Fatalf("the replicas are at %q, want %q", w.layout(), layout)
	}
}

// groups returns the members of each group, as in "db+web cache".
func (w *world) groups() string {
	var groups []string
	ix := volumeplace.IndexOf(w.Snapshot())
	for id := range ix.Groups() {
		var names []string
		for _, s := range ix.Members(w.Snapshot(), id) {
			names = append(names, s.Spec.Name)
		}
		groups = append(groups, strings.Join(names, "+"))
	}
	slices.Sort(groups)
	return strings.Join(groups, " ")
}

func (w *world) taskIDs() (ids []string) {
	for t := range w.Snapshot().Tasks() {
		ids = append(ids, t.ID+string(t.DesiredState))
	}
	return ids
}

// says checks that a text has a part, or that it is empty if the part is.
func (w *world) says(text, part string) {
	w.t.Helper()
	if !strings.Contains(text, part) || part == "" && text != "" {
		w.t.Fatalf("got %q, want %s", text, cmp.Or(part, "nothing"))
	}
}
