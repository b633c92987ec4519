package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestRollbackChoosesItsRelease(t *testing.T) {
	s := newShop(t)
	s.expectRefusal(api.RollbackRequest{}, "stack shop not found")
	s.write(service("web", "app:1"))
	s.expectRefusal(api.RollbackRequest{}, "no history yet")
	s.deploy(service("web", "app:1"))
	s.expectRefusal(api.RollbackRequest{}, "no earlier release")
	s.expectRefusal(api.RollbackRequest{To: 7}, "no release 7")
	for _, image := range []string{"app:2", "bad", "app:4", "bad"} {
		s.deploy(service("web", image))
	}
	for _, want := range []string{"app:4", "app:2", "app:1"} {
		s.rollBack(0)
		s.expectRunning("web " + want)
	}
	s.expectRefusal(api.RollbackRequest{}, "no release before 1 that succeeded")
	s.rollBack(4)
	s.expectRunning("web app:4")
	if response := s.rollBack(4); response.Release != nil {
		t.Errorf("a rollback that changes nothing is release %d", response.Release.Number)
	}
	s.expectHistory("1", "2", "3 failed", "4", "5 failed",
		"6 succeeded (rollback to 4) web: image app:4", "7", "8", "9")
}

func TestRollbackLeavesOtherDeploymentsAlone(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	first := s.begin()
	s.write(service("web", "bad"))
	s.deploy(service("web", "app:2"))
	s.report(first, cluster.ReleaseFailed, true)
	s.expectRefusal(api.RollbackRequest{Undo: first}, "another deployment")
}

func TestRollbackMovesDomainsBack(t *testing.T) {
	s := newShop(t)
	at := func(domain string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels[cluster.LabelDomain] = domain }
	}
	s.deploy(service("a", "app:1", at("shop.example.com:80")), service("b", "app:1"))
	s.deploy(service("a", "app:1"), service("b", "app:1", at("shop.example.com:80")))
	s.write(service("b", "app:1"))
	s.deploy(service("a", "app:1", port(80)), service("b", "app:1"))
	s.rollBack(2)
	notes := strings.Join(s.rollBack(1).Notes, "\n")
	if !cluster.HasDomain(s.service("a").Spec.Labels) || cluster.HasDomain(s.service("b").Spec.Labels) {
		t.Errorf("a has the labels %v, and b %v", s.service("a").Spec.Labels, s.service("b").Spec.Labels)
	}
	if !strings.Contains(notes, "shop_a: no certificate is ordered for shop.example.com") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestRollbackAddsAndRemovesServicesAndExchangesPorts(t *testing.T) {
	s := newShop(t)
	back := &cluster.Network{}
	back.ID, back.Spec = "back1", specs.Network(network.CreateRequest{
		Name:          "shop_back",
		CreateOptions: network.CreateOptions{Driver: "overlay", Labels: map[string]string{cluster.LabelStack: "shop"}},
	})
	s.must(s.Commit(cluster.CreateOf(back)))
	onBack := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "back1"}}
	}
	s.deploy(service("a", "app:1", port(81)), service("b", "app:1", port(82)), service("db", "db:1"),
		service("old", "app:1", port(83), onBack))
	id := s.begin()
	s.remove("old")
	s.must(s.Commit(cluster.RemoveOf(back)))
	s.write(service("a", "app:1"))
	s.pass(1)
	s.finish(id, service("b", "app:1", port(81)), service("a", "app:1", port(82)), service("new", "app:1", port(83)))
	s.write(service("db", "db:1", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }))
	s.pass(20)
	db := s.taskIDs("db")

	s.rollBack(0)
	s.expectRunning("a app:1", "b app:1", "db db:1", "old app:1")
	s.expectHistory("1", "2", "3 succeeded (rollback to 1) a, b: ports; old: added; new: removed")
	for key, want := range map[string]uint32{"a": 81, "b": 82, "old": 83} {
		if got := s.service(key).Endpoint.Ports; len(got) != 1 || got[0].PublishedPort != want {
			t.Errorf("%s has the ports %v, want %d", key, got, want)
		}
	}
	n := s.Snapshot().NetworkNamed("shop_back")
	if n == nil || s.service("old").Spec.TaskTemplate.Networks[0].Target != n.ID {
		t.Error("the network is not back")
	}
	if !slices.Equal(db, s.taskIDs("db")) {
		t.Error("the unchanged service was restarted")
	}
}

func TestRollbackIsRefusedAsAWhole(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1", port(80)))
	s.deploy(service("web", "app:2"))
	s.write(service("other", "app:1", port(80), func(s *swarm.ServiceSpec) { s.Labels = nil }))
	s.expectRefusal(api.RollbackRequest{}, "release 1 of stack shop: service shop_web: port '80' is already in use")
}

func TestRollbackRunsNothingAgain(t *testing.T) {
	nightly := func(s *swarm.ServiceSpec) { s.Labels[cluster.LabelSchedule] = "0 3 * * *" }
	for _, next := range []string{"once:2", "bad"} {
		s := newShop(t)
		s.deploy(service("web", "app:1"), service("migrate", "once:1", noRestart), service("job", "once:1", job),
			service("gone", "once:1", job), service("backup", "once:1", job, nightly))
		id := s.begin()
		s.remove("gone")
		s.finish(id, service("web", "app:2"), service("migrate", next, noRestart), service("job", next, job),
			service("backup", "once:2", job, nightly))
		tasks := func() []string { return slices.Concat(s.taskIDs("migrate"), s.taskIDs("job"), s.taskIDs("backup")) }
		before := tasks()

		notes := strings.Join(s.rollBack(0).Notes, "\n")
		s.expectHistory("1 succeeded", "2", "3 succeeded (rollback to 1) backup: image once:1; web: image app:1 |")
		if !slices.Equal(before, tasks()) || s.service("gone") != nil {
			t.Errorf("%s: something has run again", next)
		}
		for _, want := range []string{"shop_migrate is not run again", "shop_job is not run", "shop_gone is not"} {
			if !strings.Contains(notes, want) {
				t.Errorf("the notes lack %q:\n%s", want, notes)
			}
		}
	}
}

// A worker whose new version quits with 0 looks like a migration, but the release before knows better.
func TestRollbackBringsBackAWorkerThatQuit(t *testing.T) {
	s := newShop(t)
	s.deploy(service("worker", "app:1", noRestart))
	s.deploy(service("worker", "once:1", noRestart))
	s.rollBack(0)
	s.expectRunning("worker app:1")
}

func TestRollbackBringsBackAWorkerThatQuitInAnEarlierRelease(t *testing.T) {
	for _, byHand := range []bool{false, true} {
		s := newShop(t)
		s.deploy(service("worker", "once:1", noRestart))
		if fixed := service("worker", "app:2", noRestart); byHand {
			s.write(fixed)
			s.pass(60)
		} else {
			s.deploy(fixed)
		}
		s.deploy(service("worker", "bad", noRestart))
		s.rollBack(0)
		s.expectRunning("worker app:2")
	}
}

func TestCommandUndoesItsReleaseThoughItsLastReportWasLost(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	id := s.begin()
	s.write(service("web", "bad"))
	s.pass(10)
	stack := s.stack()
	_, err := stack.RollBack(api.RollbackRequest{Undo: id}, s.IDs())
	s.must(err)
	s.commit(stack.Txn())
	s.pass(60)
	s.expectHistory("1 succeeded", "2 failed () web: image bad", "3 succeeded (rollback to 1)")
	if !s.stack().newest().OnFailure {
		t.Error("the rollback counts as the user's, so nobody is told of it")
	}
	if s.deploy(service("web", "app:1")); s.stack().newest().OnFailure {
		t.Error("deploying the old files again does not end the problem")
	}
	s.deploy(service("web", "app:2"))
	if s.rollBack(0); s.stack().newest().OnFailure {
		t.Error("the user's rollback counts as a failure")
	}
}

func TestRollbackNamesAnImageThatNoManagerHas(t *testing.T) {
	for want, holders := range map[bool][]string{true: nil, false: {"manager"}} {
		s := newShop(t)
		img := &cluster.Image{ID: "sha256:" + strings.Repeat("a", 64), Holders: holders}
		img.Platforms = []swarm.Platform{{OS: "linux"}}
		s.must(s.Commit(cluster.CreateOf(img)))
		s.deploy(service("web", cluster.KeptRef("app:1", img.ID)))
		s.deploy(service("web", "app:2"))
		if notes := s.rollBack(1).Notes; strings.Contains(strings.Join(notes, "\n"), "no manager has") != want {
			t.Errorf("with the holders %q, the notes are %q", holders, notes)
		}
	}
}

func TestRollbackAfterAServiceWentBackByItself(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1", goesBack), service("worker", "app:1"))
	s.deploy(service("web", "bad", goesBack), service("worker", "app:2"))
	web := s.taskIDs("web")
	s.rollBack(0)
	s.expectRunning("web app:1", "worker app:1")
	s.expectHistory("1", "2 failed () web: image bad; worker: image app:2 | service shop_web: its update failed",
		"3 succeeded (rollback to 1)")
	if !slices.Equal(web, s.taskIDs("web")) || s.service("web").UpdateStatus != nil {
		t.Errorf("web was restarted, or has the status %+v", s.service("web").UpdateStatus)
	}
}

func TestRollbackKeepsTheAutoscaledCount(t *testing.T) {
	s := newShop(t)
	scaled := func(s *swarm.ServiceSpec) { s.Labels[cluster.LabelAutoscale] = "min=1,max=9,cpu=1" }
	s.deploy(service("web", "app:1", scaled))
	s.deploy(service("web", "app:2", scaled))
	web := *s.service("web")
	replicas(3)(&web.Spec)
	s.must(s.Commit(cluster.UpdateOf(&web)))
	s.rollBack(0)
	if n := settings.Replicas(&s.service("web").Spec); n != 3 {
		t.Errorf("%d replicas, want 3", n)
	}
	s.expectHistory("1", "2", "3 succeeded (rollback to 1) web: image app:1 |")
}

func TestRollbackSendsEachLoginToItsRegistry(t *testing.T) {
	s := newShop(t)
	for _, image := range []string{"a.invalid/app:1", "b.invalid/app:2", "b.invalid/app:3"} {
		id := s.begin()
		s.write(service("web", image))
		web := *s.service("web")
		web.RegistryAuth = "for " + image
		s.must(s.Commit(cluster.UpdateOf(&web)))
		s.finish(id)
	}
	for _, want := range []string{"for b.invalid/app:3", "for a.invalid/app:1"} {
		if s.rollBack(0); s.service("web").RegistryAuth != want {
			t.Errorf("the login is %q, want %q", s.service("web").RegistryAuth, want)
		}
	}
}

func TestRollbackFindsTheNewestLoginOfARegistry(t *testing.T) {
	for name, last := range map[string]func(*shop){
		"another registry": func(s *shop) { s.write(service("web", "b.invalid/app:3")) },
		"removed":          func(s *shop) { s.must(s.Commit(cluster.RemoveOf(s.service("web")))) },
	} {
		s := newShop(t)
		for _, image := range []string{"a.invalid/app:1", "a.invalid/app:2"} {
			id := s.begin()
			s.write(service("db", "db:1"))
			s.write(service("web", image))
			web := *s.service("web")
			web.RegistryAuth = "for " + image
			s.must(s.Commit(cluster.UpdateOf(&web)))
			s.finish(id)
		}
		id := s.begin()
		last(s)
		s.finish(id)
		if s.rollBack(1); s.service("web").RegistryAuth != "for a.invalid/app:2" {
			t.Errorf("%s: the login is %q", name, s.service("web").RegistryAuth)
		}
	}
}

func TestRollbackRestoresOnlyTheStacksSecrets(t *testing.T) {
	s := newShop(t)
	for _, version := range []string{"1", "2"} {
		id, spec := s.begin(), service("web", "app:1")
		for name, stack := range map[string]string{"own": "shop", "shared": ""} {
			v := contentversions.Version{Kind: cluster.KindSecret, ID: name + version}
			v.Spec.Name, v.Spec.Labels = name, map[string]string{cluster.LabelStack: stack}
			s.must(s.Commit(contentversions.MakeCurrent(s.Snapshot(), v)...))
		}
		for _, name := range []string{"own", "shared"} {
			c := spec.TaskTemplate.ContainerSpec
			c.Secrets = append(c.Secrets, &swarm.SecretReference{
				SecretID: name + version, SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: name},
			})
		}
		s.finish(id, spec)
	}
	notes := s.rollBack(0).Notes
	for i, want := range []string{"own1", "shared2"} {
		ref := s.service("web").Spec.TaskTemplate.ContainerSpec.Secrets[i]
		if v, _ := contentversions.Current(s.Snapshot(), cluster.KindSecret, ref.SecretName); ref.SecretID != want ||
			v.ID != want {
			t.Errorf("the service has %s, and %s is current; want %s", ref.SecretID, v.ID, want)
		}
	}
	if len(notes) != 1 || !strings.Contains(notes[0], "secret shared keeps its current content") {
		t.Errorf("notes: %q", notes)
	}
}

func TestRollbackAfterAFailedOneOffService(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"), service("init", "once:1", noRestart))
	s.deploy(service("init", "bad", noRestart))
	before := s.taskIDs("init")
	for _, to := range []int{0, 1} { // the second one is no news
		response := s.rollBack(to)
		if !slices.Equal(response.Unrestored, []string{"shop_init"}) || !slices.Equal(before, s.taskIDs("init")) ||
			!strings.Contains(strings.Join(response.Notes, " "), "keeps its failed definition") {
			t.Errorf("the response is %+v", response)
		}
		s.expectHistory("1 succeeded", "2 failed () init: image bad", "3 succeeded (rollback to 1)  |")
	}
}

func TestRollbackNamesTheReplicaDataThatItRisks(t *testing.T) {
	onManager := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==manager"}}
	}
	for want, first := range map[string]func(*swarm.ServiceSpec){
		"move the replica": onManager, "as an outdated volume": replicas(1), "[]": replicas(2),
	} {
		s := newShop(t)
		s.deploy(service("cache", "app:1", first))
		s.deploy(service("cache", "app:2", replicas(2)))
		for task := range s.Snapshot().Tasks() {
			withData := *task
			withData.Labels = map[string]string{replicadata.LabelPaths: "/data", replicadata.LabelWritten: "/data"}
			s.must(s.Commit(cluster.UpdateOf(&withData)))
		}
		if notes := fmt.Sprint(s.rollBack(0).Notes); !strings.Contains(notes, want) {
			t.Errorf("the notes are %s, want %q", notes, want)
		}
	}
}

func TestARepeatedRollbackGetsAnOutcome(t *testing.T) {
	for _, to := range []int{0, 1} {
		s := newShop(t)
		s.deploy(service("web", "app:1"))
		s.deploy(service("web", "app:2"))
		stack := s.stack()
		first, err := stack.RollBack(api.RollbackRequest{To: to, InOrder: true}, s.IDs())
		s.must(err)
		s.commit(stack.Txn())
		s.report(first.Release.ID, cluster.ReleaseInterrupted, true)
		s.rollBack(to)
		s.deploy(service("web", "bad"))
		s.rollBack(0)
		s.expectRunning("web app:1")
	}
}
