package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// deploymentAfter loads a file whose stack runs the services of an earlier deployment, which may be nil.
func deploymentAfter(t *testing.T, earlier *deployment, dir, file string) *deployment {
	t.Helper()
	stack, err := compose.Load(compose.Options{
		Dir: dir, NameAfterDir: true,
		Files: []compose.File{{Name: "compose.yaml", Text: []byte(file + "\nvolumes: {one: {}, two: {}}")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	d := &deployment{facts: facts{name: stack.Name, stack: stack, deployed: map[string]swarm.Service{}}}
	if d.specs, err = stack.Specs(d.name); err != nil {
		t.Fatal(err)
	}
	d.declared, d.leader = d.specs.Services, shopFacts(t, dir).leader
	var known []string
	if earlier != nil {
		known = earlier.release.notes.current
		for _, spec := range earlier.declared {
			d.deployed[spec.Name] = swarm.Service{Spec: spec, ServiceStatus: &swarm.ServiceStatus{DesiredTasks: 1}}
		}
	}
	d.compareDirectory(api.Stack{Notes: known})
	return d
}

func expectRefusal(t *testing.T, d *deployment, name, text string, want bool) {
	t.Helper()
	if got := makePlan(&d.facts).refusals; strings.Contains(fmt.Sprint(got), text) != want {
		t.Errorf("%s: got %v", name, got)
	}
	if d.Force = true; len(makePlan(&d.facts).refusals) > 0 {
		t.Errorf("%s is refused with --force: %v", name, makePlan(&d.facts).refusals)
	}
}

func TestAnotherDirectoryOfTheSameName(t *testing.T) {
	const file = "services: {web: {image: web, ports: [%s], deploy: {labels: {miniswarm.domain: '%s.test:80'}}}}"
	shop := deploymentAfter(t, nil, "/shop/docker", fmt.Sprintf(file, "'81:80'", "shop"))
	blog := fmt.Sprintf(file, "'82:80'", "blog")
	for name, c := range map[string]struct{ dir, file string }{
		"refused":     {"/blog/docker", blog},
		"same path":   {"/shop/docker", blog},
		"named":       {"/blog/docker", blog + "\nname: docker"},
		"same domain": {"/ci/docker", fmt.Sprintf(file, "", "shop")},
		"same port":   {"/ci/docker", fmt.Sprintf(file, "'81:80'", "blog")},
		"neither":     {"/ci/docker", "services: {web: {image: web}}"},
	} {
		expectRefusal(t, deploymentAfter(t, shop, c.dir, c.file), name, "another directory", name == "refused")
	}
}

func TestSecondWriters(t *testing.T) {
	const db = "{image: pg, volumes: ['one:/d']}"
	const noData = "{image: pg, volumes: [/d, '/etc/localtime:/t', '/var/run/docker.sock:/s', 'one:/a:ro']}"
	for _, c := range []struct {
		old, next string
		isRefused bool
	}{
		{db, db, true},
		{db, "{image: 'pg:2', volumes: ['one:/d']}", true},
		{"{build: ., volumes: ['/srv/d:/d']}", "{build: ., volumes: ['/srv/d:/d']}", true},
		{db, "{image: pg, volumes: ['two:/d']}", false},
		{db, "{image: other, volumes: ['one:/d']}", false},
		{db, "{image: pg, command: dump, volumes: ['one:/d']}", false},
		{db, "{image: pg, volumes: ['one:/d'], deploy: {replicas: 0}}", false},
		{db + ", next: " + db, db, false},
		{noData, noData, false},
	} {
		old := deploymentAfter(t, nil, "/shop", "services: {old: "+c.old+"}")
		d := deploymentAfter(t, old, "/shop", "services: {next: "+c.next+"}")
		expectRefusal(t, d, fmt.Sprint(c), "the same data", c.isRefused)
	}
}
