package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// deployInOrder is deploy with dependencies, each written as "app>db".
func (s *shop) deployInOrder(order string, specs ...swarm.ServiceSpec) {
	var req api.BeginRequest
	for _, dep := range strings.Fields(order) {
		service, on, _ := strings.Cut(dep, ">")
		req.DependsOn = append(req.DependsOn,
			cluster.Dependency{Service: "shop_" + service, On: "shop_" + on, Condition: "service_healthy"})
	}
	stack := s.stack()
	id := stack.Begin(req, s.IDs()).ID
	s.commit(stack.Txn())
	s.finish(id, specs...)
}

// step makes a request of a rollback, and compares what it changes and what waits.
func (s *shop) step(req api.RollbackRequest, want string) api.RollbackResponse {
	s.t.Helper()
	stack := s.stack()
	response, err := stack.RollBack(req, s.IDs())
	s.must(err)
	s.commit(stack.Txn())
	var got []string
	for _, svc := range response.Changed {
		got = append(got, svc.Name)
	}
	for _, dep := range response.Waiting {
		got = append(got, dep.Service+">"+dep.On)
	}
	if got := strings.ReplaceAll(strings.Join(got, " "), "shop_", ""); got != want {
		s.t.Errorf("the step is %q, want %q", got, want)
	}
	return response
}

func (s *shop) deployVersions(order string, versions int) {
	for v := range versions {
		tag := fmt.Sprint(":", v+1)
		s.deployInOrder(order, service("app", "app"+tag), service("cache", "cache:1"), service("db", "db"+tag))
	}
}

var inOrder = api.RollbackRequest{InOrder: true}

func TestRollbackKeepsTheOrder(t *testing.T) {
	s := newShop(t)
	s.deployVersions("app>cache cache>db", 2)
	id := s.step(inOrder, "db app>db").Release.ID
	s.pass(20)
	s.expectRunning("app app:2", "cache cache:1", "db db:1")
	s.step(api.RollbackRequest{Continue: id, Ready: []string{"shop_app"}}, "app")
	s.finish(id)
	s.expectRunning("app app:1", "cache cache:1", "db db:1")
	s.expectHistory("1", "2", "3 succeeded (rollback to 1) app: image app:1; db: image db:1")

	s.rollBack(2) // without InOrder, as with --detach or from an older command
	s.expectRunning("app app:2", "cache cache:1", "db db:2")
	id = s.step(api.RollbackRequest{To: 3, InOrder: true}, "db app>db").Release.ID
	s.begin()
	s.expectRefusal(api.RollbackRequest{Continue: id, Ready: []string{"shop_app"}}, "overtaken by release 6")
}

func TestInterruptedRollbackIsRepeated(t *testing.T) {
	s := newShop(t)
	s.deployVersions("app>db", Kept)
	id := s.step(api.RollbackRequest{To: 1, InOrder: true}, "db app>db").Release.ID
	s.report(id, cluster.ReleaseInterrupted, false)
	s.pass(1)
	s.step(inOrder, "app>db") // db is still on its way
	s.pass(60)
	s.expectRunning("app app:10", "cache cache:1", "db db:1")
	s.step(inOrder, "app")
	s.pass(60)
	s.expectRunning("app app:1", "cache cache:1", "db db:1")
}

func TestReleaseWithoutAnOrderGoesBackAtOnce(t *testing.T) {
	s := newShop(t)
	s.deployVersions("", 2)
	s.step(inOrder, "app db")
}

func TestOrderAloneIsRemembered(t *testing.T) {
	s := newShop(t)
	s.deployVersions("", 1)
	s.deployVersions("app>db", 2)
	s.expectHistory("1", "2")
	s.step(inOrder, "db app>db")
}

func TestPortThatMovesEndsTheOrder(t *testing.T) {
	s := newShop(t)
	s.deployInOrder("app>db", service("app", "app:1"), service("db", "db:1", port(81)))
	s.deployInOrder("app>db", service("db", "db:2"), service("app", "app:2"))
	s.deployInOrder("app>db", service("app", "app:2", port(81)))
	response := s.step(api.RollbackRequest{To: 1, InOrder: true}, "app db")
	if !strings.Contains(strings.Join(response.Notes, ""), "ignoring depends_on") {
		t.Errorf("the notes are %q", response.Notes)
	}
}

func TestADependencyThatIsOnlyBrokenHoldsUpNoRollback(t *testing.T) {
	s := newShop(t)
	s.deployInOrder("app>db", service("app", "app:1"), service("db", "db:1"))
	s.deployInOrder("app>db", service("app", "app:2"), service("db", "db:1"))
	db := *s.service("db")
	db.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
	s.must(s.Commit(cluster.UpdateOf(&db)))
	s.step(inOrder, "app db")
}

func TestAddedServicesGoLast(t *testing.T) {
	s := newShop(t)
	s.deployInOrder("app>db", service("app", "app:1"), service("db", "db:1"))
	s.deployInOrder("app>db", service("app", "app:2"), service("cache", "cache:1"), service("db", "db:2"))
	id := s.step(inOrder, "db app>db").Release.ID
	s.pass(20)
	s.expectRunning("app app:2", "cache cache:1", "db db:1")
	s.step(api.RollbackRequest{Continue: id, Ready: []string{"shop_app"}, Last: true}, "app")
	s.finish(id)
	s.expectRunning("app app:1", "db db:1")
}

func TestRemovedOrderIsForgotten(t *testing.T) {
	s := newShop(t)
	s.deployVersions("app>db", 1)
	s.deployVersions("", 2)
	s.step(inOrder, "app db")
}

func TestRollbackDuringADeployment(t *testing.T) {
	for name, work := range map[string]func(*shop, string){
		"that has changed nothing yet": func(*shop, string) {},
		"whose change is undone already": func(s *shop, id string) {
			s.write(service("app", "app:3"))
			s.report(id, cluster.ReleaseDeploying, false)
			s.write(service("app", "app:2"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deployVersions("", 2)
			id := s.begin()
			work(s, id)
			if to := s.rollBack(0).To.Number; to != 2 {
				t.Errorf("it goes back to release %d", to)
			}
			if err := checkNewest(s.Snapshot(), id); !apierror.Overtaken.Caused(err) {
				t.Errorf("the deployment may go on writing: %v", err)
			}
		})
	}
}
