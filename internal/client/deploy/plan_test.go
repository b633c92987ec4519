package deploy

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

const shopFile = `
services:
  db: {image: postgres, volumes: [data:/data], secrets: [password], expose: [5432]}
  web: {image: web, depends_on: [db], secrets: [token, twin]}
networks: {default: {internal: true}}
volumes: {data: {}}
secrets:
  password: {environment: PASSWORD}
  twin: {name: shop_password, environment: PASSWORD}
  token: {external: true}
`

// shopFacts has a stack in which db and a former service are deployed.
func shopFacts(t *testing.T, dir string) *facts {
	t.Helper()
	stack, err := compose.Load(compose.Options{
		Name: "shop", Dir: dir, Environment: map[string]string{"PASSWORD": "secret"},
		Files: []compose.File{{Name: "compose.yaml", Text: []byte(shopFile)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	specs := func() *compose.Specs {
		specs, err := stack.Specs("shop")
		if err != nil {
			t.Fatal(err)
		}
		return specs
	}
	db := specs().Services[0]
	db.TaskTemplate.ContainerSpec.Image = "postgres:latest@sha256:" + strings.Repeat("a", 64)
	return &facts{
		Options: Options{ResolveImage: "changed", Prune: true}, name: "shop", stack: stack,
		waves: [][]string{{"db"}, {"web"}}, specs: specs(), declared: specs().Services,
		leader:   api.CheckResponse{FeatureLevel: cluster.CurrentFeatureLevel},
		deployed: map[string]swarm.Service{"shop_db": {ID: "db", Spec: db}, "shop_former": {ID: "former"}},
		objects:  map[objectName]storedObject{{"secret", "token"}: {id: "token"}},
	}
}

func TestPlanHasTheChanges(t *testing.T) {
	p := makePlan(shopFacts(t, t.TempDir()))
	if len(p.removed) != 1 || len(p.networks) != 1 || len(p.secrets) != 1 || len(p.services) != 2 {
		t.Fatalf("got %+v", p)
	}
	db, web := p.services[0], p.services[1]
	if c := db.spec.TaskTemplate.ContainerSpec; db.resolvesImage || c.Image != imageOf(db.old) {
		t.Errorf("db would be replaced: %+v", c)
	}
	if web.old.ID != "" || !web.resolvesImage || len(web.after) != 1 {
		t.Errorf("web is not created after db: %+v", web)
	}
}

// A deployment plans several times, and a dry run must predict it.
func TestPlanningLeavesTheFactsAlone(t *testing.T) {
	dir := t.TempDir()
	f, untouched := shopFacts(t, dir), shopFacts(t, dir)
	first := makePlan(f)
	if untouched.stack = f.stack; !reflect.DeepEqual(f, untouched) {
		t.Errorf("the facts have become %+v", f)
	}
	if f.DryRun = true; !reflect.DeepEqual(makePlan(f), first) {
		t.Errorf("the dry run has another plan: %+v", makePlan(f))
	}
}

func TestDryRunHasTheSameRefusals(t *testing.T) {
	for want, change := range map[string]func(*facts){
		"already exists in the manager's": func(f *facts) {
			f.networks = []network.Summary{{Name: "shop_default", Scope: "local"}}
		},
		"is not internal": func(f *facts) {
			f.networks = []network.Summary{{Name: "shop_default", Scope: "swarm"}}
		},
		"the external secret token does not exist": func(f *facts) { clear(f.objects) },
		"a different project": func(f *facts) {
			f.declared[0].TaskTemplate.ContainerSpec.Image = "mysql"
		},
		"port 80 is taken": func(f *facts) {
			f.problems = []api.Problem{{Kind: "service", Name: "shop_web", Message: "port 80 is taken"}}
		},
	} {
		for _, dry := range []bool{false, true} {
			f := shopFacts(t, t.TempDir())
			f.DryRun = dry
			change(f)
			p := makePlan(f)
			if got := fmt.Sprint(p.refusals); !strings.Contains(got, want) || len(p.services)+len(p.removed) > 0 {
				t.Errorf("dry run %t: got %s and %d steps, want %q", dry, got, len(p.services), want)
			}
		}
	}
}

func TestPruneNamesTheDataThatExpires(t *testing.T) {
	f, task := shopFacts(t, t.TempDir()), swarm.Task{}
	task.Labels = map[string]string{replicadata.LabelWritten: "/var/lib/mysql"}
	f.tasks = map[string][]swarm.Task{"former": {{}, task}}
	if got := fmt.Sprint(makePlan(f).warnings); !strings.Contains(got, "without what it wrote to /var/lib/mysql") {
		t.Errorf("got %s", got)
	}
}

func TestTakeoverChangesNoImageVersion(t *testing.T) {
	had := "sha256:" + strings.Repeat("a", 64)
	for _, c := range []struct {
		inRegistry string
		isRunning  bool
		want       string
	}{
		{had, true, "{shop_db postgres:latest@" + had},
		{had, false, "{shop_db postgres:latest@" + had},
		{"", true, "was not resolved"},
		{"sha256:b", true, "another version of postgres"},
		{"sha256:b", false, "the version that last used its data"},
	} {
		f := shopFacts(t, t.TempDir())
		f.TakeOver, f.deployed, f.digests = true, nil, map[string]string{"postgres": c.inRegistry}
		f.hasDigests = true
		f.composeSources = []api.NodeSources{
			{Services: []string{"shop_db", "shop_web"}, Allowed: cluster.Allowance{Privileged: true}},
		}
		f.underCompose.Projects = []api.ComposeProject{{Name: "shop", Containers: []api.ComposeContainer{
			{Service: "db", Image: "postgres", Digests: []string{"postgres@" + had}, Running: c.isRunning},
		}}}
		p := makePlan(f)
		got := fmt.Sprint(p.takeover.Steps.Pulls)
		if len(p.refusals) > 0 {
			got = fmt.Sprint(p.refusals)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestKeysThatWouldBeLostAreRefused(t *testing.T) {
	for want, edit := range map[string]func(*facts, *swarm.ContainerSpec){
		"services.db.pid: deploy keys may not": func(f *facts, c *swarm.ContainerSpec) {
			f.leader.HostPID, c.Labels[cluster.LabelPID] = api.HostPID{Denied: true}, "host"
		},
		"services.db.oom_score_adj: needs Docker Engine 27": func(f *facts, c *swarm.ContainerSpec) {
			f.apiVersion, c.OomScoreAdj = "1.45", 1
		},
		"domainname needs a newer miniswarm": func(f *facts, c *swarm.ContainerSpec) {
			f.leader.FeatureLevel, c.Labels[cluster.LabelDomainname] = 9, "example.org"
		},
	} {
		f := shopFacts(t, t.TempDir())
		edit(f, f.declared[0].TaskTemplate.ContainerSpec)
		if got := makePlan(f).refusals; len(got) != 1 || !strings.Contains(got[0].Error(), want) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
