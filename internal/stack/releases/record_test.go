package releases

import (
	"fmt"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestLeaderFindsTheOutcome(t *testing.T) {
	nowhere := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==none"}}
	}
	global := func(s *swarm.ServiceSpec) { s.Mode.Global = &swarm.GlobalService{} }
	const added = "2 failed () x: added | service shop_x: "
	for want, spec := range map[string]swarm.ServiceSpec{
		"2 succeeded () web: image app:2, replicas 3 |":                     service("web", "app:2", replicas(3)),
		"2 succeeded () web: replicas 0 |":                                  service("web", "app:1", replicas(0)),
		"2 succeeded () job: added":                                         service("job", "once:1", job),
		"2 succeeded () migrate: added":                                     service("migrate", "once:1", noRestart),
		"2 succeeded () agent: added":                                       service("agent", "app:1", global),
		"2 failed () web: image bad | service shop_web: update paused":      service("web", "bad"),
		added + "a replica keeps failing":                                   service("x", "bad"),
		added + "a replica failed, and its restart":                         service("x", "bad", noRestart),
		added + "its replicas are stuck waiting to start: no suitable node": service("x", "app:1", nowhere),
		"2 failed () job: added | service shop_job: ":                       service("job", "bad", job),
	} {
		s := newShop(t)
		s.deploy(service("web", "app:1"))
		s.deploy(spec)
		s.expectHistory("1 succeeded () web: added", want)
	}
}

func TestServiceThatWentBackStaysInItsFailedRelease(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1", goesBack), service("worker", "app:1"))
	id := s.begin()
	s.write(service("web", "bad", goesBack), service("worker", "app:2"))
	s.pass(20) // no report has seen the spec
	s.report(id, cluster.ReleaseFailed, true)
	s.pass(120)
	s.expectRunning("web app:1", "worker app:2")
	s.deploy(service("web", "app:3", goesBack))
	s.expectHistory("1 succeeded", "2 failed () web: image bad; worker: image app:2", "3 succeeded () web: image app:3")
}

func TestFailedReleaseThatComesToWorkSucceeds(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "bad"))
	s.expectHistory("1 failed")
	s.must(s.SetBehavior(simulate.Behavior{Image: "bad", Do: simulate.Obey}))
	s.pass(30)
	s.expectHistory("1 failed")
	s.pass(60)
	s.expectHistory("1 succeeded")
}

func TestKilledCommand(t *testing.T) {
	for written, want := range map[bool]string{false: "2 interrupted () web: image app:2", true: "2 succeeded"} {
		s := newShop(t)
		s.deploy(service("web", "app:1"))
		id := s.begin()
		s.pass(30)
		s.write(service("web", "app:2"))
		s.report(id, cluster.ReleaseDeploying, written)
		s.pass(30)
		s.expectHistory("1 succeeded", "2 deploying")
		s.pass(20)
		s.expectHistory("1 succeeded", want)
		s.deploy(service("web", "app:2"))
		s.expectHistory("1 succeeded", "2 succeeded")
	}
}

func TestLateReportsChangeNothing(t *testing.T) {
	s := newShop(t)
	first := s.begin()
	s.write(service("web", "app:1"))
	s.report(first, cluster.ReleaseDeploying, true)
	second := s.begin()
	s.write(service("web", "app:2"))
	s.report(second, cluster.ReleaseSucceeded, true)
	s.report(first, cluster.ReleaseFailed, true)
	s.report(second, cluster.ReleaseDeploying, false)
	s.expectHistory("1 superseded () web: added", "2 succeeded () web: image app:2")
}

func TestHistoryKeepsTenRealReleasesAndTheLastSuccess(t *testing.T) {
	s := newShop(t)
	deploy := func(n int, state cluster.ReleaseState) {
		id := s.begin()
		s.write(service("web", fmt.Sprint("app:", n)))
		s.report(id, state, true)
	}
	expect := func(want ...int) {
		t.Helper()
		var got []int
		for r := range s.Snapshot().Releases() {
			got = append(got, r.Number)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("kept %v, want %v", got, want)
		}
	}
	for n := 1; n <= 12; n++ {
		deploy(n, cluster.ReleaseSucceeded)
		deploy(n, cluster.ReleaseSucceeded)
	}
	expect(3, 4, 5, 6, 7, 8, 9, 10, 11, 12)
	for n := 13; n <= 24; n++ {
		deploy(n, cluster.ReleaseFailed)
		deploy(n, cluster.ReleaseFailed)
	}
	expect(12, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24)
	deploy(24, cluster.ReleaseSucceeded)
	expect(16, 17, 18, 19, 20, 21, 22, 23, 24, 25)
}

func TestChangesByOtherCommandsAreRecorded(t *testing.T) {
	s := newShop(t)
	s.write(service("web", "app:1"))
	s.pass(10)
	s.deploy(service("web", "app:2"))
	s.write(service("web", "app:2", func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })) // is no change
	s.pass(20)
	s.deploy(service("web", "app:3"))
	s.write(service("web", "app:3", replicas(2)))
	s.pass(20)
	s.deploy(service("web", "app:3"))
	s.expectHistory("1 succeeded (made by other commands) web: added", "2 succeeded () web: image app:2",
		"3 succeeded () web: image app:3", "4 succeeded (made by other commands) web: replicas 2",
		"5 succeeded () web: replicas 1")
}

func TestHistoryGoesWithTheStack(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	s.deploy(service("web", "app:2"))
	s.remove("web")
	s.deploy(service("web", "app:3")) // before the leader has looked
	s.expectHistory("1 succeeded () web: added")

	// A deployment that prunes the only service and then fails can be taken back.
	id := s.begin()
	s.remove("web")
	s.report(id, cluster.ReleaseFailed, false)
	s.pass(5)
	s.rollBack(0)
	s.expectRunning("web app:3")

	s.remove("web")
	s.pass(1)
	if n := s.Snapshot().Len(cluster.KindRelease); n > 0 {
		t.Errorf("%d releases are left", n)
	}
}

func TestChangesNameNoValues(t *testing.T) {
	with := func(value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			c := s.TaskTemplate.ContainerSpec
			c.Image = "host:5000/app:1@sha256:0123456789" + value
			c.Env, c.Args = []string{"A=1", "KEY=" + value}, []string{value}
			c.Secrets = []*swarm.SecretReference{{SecretName: "key", SecretID: value}}
			c.Mounts, c.User = []mount.Mount{{Target: "/etc/app", Source: value}}, value
		}
	}
	before := []swarm.ServiceSpec{service("a", "", with("aaaa")), service("b", "", with("aaaa")), service("c", "")}
	after := []swarm.ServiceSpec{service("a", "", with("bbbb")), service("b", "", with("bbbb")), service("d", "")}
	want := []string{
		"a, b: image app:1@0123456789bb, env KEY, secret key, mount /etc/app, command, other settings",
		"d: added", "c: removed",
	}
	if got := describeChanges("shop", before, after); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReleasesFromTheFutureEnd(t *testing.T) {
	for written, want := range map[bool]string{false: "1 interrupted", true: "1 succeeded"} {
		s := newShop(t)
		id := s.begin()
		s.write(service("web", "app:1"))
		s.report(id, cluster.ReleaseDeploying, written)
		s.pass(10)
		for range 2 { // one look frees the stack, and the next finds the outcome
			s.settle(s.Now().AddDate(0, 0, -100))
		}
		s.expectHistory(want)
	}
}
