package admit

import (
	"errors"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

type (
	objects = []cluster.Object
	changes = []cluster.Change
	labels  = map[string]string
	edit    = func(*cluster.Service)
)

// key is the deploy key of all tests.
var key = &cluster.Grant{
	ID: "key", Name: "ci", Stacks: []string{"shop"}, Ports: []string{"8080/tcp"}, MaxReplicas: 10, MaxBytes: 100,
	Domains: []string{"shop.test", "*.apps.test", "shared.test/shop"},
}

// snapshotOf returns a cluster with the manager m and the worker w. The objects are added, or replace those with their
// ids.
func snapshotOf(more ...cluster.Object) *cluster.Snapshot {
	state := cluster.NewState()
	for _, o := range append(objects{owning(nil), manager("m"), worker(cluster.CurrentFeatureLevel)}, more...) {
		state.Restore(o)
	}
	return state.Snapshot()
}

// owning returns the cluster with these stacks recorded for volumes.
func owning(volumes labels) *cluster.Cluster {
	return &cluster.Cluster{
		ClusterInfo:  swarm.ClusterInfo{ID: "cluster"},
		FeatureLevel: cluster.CurrentFeatureLevel, Grants: []cluster.Grant{*key}, VolumeOwners: volumes,
	}
}

// worker returns the node w. Like a manager, it has 100 of each resource.
func worker(level cluster.FeatureLevel, volumes ...string) *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Spec.Role = "w", swarm.NodeRoleWorker
	n.Description.Resources = swarm.Resources{NanoCPUs: 100, MemoryBytes: 100}
	var report []cluster.NodeVolume
	for _, name := range volumes {
		report = append(report, cluster.NodeVolume{Name: name})
	}
	n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(n.Description, level), report)
	return n
}

func manager(id string) *cluster.Node {
	n := worker(cluster.CurrentFeatureLevel)
	n.ID, n.Spec.Role = id, swarm.NodeRoleManager
	return n
}

// named puts an object into the stack with which its name begins. Without an underscore, it is in none.
func named(name string) swarm.Annotations {
	a := swarm.Annotations{Name: name, Labels: labels{}}
	if stack, _, ok := strings.Cut(name, "_"); ok {
		a.Labels[cluster.LabelStack] = stack
	}
	return a
}

func secret(name string) *cluster.Secret {
	return &cluster.Secret{Secret: swarm.Secret{ID: name, Spec: swarm.SecretSpec{Annotations: named(name)}}}
}

func config(name string) *cluster.Config {
	return &cluster.Config{Config: swarm.Config{ID: name, Spec: swarm.ConfigSpec{Annotations: named(name)}}}
}

func service(name string, edits ...edit) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Annotations = name, named(name)
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "nginx"}
	for _, edit := range append([]edit{replicas(1)}, edits...) {
		edit(s)
	}
	return s
}

// web and db are services of the key's stack, and blog is one of another stack.
func web(edits ...edit) *cluster.Service  { return service("shop_web", edits...) }
func db(edits ...edit) *cluster.Service   { return service("shop_db", edits...) }
func blog(edits ...edit) *cluster.Service { return service("blog_web", edits...) }

// released returns a release that has the service, as after a deployment by an administrator.
func released(s *cluster.Service) *cluster.Release {
	return &cluster.Release{
		ID: s.ID, Stack: StackOf(s), Number: 1, State: cluster.ReleaseSucceeded, Services: []swarm.ServiceSpec{s.Spec},
	}
}

func taskOf(s *cluster.Service, slot int) *cluster.Task {
	t := &cluster.Task{ServiceAnnotations: s.Spec.Annotations}
	t.ID, t.ServiceID, t.Slot, t.Spec = "task", s.ID, slot, s.Spec.TaskTemplate
	t.Status.State = swarm.TaskStateRunning
	return t
}

func oneOff(s *cluster.Service) *cluster.Task {
	t := taskOf(s, 0)
	t.ServiceID, t.OneOff = "", &cluster.OneOff{ServiceID: s.ID}
	return t
}

// with changes an object, and returns it.
func with[T any](o *T, change func(*T)) *T {
	change(o)
	return o
}

func replicas(n uint64) edit {
	return func(s *cluster.Service) { s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func label(key, value string) edit { return func(s *cluster.Service) { s.Spec.Labels[key] = value } }
func inStack(stack string) edit    { return label(cluster.LabelStack, stack) }
func serves(domains string) edit   { return label(cluster.LabelDomain, domains) }
func allows(ranges string) edit    { return label(cluster.LabelDomainAllow, ranges) }
func password(name string) edit    { return label(cluster.LabelDomainPassword, name) }

func previously(before *cluster.Service) edit {
	return func(s *cluster.Service) { s.PreviousSpec = &before.Spec }
}

func inContainer(change func(*swarm.ContainerSpec)) edit {
	return func(s *cluster.Service) { change(s.Spec.TaskTemplate.ContainerSpec) }
}

func image(ref string) edit { return inContainer(func(c *swarm.ContainerSpec) { c.Image = ref }) }

func mounts(all ...mount.Mount) edit {
	return inContainer(func(c *swarm.ContainerSpec) { c.Mounts = append(c.Mounts, all...) })
}

func mountsSecret(id string) edit {
	return inContainer(func(c *swarm.ContainerSpec) {
		c.Secrets = append(c.Secrets, &swarm.SecretReference{SecretID: id, SecretName: id})
	})
}

func publishes(ports ...swarm.PortConfig) edit {
	return func(s *cluster.Service) { s.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: ports} }
}

func port(number uint32) edit { return publishes(swarm.PortConfig{PublishedPort: number}) }

// hostPath is something that only an administrator can deploy, so it locks a stored service.
var hostPath = mounts(mount.Mount{Type: mount.TypeBind, Source: "/etc"})

// setByKey records that the key has set a service's access restrictions.
func setByKey(s *cluster.Service) {
	s.GuardAuthors = cluster.GuardAuthors{
		cluster.LabelDomainAllow: cluster.GuardByKey, cluster.LabelDomainPassword: cluster.GuardByKey,
	}
}

// write returns the change that stores an object.
func write(snap *cluster.Snapshot, o cluster.Object) cluster.Change {
	if snap.Object(o.Kind(), o.ObjectID()) == nil {
		return cluster.CreateOf(o)
	}
	return cluster.UpdateOf(o)
}

// allowed is the verdict without a refusal. Others have the form "FIELD" or "FIELD: PART OF THE MESSAGE". The fields of
// a container have no prefix.
const allowed = ""

func expect(t *testing.T, name string, err error, verdict string) {
	t.Helper()
	field, text, _ := strings.Cut(verdict, ": ")
	refusal, isRefused := errors.AsType[*apierror.Error](err)
	switch {
	case verdict == allowed && err == nil:
	case verdict == allowed, !isRefused:
		t.Errorf("%s: got %v, want %q", name, err, verdict)
	case strings.TrimPrefix(refusal.Field, containerField) != field, !strings.Contains(refusal.Message, text):
		t.Errorf("%s: got %v, want %q", name, err, verdict)
	}
}

// writes is a table in which the key creates or updates one object.
type writes map[string]struct {
	stored  objects
	object  cluster.Object
	verdict string
}

func (table writes) check(t *testing.T) {
	t.Helper()
	for name, c := range table {
		snap := snapshotOf(c.stored...)
		_, err := Changes(snap, key, "", changes{write(snap, c.object)})
		expect(t, name, err, c.verdict)
	}
}

// transactions is a table in which the key asks for any changes.
type transactions map[string]struct {
	stored  objects
	changes changes
	verdict string
}

func (table transactions) check(t *testing.T) {
	t.Helper()
	for name, c := range table {
		_, err := Changes(snapshotOf(c.stored...), key, "", c.changes)
		expect(t, name, err, c.verdict)
	}
}

func removes(o cluster.Object) changes { return changes{cluster.RemoveOf(o)} }

// admitted returns the result for a service that the key may write.
func admitted(t *testing.T, stored objects, login string, s *cluster.Service) Result {
	t.Helper()
	snap := snapshotOf(stored...)
	result, err := Changes(snap, key, login, changes{write(snap, s)})
	if err != nil {
		t.Fatal(err)
	}
	return result
}
