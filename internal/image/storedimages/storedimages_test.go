package storedimages

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// world has the manager m, which is amd64, and the worker w, which is arm64.
type world struct {
	*cluster.State
	t   *testing.T
	now time.Time
}

func newWorld(t *testing.T) *world {
	w := &world{cluster.NewState(), t, time.Unix(1e9, 0)}
	w.addNode("m", swarm.NodeRoleManager, "x86_64")
	w.addNode("w", swarm.NodeRoleWorker, "aarch64")
	return w
}

func (w *world) addNode(id string, role swarm.NodeRole, architecture string) {
	n := &cluster.Node{}
	n.ID, n.Spec.Role, n.Description.Platform = id, role, swarm.Platform{OS: "linux", Architecture: architecture}
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(n)}})
}

func (w *world) apply(txn *cluster.Txn) {
	w.t.Helper()
	if _, err := w.Apply(txn, w.Snapshot().Index()+1); err != nil {
		w.t.Fatal(err)
	}
}

func id(n int) string { return "sha256:" + strings.Repeat(fmt.Sprintf("%02d", n), 32) }

func (w *world) push(n int, names ...string) []string {
	w.now = w.now.Add(time.Second)
	img := cluster.Image{ID: id(n), Holders: []string{"m"}}
	img.Platforms = []swarm.Platform{{OS: "linux", Architecture: "amd64"}}
	txn, notes := Record(w.Snapshot(), img, names, w.now)
	w.apply(txn)
	return notes
}

func service(image string, constraints ...string) *cluster.Service {
	svc := &cluster.Service{}
	svc.ID, svc.Spec.Name = "web", "web"
	svc.Spec.TaskTemplate = swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Image: image}, Placement: &swarm.Placement{Constraints: constraints},
	}
	return svc
}

func (w *world) run(image string) {
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(service(image))}})
}

func TestPin(t *testing.T) {
	w := newWorld(t)
	w.push(1, "app:latest")
	w.push(2, "app:latest", "10.0.0.1:5000/shop:1")
	const app, shop = "miniswarm.internal/app:latest@", "miniswarm.internal/10.0.0.1-5000/shop:1"
	for _, c := range []struct{ image, running, constraint, want string }{
		{image: "app", want: app + id(2)},
		{image: "docker.io/library/app:latest", want: app + id(2)},
		{image: "miniswarm.internal/app", want: app + id(2)},
		{image: "app:latest@" + id(1), want: app + id(1)},
		{image: "app@" + id(1), want: app + id(1)},
		{image: "app:latest@" + id(9), want: "app:latest@" + id(9)},
		{image: "other@" + id(1), want: "other@" + id(1)},
		{image: "app:2", want: "app:2"},
		{image: "10.0.0.1:5000/shop:1", want: shop + "@" + id(2)},
		{image: shop, want: shop + "@" + id(2)},
		{image: "app:latest", running: "app:latest", want: "app:latest"},
		{image: "app:latest", running: app + id(1), want: app + id(2)},
		{image: "miniswarm.internal/app:2", want: "the cluster keeps no image miniswarm.internal/app:2"},
		{
			image: "app", constraint: "node.id==w",
			want: "image 10.0.0.1:5000/shop:1 is for linux/amd64, but the service's nodes are linux/arm64",
		},
		{image: "app", constraint: "node.id==later", want: app + id(2)},
	} {
		given := service(c.image, strings.Fields(c.constraint)...)
		spec := given.Spec
		err := Pin(w.Snapshot(), &spec, service(c.running))
		got := spec.TaskTemplate.ContainerSpec.Image
		if err != nil {
			got = err.Error()
		} else if Internal(got) != (len(spec.TaskTemplate.Placement.Platforms) == 1) {
			t.Errorf("%+v: got the platforms %v", c, spec.TaskTemplate.Placement.Platforms)
		}
		if got != c.want || given.Spec.TaskTemplate.ContainerSpec.Image != c.image {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestNoSpecNamesARemovedImage(t *testing.T) {
	w := newWorld(t)
	w.push(1, "app:1")
	svc := service(cluster.KeptRef("app:1", id(1)))
	preconditions, err := Require(w.Snapshot(), &svc.Spec)
	if err != nil {
		t.Fatal(err)
	}
	removal, _, _ := Remove(w.Snapshot(), "app:1", w.now)
	w.apply(removal)
	creation := &cluster.Txn{Guards: preconditions, Changes: []cluster.Change{cluster.CreateOf(svc)}}
	if _, err := w.Apply(creation, w.Snapshot().Index()+1); !cluster.Retryable(err) {
		t.Errorf("a service was stored after its image had gone: %v", err)
	}
	if _, err := Require(w.Snapshot(), &svc.Spec); err == nil {
		t.Error("a missing image is accepted")
	}
	if preconditions, _ := Require(w.Snapshot(), &service("nginx").Spec); preconditions != nil {
		t.Error("an ordinary service has a guard that older managers cannot read")
	}
}

func TestExpired(t *testing.T) {
	w := newWorld(t)
	w.push(50) // a project's files
	w.push(51, "web:1")
	w.push(52, "web:1")
	w.push(53, "web:1")
	w.run(cluster.KeptRef("web:1", id(51)))
	for i := range retainedTags + 1 {
		notes := w.push(i, fmt.Sprint("app:", i))
		if said := strings.Contains(strings.Join(notes, ""), "removes app:0 "); said != (i == retainedTags) {
			t.Errorf("push %d has the notes %q", i, notes)
		}
	}
	for after, want := range map[time.Duration][]string{0: nil, replacedGrace: {id(52)}, grace: {id(0), id(50), id(52)}} {
		var got []string
		for _, img := range Expired(w.Snapshot(), w.now.Add(after)) {
			got = append(got, img.ID)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("after %s: got %v, want %v", after, got, want)
		}
	}
}

func TestNothingExpiresUnderADeployment(t *testing.T) {
	w := newWorld(t)
	w.push(50) // a project's files
	w.push(51, "web:1")
	w.push(52, "web:1")
	for _, c := range []struct {
		release cluster.Release
		want    int
	}{
		{cluster.Release{ID: "dead", State: cluster.ReleaseInterrupted}, 2},
		{cluster.Release{ID: "waits", State: cluster.ReleaseDeploying}, 0},
	} {
		w.apply(&cluster.Txn{Time: w.now, Changes: []cluster.Change{cluster.CreateOf(&c.release)}})
		if got := len(Expired(w.Snapshot(), w.now.Add(3*grace))); got != c.want {
			t.Errorf("beside a release that is %s, %d images expire, want %d", c.release.State, got, c.want)
		}
	}
}

func TestImageOfADeploymentOutlastsItsName(t *testing.T) {
	w := newWorld(t)
	txn, _ := Record(w.Snapshot(), cluster.Image{ID: id(1), ForDeployment: true}, []string{"web:1"}, w.now)
	w.apply(txn)
	w.push(2, "web:1")
	if got := len(Expired(w.Snapshot(), w.now.Add(grace/2))); got != 0 {
		t.Errorf("%d images expire", got)
	}
}

func TestImageNamedAfterItsServiceGoesWithItsStack(t *testing.T) {
	for _, c := range []struct {
		name, pushes string // h is by hand, d by a deployment
		goes         bool
	}{
		{"pr1_web:latest", "d", true}, {"pr1_web:latest", "dd", true}, {"pr1_web:latest", "h", false},
		{"pr1_web:latest", "hdd", false}, {"pr1_web:latest", "dh", false},
		{"app:latest", "d", false}, {"my_app:1", "d", false}, {"team/my_app:latest", "d", false},
	} {
		w := newWorld(t)
		m := *w.Snapshot().Node("m")
		m.Description = cluster.WithFeatureLevel(m.Description, cluster.CurrentFeatureLevel)
		w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.UpdateOf(&m)}})
		for _, by := range c.pushes {
			txn, _ := Record(w.Snapshot(), cluster.Image{ID: id(1), ForDeployment: by == 'd'}, []string{c.name}, w.now)
			w.apply(txn)
		}
		if goes := len(Expired(w.Snapshot(), w.now.Add(grace))) > 0; goes != c.goes {
			t.Errorf("%+v: got %v", c, goes)
		}
	}
}

func TestEverNewTagsOfOneImageStayBounded(t *testing.T) {
	w := newWorld(t)
	w.push(1, "other:1")
	for i := range 2 * maxNames {
		w.push(1, fmt.Sprint("app:", i))
	}
	if got := len(w.Snapshot().Image(id(1)).Names); got != maxNames+1 {
		t.Errorf("the image has %d names, want %d", got, maxNames+1)
	}
	for _, name := range []string{"other:1", fmt.Sprint("app:", 2*maxNames-retainedTags)} {
		if img, _ := Find(w.Snapshot(), name); img == nil {
			t.Errorf("%s is gone, though it is among the newest tags of its name", name)
		}
	}
}

func TestRemove(t *testing.T) {
	w := newWorld(t)
	w.push(1, "app:1")
	w.push(2, "app:1", "app:2")
	w.push(3, "web:1")
	w.run(cluster.KeptRef("web:1", id(3)))
	for _, step := range [][2]string{
		{"app:1", "{[app:1] [] []}"},
		{"app:1", "no such image"}, // the name does not return to the image before
		{"app:2", "{[app:2] [" + id(2) + "] []}"},
		{"0303", "cannot remove image 0303: it is used by web"},
		{"web:1", "{[web:1] [] [The name is free, but image 030303030303 stays while it is needed: it is used by web"},
		{"web:1", "no such image"},
		{"web:1@" + id(3), "cannot remove image"},
		{"01", "no such image"},
		{"0101", "{[] [" + id(1) + "] []}"},
	} {
		txn, removed, err := Remove(w.Snapshot(), step[0], w.now)
		if got := fmt.Sprint(removed, err); !strings.Contains(got, step[1]) {
			t.Fatalf("%s: got %s, want %s", step[0], got, step[1])
		}
		if err == nil {
			w.apply(txn)
		}
	}
}

func TestNameGoesBackToItsRegistry(t *testing.T) {
	const name = "registry:5000/app:1"
	w := newWorld(t)
	w.push(1, name, "app:1")
	kept := cluster.KeptRef(name, id(1))
	w.run(kept)
	for image, want := range map[string]bool{name: true, name + "@" + id(1): true, kept: false, "app:1": false} {
		notes := Notes(w.Snapshot(), &service(image).Spec, service(kept))
		if strings.Contains(fmt.Sprint(notes), "'miniswarm image rm "+name+"'") != want || !want && notes != nil {
			t.Errorf("%s: got the notes %q", image, notes)
		}
	}
	if notes := Notes(w.Snapshot(), &service(kept).Spec, nil); notes != nil {
		t.Errorf("an image that was just built has the notes %q", notes)
	}
	for _, name := range []string{"app:1", name} {
		txn, _, err := Remove(w.Snapshot(), name, w.now)
		if err != nil {
			t.Fatal(err)
		}
		w.apply(txn)
	}
	spec := service(name).Spec
	if err := Pin(w.Snapshot(), &spec, service(kept)); err != nil || spec.TaskTemplate.ContainerSpec.Image != name {
		t.Errorf("got %s, %v", spec.TaskTemplate.ContainerSpec.Image, err)
	}
	if len(Expired(w.Snapshot(), w.now.Add(grace))) != 0 {
		t.Error("the image expires while a service has it")
	}
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.RemoveSeen(w.Snapshot().Service("web"))}})
	if len(Expired(w.Snapshot(), w.now.Add(grace))) != 1 {
		t.Error("the image stays without a name and a service")
	}
}

func TestNeeded(t *testing.T) {
	for image, want := range map[string][]string{
		"nginx:1@" + id(1):              {"nginx@" + id(1), id(1), "nginx:1"},
		"docker.io/library/redis":       {"redis:latest"},
		cluster.KeptRef("app:1", id(2)): {id(2)},
	} {
		w := newWorld(t)
		w.run(image)
		asked := []string{"nginx@" + id(1), id(1), "nginx:1", "nginx:2", "nginx:1@" + id(3), "redis:latest", id(2)}
		if got := Needed(w.Snapshot(), asked); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", image, got, want)
		}
	}
}

func TestLastHolderIsNotDemoted(t *testing.T) {
	w := newWorld(t)
	w.addNode("new", swarm.NodeRoleManager, "x86_64")
	w.push(1, "app:1")
	demote := func(dead string) error {
		return CheckDemotion(w.Snapshot(), w.Snapshot().Node("m"), func(id string) bool { return id != dead })
	}
	if err := demote("m"); err != nil {
		t.Errorf("a dead manager cannot be demoted: %v", err)
	}
	if demote("") == nil {
		t.Error("the only holder may be demoted")
	}
	img := *w.Snapshot().Image(id(1))
	img.Holders = []string{"m", "new"}
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.UpdateOf(&img)}})
	if err := demote(""); err != nil {
		t.Error(err)
	}
	if demote("new") == nil {
		t.Error("the only reachable holder may be demoted")
	}
}

// Every accepted name makes a valid reference in a spec.
func FuzzName(f *testing.F) {
	for _, name := range []string{"app", "Host.example:5000/a/b:T", "[::1]:5000/a", "miniswarm.internal/a", "A", "a@b"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, typed string) {
		if name, err := Name(typed); err == nil {
			if _, err := reference.ParseNormalizedNamed(cluster.KeptRef(name, id(1))); err != nil {
				t.Errorf("%q: %v", typed, err)
			}
		}
	})
}

func TestRemoveWhileTasksStop(t *testing.T) {
	w := newWorld(t)
	w.push(1, "web:1", "init:1")
	task := &cluster.Task{}
	task.ID, task.ServiceID, task.Status.State = "t", "removed", swarm.TaskStateRunning
	task.Spec = service(cluster.KeptRef("web:1", id(1))).Spec.TaskTemplate
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(task)}})
	for _, ref := range []string{"web:1", "init:1", "0101"} {
		txn, removed, err := Remove(w.Snapshot(), ref, w.now)
		got := fmt.Sprint(removed, err)
		if !strings.Contains(got, "still stopping") || strings.Contains(got, "first") ||
			(err != nil) != (ref == "0101") {
			t.Fatalf("%s: got %s", ref, got)
		}
		if err == nil {
			w.apply(txn)
		}
	}
}

func TestRemoveNamesAOneOffTask(t *testing.T) {
	w := newWorld(t)
	w.push(1, "web:1")
	task := &cluster.Task{OneOff: &cluster.OneOff{ServiceID: "s"}}
	task.ID, task.Status.State = "t1", swarm.TaskStateRunning
	task.Spec = service(cluster.KeptRef("web:1", id(1))).Spec.TaskTemplate
	w.apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(task)}})
	if _, _, err := Remove(w.Snapshot(), "0101", w.now); !strings.Contains(fmt.Sprint(err), "task stop t1") {
		t.Errorf("got %v", err)
	}
}
