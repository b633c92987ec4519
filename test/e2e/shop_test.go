package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// releaseLimit is the time limit of a deployment of the whole shop, with its build.
const releaseLimit = 5 * time.Minute

// shop is examples/shop on a cluster of its own. shopChapters has its scenario.
type shop struct {
	*testCluster
	client   string         // the build of the command for laptops
	dir      string         // the owner's copy of examples/shop
	version  string         // of the last deployment that succeeded
	image    string         // of version 2, as the engines call it
	root     string         // of the cluster's own CA, in PEM
	roots    *x509.CertPool // with that root
	customer *customer
	orders   []string // acknowledged in earlier chapters, as "ID|ITEM"
	dumps    []string // the files that backups have written
	benched  []pgbenchRun
	standby  standbyCopy
	deadHost string // has lost power

	scenario         *testing.T // outlasts the chapters
	repository, keys string     // the directories of restic's data, and of the backup's key
	newHosts         []lab.Host // stay empty until all others are lost
}

// newShop starts three hosts, which the first chapter makes managers. The lab's registry stands in for Docker Hub, and
// never has the shop's image.
func newShop(t *testing.T) *shop {
	client := buildClient(t)
	c := ownCluster(t, "shop", lab.Options{Nodes: 4})
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	c.pushStandIns(t)
	s := &shop{testCluster: c.withEnv("HUB=" + c.Registry()), dir: t.TempDir(), client: client, scenario: t}
	s.hosts, s.newHosts, s.repository, s.keys = c.hosts[:3], c.hosts[3:], t.TempDir(), t.TempDir()
	if err := os.CopyFS(s.dir, os.DirFS("../../examples/shop")); err != nil {
		t.Fatal(err)
	}
	s.startSSHForKeys(t) // the client runs on vm1, and reaches the daemon only through it
	return s
}

// sites returns the addresses at which the site responds.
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

// deploy builds and deploys the owner's copy as that version, as the example's README does.
func (s *shop) deploy(t *testing.T, version string, flags ...string) (string, error) {
	return s.deployFrom(t, "vm1", s.dir, version, flags...)
}

func (s *shop) deployFrom(t *testing.T, host, dir, version string, flags ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), releaseLimit)
	defer cancel()
	return s.withEnv("VERSION="+version, "DOCKER_BUILDKIT=0").
		Output(ctx, host, slices.Concat([]string{"env", "--chdir", dir}, s.laptop(), []string{"stack", "deploy"}, flags)...)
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
	return strings.Fields(s.inDatabase(t, "psql", "-U", "shop", "-Atc", sql))
}

// inDatabase runs a command in the database's container.
func (s *shop) inDatabase(t *testing.T, argv ...string) string {
	t.Helper()
	return s.miniswarm(t, s.leader(), append([]string{"service", "exec", "shop_db"}, argv...)...)
}

// dataHost returns the host of the database, which must run exactly once.
func (s *shop) dataHost(t *testing.T) string {
	t.Helper()
	return s.waitRunning(t, "shop_db", 1)[0].host
}

// hostBut returns another host than these.
func (s *shop) hostBut(not ...string) string {
	return s.managers[slices.IndexFunc(s.managers, func(h string) bool { return !slices.Contains(not, h) })]
}

func (s *shop) service(t *testing.T, name string) swarm.Service {
	t.Helper()
	svc, _, err := s.swarm(s.leader()).ServiceInspectWithRaw(t.Context(), name, swarm.ServiceInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return svc
}

// allTasks returns the tasks of a service, also those that have ended.
func (s *shop) allTasks(t *testing.T, service string) []swarm.Task {
	t.Helper()
	tasks, err := s.swarm(s.leader()).TaskList(t.Context(), swarm.TaskListOptions{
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

// expectVersion checks that on every host, so many replicas respond with that version.
func (s *shop) expectVersion(t *testing.T, version string, replicas int) {
	t.Helper()
	for _, site := range s.sites() {
		seen := map[string]bool{}
		eventually(t, fmt.Sprintf("%d replicas answer at %s", replicas, site), stepTimeout, func() error {
			a, err := askWithin(t.Context(), site, stepTimeout)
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

// takeStock ends a chapter. It checks that the site takes orders and was down only if the chapter allows it, that the
// database has every order that was ever acknowledged, and that the worker ships them.
func (s *shop) takeStock(t *testing.T, chapter string, allowed harm, began time.Time) {
	t.Helper()
	s.waitForOrders(t)
	seen := s.customer.take()
	s.orders = append(s.orders, seen.acknowledged...)
	lost := s.missing(t, "select id, item from orders")
	t.Logf("%-24s %5.1f s, %4d orders, %d failed requests, %d lost orders", chapter+":", time.Since(began).Seconds(),
		len(seen.acknowledged), len(seen.failed), len(lost))
	for _, err := range seen.failed[:min(len(seen.failed), 5)] {
		t.Log(err)
	}
	if len(seen.failed) > 0 && allowed < failedRequests {
		t.Errorf("%s: %d requests failed", chapter, len(seen.failed))
	}
	if seen.turnedAway > 0 && allowed < databaseAway {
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

// waitForOrders waits until the customer has begun two more orders at every host, and none was turned away.
func (s *shop) waitForOrders(t *testing.T) {
	t.Helper()
	before := len(s.customer.peek().acknowledged)
	eventually(t, "the customer orders through every host", stepTimeout, func() error {
		seen := s.customer.peek()
		if n := min(len(seen.acknowledged)-before, seen.inARow); n < 2*len(s.hosts) {
			return fmt.Errorf("%d orders in a row; the last failures: %v", n, seen.failed[max(len(seen.failed)-3, 0):])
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
