package contentversions

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// world has the secret or config "key". The id of a version is its content.
type world struct {
	*cluster.State
	t    *testing.T
	kind cluster.Kind
}

func forBothKinds(t *testing.T, test func(*testing.T, world)) {
	for _, k := range kinds {
		t.Run(k.String(), func(t *testing.T) { test(t, world{cluster.NewState(), t, k}) })
	}
}

func (w world) commit(changes ...cluster.Change) {
	w.t.Helper()
	if _, err := w.Apply(&cluster.Txn{Changes: changes}, w.Index()+1); err != nil {
		w.t.Fatal(err)
	}
}

func (w world) set(stack, content string) {
	w.t.Helper()
	meta := swarm.Annotations{Name: "key", Labels: map[string]string{cluster.LabelStack: stack}}
	v := WithContent(w.Snapshot(), w.kind, swarm.ConfigSpec{Annotations: meta, Data: []byte(content)})
	if v.ID == "" {
		v.ID = content // a second object for the same content would conflict
	}
	w.commit(MakeCurrent(w.Snapshot(), v)...)
}

// want compares the versions, of which the one that the name finds has a star.
func (w world) want(want string) {
	w.t.Helper()
	var got []string
	for v := range Named(w.Snapshot(), w.kind, "key") {
		if found := w.Snapshot().Matches(w.kind, "key"); len(found) == 1 && found[0].ObjectID() == v.ID {
			v.Spec.Data = []byte(string(v.Spec.Data) + "*")
		}
		got = append(got, string(v.Spec.Data))
	}
	if got := strings.Join(got, " "); got != want {
		w.t.Fatalf("the versions are %q, want %q", got, want)
	}
}

func (w world) spec(id string) (spec swarm.ServiceSpec) {
	c := &swarm.ContainerSpec{Secrets: []*swarm.SecretReference{{SecretID: id, SecretName: "key"}}}
	if w.kind == cluster.KindConfig {
		c = &swarm.ContainerSpec{Configs: []*swarm.ConfigReference{{ConfigID: id, ConfigName: "key"}}}
	}
	spec.Name, spec.TaskTemplate.ContainerSpec = "web", c
	return spec
}

func idIn(spec swarm.ServiceSpec) string { return slices.Collect(References(&spec.TaskTemplate))[0].ID }

func TestTheNameGoesToTheLatestContent(t *testing.T) {
	forBothKinds(t, func(t *testing.T, w world) {
		w.set("", "a")
		w.set("", "b")
		w.want("a b*")
		w.set("", "b")
		w.want("a b*")
		w.set("", "a")
		w.want("a* b")
		spec := Of(w.Snapshot().Object(w.kind, "a")).Spec
		if WithContent(w.Snapshot(), w.kind, spec).ID != "a" {
			t.Error("the same content is a new version")
		}
		if spec.Templating = new(swarm.Driver); WithContent(w.Snapshot(), w.kind, spec).ID != "" {
			t.Error("a template is the same version as its text")
		}
	})
}

func TestRestore(t *testing.T) {
	forBothKinds(t, func(t *testing.T, w world) {
		w.set("shop", "a")
		w.set("shop", "b")
		release := []swarm.ServiceSpec{w.spec("a"), w.spec("a")}

		specs := slices.Clone(release)
		changes, err := Restore(w.Snapshot(), "other", specs)
		if err != nil || len(changes) > 0 || idIn(specs[0]) != "b" || idIn(specs[1]) != "b" {
			t.Errorf("an external one: %d changes, version %s, %v", len(changes), idIn(specs[0]), err)
		}
		if idIn(release[0]) != "a" {
			t.Fatal("the stored release was changed")
		}

		if changes, err = Restore(w.Snapshot(), "shop", release); err != nil {
			t.Fatal(err)
		}
		w.commit(changes...)
		w.want("a* b")
		if changes, err = Restore(w.Snapshot(), "shop", release); err != nil || len(changes) > 0 {
			t.Errorf("again: %d changes, %v", len(changes), err)
		}
		_, err = Restore(w.Snapshot(), "shop", []swarm.ServiceSpec{w.spec("gone")})
		if err == nil || !strings.Contains(err.Error(), "service web had in "+w.kind.String()+" key has been removed") {
			t.Errorf("removed content: %v", err)
		}
	})
}

func TestSweeperKeepsWhatIsNeeded(t *testing.T) {
	forBothKinds(t, func(t *testing.T, w world) {
		var s Sweeper
		sweep := func(want string) {
			t.Helper()
			if txn := s.Due(w.Snapshot(), time.Time{}); txn != nil {
				w.commit(txn.Changes...)
			}
			w.want(want)
		}
		sweep("")
		for _, content := range []string{"1release", "2task", "3previous", "4spec", "5nobody", "6current"} {
			w.set("", content)
		}
		svc, task := &cluster.Service{}, &cluster.Task{}
		svc.ID, svc.Spec, svc.PreviousSpec = "s", w.spec("4spec"), new(w.spec("3previous"))
		task.ID, task.Spec, task.Status.State = "t", w.spec("2task").TaskTemplate, swarm.TaskStateRunning
		task.DesiredState = swarm.TaskStateRunning
		release := &cluster.Release{ID: "r", Services: []swarm.ServiceSpec{w.spec("1release")}}
		w.commit(cluster.CreateOf(svc), cluster.CreateOf(task), cluster.CreateOf(release))
		sweep("1release 2task 3previous 4spec 6current*")

		// The replacement of an ended task may get its spec.
		w.commit(cluster.PatchTask("t", cluster.TaskPatch{Status: &swarm.TaskStatus{State: swarm.TaskStateShutdown}}))
		sweep("1release 2task 3previous 4spec 6current*")
		w.commit(cluster.PatchTask("t", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
		sweep("1release 3previous 4spec 6current*")

		w.commit(cluster.RemoveOf(svc), cluster.RemoveOf(release))
		late := s.Due(w.Snapshot(), time.Time{})
		w.commit(cluster.CreateOf(svc))
		if _, err := w.Apply(late, w.Index()+1); !cluster.Retryable(err) {
			t.Fatalf("a sweep that a new service has overtaken: %v", err)
		}
		sweep("3previous 4spec 6current*")
	})
}
