package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/lab"
)

const (
	// shopDataHost has the database and its backups.
	shopDataHost = "vm2"
	// releaseLimit is the time limit of a build or a deployment of the whole shop.
	releaseLimit = 5 * time.Minute
)

// shop is examples/shop on a cluster of its own. shopChapters has its story.
type shop struct {
	*testCluster
	dir      string // the owner's copy of examples/shop
	version  string // of the last deployment that succeeded
	customer *customer
	orders   []string // acknowledged in earlier chapters, as "ID|ITEM"
}

// newShop starts three managers. The lab's registry stands in for Docker Hub.
func newShop(t *testing.T) *shop {
	c := ownCluster(t, "shop", lab.Options{Nodes: 3, Managers: 3, Cluster: true})
	c.managers = []string{"vm1", "vm2", "vm3"}
	standIns := exec.CommandContext(t.Context(), "../../scripts/stand-ins.sh", c.Registry())
	if out, err := standIns.CombinedOutput(); err != nil {
		t.Fatalf("scripts/stand-ins.sh: %v\n%s", err, out)
	}
	s := &shop{testCluster: c.withEnv("HUB="+c.Registry(), "REGISTRY="+c.Registry()), dir: t.TempDir()}
	if err := os.CopyFS(s.dir, os.DirFS("../../examples/shop")); err != nil {
		t.Fatal(err)
	}
	s.waitAllReady(t)
	return s
}

// sites returns the addresses at which the site answers.
func (s *shop) sites() (addrs []string) {
	for _, h := range s.hosts {
		addrs = append(addrs, s.addr(h.Name, 8000))
	}
	return addrs
}

// write changes a file of the owner's copy.
func (s *shop) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// release runs a command on vm1 that may take long.
func (s *shop) release(t *testing.T, env string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), releaseLimit)
	defer cancel()
	return s.withEnv(env).Output(ctx, "vm1", argv...)
}

// build builds and pushes a version, as the example's README does.
func (s *shop) build(t *testing.T, version string) {
	t.Helper()
	image := s.Registry() + "/shop:" + version
	for _, argv := range [][]string{
		{"docker", "build", "--build-arg", "HUB", "--build-arg", "VERSION=" + version, "-t", image, s.dir + "/app"},
		{"docker", "push", image},
	} {
		if out, err := s.release(t, "DOCKER_BUILDKIT=0", argv...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
}

func (s *shop) deploy(t *testing.T, version string) (string, error) {
	return s.release(t, "TAG="+version, s.binary, "stack", "deploy", "-c", s.dir+"/compose.yml")
}

func (s *shop) mustDeploy(t *testing.T, version string) {
	t.Helper()
	if out, err := s.deploy(t, version); err != nil {
		t.Fatalf("deploy version %s: %v\n%s", version, err, out)
	}
	s.version = version
}

// query returns the rows of a query, with | between the columns.
func (s *shop) query(t *testing.T, sql string) []string {
	t.Helper()
	return strings.Fields(s.miniswarm(t, "vm1", "service", "exec", "shop_db", "psql", "-U", "shop", "-Atc", sql))
}

func (s *shop) service(t *testing.T, name string) swarm.Service {
	t.Helper()
	svc, _, err := s.swarm("vm1").ServiceInspectWithRaw(t.Context(), name, swarm.ServiceInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return svc
}

// allTasks returns the tasks of a service, also those that have ended.
func (s *shop) allTasks(t *testing.T, service string) []swarm.Task {
	t.Helper()
	tasks, err := s.swarm("vm1").TaskList(t.Context(), swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("service", service)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return tasks
}

// containers returns the containers of the services that always run.
func (s *shop) containers(t *testing.T) []replica {
	t.Helper()
	return slices.Concat(s.waitRunning(t, "shop_db", 1), s.waitRunning(t, "shop_web", 2),
		s.waitRunning(t, "shop_worker", 1))
}

// expectVersion checks that on every host, so many replicas answer with that version.
func (s *shop) expectVersion(t *testing.T, version string, replicas int) {
	t.Helper()
	for _, site := range s.sites() {
		seen := map[string]bool{}
		eventually(t, fmt.Sprintf("%d replicas answer at %s", replicas, site), stepTimeout, func() error {
			a, err := askWithin(t.Context(), site, orderLimit)
			if err != nil || a.Version != version {
				t.Fatalf("%s answers with version %q, not %s: %v", site, a.Version, version, err)
			}
			if seen[a.Replica] = true; len(seen) != replicas {
				return fmt.Errorf("answered: %v", seen)
			}
			return nil
		})
	}
}

// takeStock ends a chapter. It checks that the site was never down, that the database has every order that was ever
// acknowledged, and that the worker ships them.
func (s *shop) takeStock(t *testing.T, chapter string, began time.Time) {
	t.Helper()
	enough := s.customer.finished() + 2*len(s.hosts)
	eventually(t, "the customer orders through every host", stepTimeout, func() error {
		if n := s.customer.finished(); n < enough {
			return fmt.Errorf("%d orders are missing", enough-n)
		}
		return nil
	})
	seen := s.customer.take()
	s.orders = append(s.orders, seen.acknowledged...)
	lost := s.missing(t, "select id, item from orders")
	t.Logf("%-24s %5.1f s, %4d orders, %d failed requests, %d lost orders", chapter+":", time.Since(began).Seconds(),
		len(seen.acknowledged), len(seen.failed), len(lost))
	for _, err := range seen.failed[:min(len(seen.failed), 10)] {
		t.Log(err)
	}
	if seen.turnedAway > 0 {
		t.Errorf("%s: the site was down: %d orders failed on every host", chapter, seen.turnedAway)
	}
	if len(lost) > 0 {
		t.Fatalf("%s: acknowledged orders are lost: %v", chapter, lost)
	}
	eventually(t, "the worker ships the orders", stepTimeout, func() error {
		if waiting := s.missing(t, "select id, item from orders where shipped"); len(waiting) > 0 {
			return fmt.Errorf("%d orders wait", len(waiting))
		}
		return nil
	})
}

// missing returns the acknowledged orders that a query does not return.
func (s *shop) missing(t *testing.T, sql string) []string {
	t.Helper()
	found := map[string]bool{}
	for _, row := range s.query(t, sql) {
		found[row] = true
	}
	return slices.DeleteFunc(slices.Clone(s.orders), func(order string) bool { return found[order] })
}
