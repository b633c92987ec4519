package fullbackup

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumearchive"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/raftstore"
)

// layoutCluster is a leader with its state in memory. The services are deployed while it has only the node "a".
type layoutCluster struct {
	t        *testing.T
	base     string
	secret   backup.Secret
	machines map[string]*machine

	mu      sync.Mutex
	state   *cluster.State
	planner *orchestrator.Planner
}

func newLayoutCluster(t *testing.T) *layoutCluster {
	c := &layoutCluster{
		t: t, base: t.TempDir(), secret: backup.NewRecoveryKey(), machines: map[string]*machine{},
		state: cluster.NewState(), planner: orchestrator.New(orchestrator.Options{}),
	}
	c.planner.Reset(c.state.Snapshot())
	stored := &cluster.Cluster{FeatureLevel: cluster.CurrentFeatureLevel}
	stored.ID, stored.Spec.Name = "cluster", cluster.ClusterName
	c.commit(cluster.CreateOf(stored))
	return c
}

func (c *layoutCluster) addNode(id string) *machine {
	c.machines[id] = newMachine(c.t, c.base)
	c.machines[id].startHost()
	n := &cluster.Node{Role: swarm.NodeRoleWorker}
	n.ID, n.Spec.Availability, n.Status.State = id, swarm.NodeAvailabilityActive, swarm.NodeStateReady
	n.Description = cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: id}, cluster.CurrentFeatureLevel)
	c.commit(cluster.CreateOf(n))
	return c.machines[id]
}

// deploy runs "stack deploy" on the node for each stack, and "service create" for the other services.
func (c *layoutCluster) deploy(l layout) {
	for _, stack := range []string{"shop", "blog", ""} {
		project := &projectfiles.Project{Stack: stack, Dir: c.machines["a"].path("project")}
		for _, s := range l.services {
			if s.stack == stack {
				project.Services = append(project.Services, s.spec(c.base))
			}
		}
		if stack != "" {
			c.placeFiles(project)
			c.commit(cluster.CreateOf(&cluster.Release{ID: stack, Stack: stack}))
		}
		for _, spec := range project.Services {
			s := &cluster.Service{}
			s.ID, s.Spec = spec.Name, spec
			c.commit(cluster.CreateOf(s))
		}
		c.settle()
	}
}

func (c *layoutCluster) placeFiles(project *projectfiles.Project) {
	project.FindBinds(
		func(_ string, m mount.Mount) (relative, mayCreate bool) {
			return pathname.Within(m.Source, project.Dir), true
		},
		func(source string, maySend bool, covered ...string) (local projectfiles.Local) {
			must(c.t, c.machines["a"].do(func() error {
				local = projectfiles.Inspect(source, maySend, covered...)
				return nil
			}))
			return local
		})
	plan := project.Decide(c.bindSources(project.Question()))
	must(c.t, plan.Examine(func(q api.SourcesRequest) (api.SourcesResponse, error) { return c.bindSources(q), nil }))
	isRefused := func(l projectfiles.Line) bool { return l.Level == projectfiles.Refusal }
	if slices.ContainsFunc(plan.Lines(), isRefused) || len(plan.Archives()) > 0 {
		c.t.Fatalf("the deployment is refused, or uploads files: %v", plan.Lines())
	}
	plan.Apply(nil)
}

func (c *layoutCluster) bindSources(q api.SourcesRequest) api.SourcesResponse {
	m := c.machines["a"]
	n := api.NodeSources{
		ID: "a", Name: "a", Services: slices.Collect(maps.Keys(q.Constraints)),
		Kinds: map[string]api.PathKind{}, Facts: map[string]api.PathFacts{},
	}
	volumes := m.engine.allVolumes()
	n.Volumes = slices.Collect(maps.Keys(volumes))
	for _, path := range q.Paths {
		facts := api.PathFacts{Kind: api.PathFilled, File: isFilePath(path), Small: true}
		if facts.File {
			facts.Kind, facts.Bytes = api.PathOther, 1 // an empty .db file counts as SQLite
		}
		for _, v := range volumes {
			facts.Registered = facts.Registered || v.Labels[hostdata.LabelRegistered] != "" && v.Options["device"] == path
		}
		if m.has(path) {
			n.Kinds[path], n.Facts[path] = facts.Kind, facts
		} else {
			n.Missing = append(n.Missing, path)
		}
	}
	return api.SourcesResponse{Nodes: []api.NodeSources{n}, HostData: true}
}

func (m *machine) has(path string) bool {
	return m.do(func() error { _, err := os.Stat(path); return err }) == nil
}

// settle lets the planner and the agents act until nothing changes.
func (c *layoutCluster) settle() {
	for before := uint64(0); before != c.Snapshot().Index(); {
		before = c.Snapshot().Index()
		for id, m := range c.machines {
			c.report(id, m)
		}
		c.mu.Lock()
		changes := c.planner.Next(c.state.Snapshot(), time.Now(), c.IDs()).Changes
		c.mu.Unlock()
		c.commit(changes...)
		for t := range c.Snapshot().Tasks() {
			c.advance(t)
		}
	}
}

// advance brings a task to its desired state. It counts as running even without the source of a mount, so that the test
// finds what it lacks.
func (c *layoutCluster) advance(t *cluster.Task) {
	m, state := c.machines[t.NodeID], swarm.TaskStateShutdown
	if t.Wanted() {
		state = t.DesiredState
	}
	if m == nil || !cluster.Before(t.Status.State, state) {
		return
	}
	if state == swarm.TaskStateRunning {
		c.start(m, t)
	}
	status := &swarm.TaskStatus{State: state, Timestamp: time.Now()}
	c.commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: status, AppliedAt: time.Now()}))
}

func (c *layoutCluster) start(m *machine, t *cluster.Task) {
	labels := map[string]string{engineclient.LabelTaskID: t.ID, engineclient.LabelServiceName: t.ServiceID}
	started := container.Summary{ID: t.ID, State: container.StateExited, Labels: labels}
	for _, spec := range t.Spec.ContainerSpec.Mounts {
		if spec.Type == mount.TypeBind && !m.has(spec.Source) {
			return // the engine creates no such container
		}
		point := container.MountPoint{Type: spec.Type, Source: spec.Source, Destination: spec.Target, RW: !spec.ReadOnly}
		if _, _, err := m.provide(spec); err == nil && spec.Type == mount.TypeVolume {
			point.Name, point.Source = spec.Source, m.engine.allVolumes()[spec.Source].Mountpoint
		}
		started.Mounts = append(started.Mounts, point)
	}
	m.engine.addContainer(started)
	for _, h := range t.HostData {
		if m.has(h.Path) {
			registered := map[string]string{hostdata.LabelRegistered: "true"}
			_, err := m.engine.create(volume.CreateOptions{Name: h.Volume, Labels: registered, DriverOpts: bindOptions(h.Path)})
			must(c.t, err)
		}
	}
}

// report stores a node's volumes, and the sources of bind mounts that it has.
func (c *layoutCluster) report(id string, m *machine) {
	var volumes []cluster.NodeVolume
	for _, name := range slices.Sorted(maps.Keys(m.engine.allVolumes())) {
		volumes = append(volumes, cluster.NodeVolume{Name: name, Size: 1})
	}
	snap, sources := c.Snapshot(), map[string]bindsource.State{}
	for s := range snap.Services() {
		for _, path := range bindsource.Needed(snap, s, &s.Spec.TaskTemplate) {
			if sources[path] = bindsource.Missing; m.has(path) {
				sources[path] = bindsource.Present
			}
		}
	}
	old := snap.Node(id).Description
	next := bindsource.With(cluster.WithVolumes(old, volumes), bindsource.Report(sources))
	if !maps.Equal(next.Engine.Labels, old.Engine.Labels) {
		c.commit(cluster.PatchNode(id, cluster.NodePatch{Description: &next}))
	}
}

// machineOf returns where a service's replica runs.
func (c *layoutCluster) machineOf(service string) *machine {
	var states []string
	for t := range c.Snapshot().TasksOfService(service) {
		if t.Wanted() && t.Running() {
			return c.machines[t.NodeID]
		}
		states = append(states, fmt.Sprint(t.Status.State, " ", t.Status.Err))
	}
	c.t.Fatalf("%s does not run: %q", service, states)
	return nil
}

func (c *layoutCluster) writeAll() (written []writtenFiles) {
	for s := range c.Snapshot().Services() {
		for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
			if !m.ReadOnly {
				w := writtenFiles{service: s.ID, mount: m, isExcluded: s.Spec.Labels[settings.BackupExclude.Label] == m.Target}
				c.machineOf(s.ID).write(&w)
				written = append(written, w)
			}
		}
	}
	return written
}

// backUp runs "backup --all".
func (c *layoutCluster) backUp() ([]byte, Result) {
	mux := http.NewServeMux()
	handle := func(route api.Route, f func(volumearchive.Leader, http.ResponseWriter, *http.Request) error) {
		mux.HandleFunc(string(route), func(w http.ResponseWriter, r *http.Request) {
			if err := f(c, w, r); err != nil {
				httpapi.WriteError(w, err)
			}
		})
	}
	handle(api.VolumeContents, volumearchive.Inspect)
	handle(api.ExportVolume, volumearchive.Export)
	handle(api.Backup, func(_ volumearchive.Leader, w http.ResponseWriter, _ *http.Request) error {
		return c.writeState(w)
	})
	handle(api.ImageVolumes, func(_ volumearchive.Leader, w http.ResponseWriter, _ *http.Request) error {
		return json.NewEncoder(w).Encode(map[string][]string{})
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	cl, err := daemonclient.New("tcp://"+server.Listener.Addr().String(), "test")
	must(c.t, err)
	defer cl.Close()
	var file bytes.Buffer
	options := Options{Secret: c.secret, Plain: true, File: "-", Stdout: &file, Stderr: io.Discard}
	result, err := All(c.t.Context(), cl, options)
	must(c.t, err)
	return file.Bytes(), result
}

func (c *layoutCluster) writeState(w io.Writer) error {
	snap := c.Snapshot()
	out, err := backup.NewWriter(w, c.secret, backup.Manifest{ClusterID: snap.Cluster().ID, Objects: backup.Count(snap)})
	if err != nil {
		return err
	}
	return (&raftstore.Export{Index: snap.Index(), Snapshot: snap}).Write(out.Put)
}

// move moves one volume to "b", or all that can move. It returns the command's notes, or its refusal.
func (c *layoutCluster) move(random *rand.Rand) (notes []string, refusal error) {
	ctx, cancel := context.WithCancel(c.t.Context())
	coordinator := volumetransfer.New(volumetransfer.Config{
		Store: c, Nodes: withoutImages{volumecopy.Client{Dial: c.Dial}}, IDs: c.IDs(), Logger: noLog, Now: time.Now,
	})
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = coordinator.Run(ctx) })
	c.settle()
	var plans api.TransferPlans
	if names := slices.Sorted(maps.Keys(c.machines["a"].engine.allVolumes())); len(names) == 0 || random.IntN(3) == 0 {
		plans, refusal = coordinator.MoveAll(ctx, "a", false)
	} else {
		plans, refusal = coordinator.Move(ctx, pick(random, names...), api.TransferRequest{Node: "b"})
	}
	for _, plan := range plans.Plans {
		var status api.Transfer
		wait.For(c.t, "the move has ended", func() bool {
			c.settle()
			status, _ = coordinator.Status(ctx, plan.ID)
			return status.Ended
		})
		if status.Error != "" {
			c.t.Errorf("the move was accepted, and failed: %s", status.Error)
		}
	}
	c.settle()
	return plans.Notes, refusal
}

type withoutImages struct{ volumecopy.Client }

func (withoutImages) PullImage(context.Context, string, volumecopy.Image) error { return nil }

func (c *layoutCluster) commit(changes ...cluster.Change) {
	c.t.Helper()
	_, err := c.Propose(c.t.Context(), &cluster.Txn{Time: time.Now(), Changes: changes})
	must(c.t, err)
}

// The methods below implement [volumetransfer.Store] and [volumearchive.Leader].

func (c *layoutCluster) IDs() cluster.IDs { return cluster.RandomIDs(cryptorand.Reader) }

func (c *layoutCluster) Dial(_ context.Context, node string) (net.Conn, error) {
	return net.Dial("tcp", c.machines[node].address)
}

func (c *layoutCluster) Snapshot() *cluster.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Snapshot()
}

func (c *layoutCluster) Read(context.Context) (*cluster.Snapshot, error) { return c.Snapshot(), nil }

func (c *layoutCluster) Update(ctx context.Context, f func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	txn, err := f(c.Snapshot())
	if err != nil {
		return 0, err
	}
	return c.Propose(ctx, txn)
}

func (c *layoutCluster) Propose(_ context.Context, txn *cluster.Txn) (uint64, error) {
	if txn == nil || len(txn.Changes) == 0 {
		return 0, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	events, err := c.state.Apply(txn, c.state.Index()+1)
	for _, event := range events {
		c.planner.Observe(event)
	}
	return c.state.Index(), err
}
