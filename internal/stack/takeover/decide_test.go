package takeover

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// blog runs under Compose on vm1. web has a directory and a port, and db a named and an anonymous volume.
type blog struct {
	Facts
	project *api.ComposeProject
	web, db *api.ComposeContainer
}

type change = func(*blog)

func newBlog(changes ...change) *blog {
	service := func(name string, m mount.Mount, ports ...swarm.PortConfig) (s Service) {
		s.Name, s.Labels, s.EndpointSpec = name, map[string]string{}, &swarm.EndpointSpec{Ports: ports}
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{m}}
		return s
	}
	port := swarm.PortConfig{PublishedPort: 80}
	b := &blog{Facts: Facts{
		Stack: "blog", Dir: "/srv/blog", Waves: [][]string{{"db"}, {"web"}}, Networks: []string{"blog_default"},
		Services: map[string]Service{
			"web": service("blog_web", mount.Mount{Type: mount.TypeBind, Source: "/srv/blog/data", Target: "/data"}, port),
			"db":  service("blog_db", mount.Mount{Type: mount.TypeVolume, Source: "blog_rows", Target: "/rows"}),
		},
		Nodes: []api.NodeSources{{
			ID: "1", Services: []string{"blog_web", "blog_db"}, Volumes: []string{"blog_rows"},
			Kinds: map[string]api.PathKind{"/srv/blog/data": api.PathFilled},
		}},
	}}
	b.Projects = []api.ComposeProject{{
		Name: "blog", Dir: "/srv/blog", NodeID: "1", Node: "vm1", IsActive: true,
		Networks: []api.ComposeNetwork{{Name: "blog_default"}},
		Containers: []api.ComposeContainer{
			{ID: "d", Service: "db", Running: true, Mounts: []api.ComposeMount{
				{Source: "blog_rows", Target: "/rows"}, {Source: "abc", Target: "/wal", Anonymous: true},
			}},
			{ID: "w", Service: "web", Running: true, Ports: []swarm.PortConfig{port}, Mounts: []api.ComposeMount{
				{Source: "/srv/blog/data", Target: "/data"}, {Source: "/srv/blog/key", Target: "/run/secrets/k", ReadOnly: true},
			}},
		},
	}}
	b.project = &b.Projects[0]
	b.db, b.web = &b.project.Containers[0], &b.project.Containers[1]
	b.IsComplete, b.db.Details, b.web.Details = true, &api.ComposeDetails{}, &api.ComposeDetails{Ports: b.web.Ports}
	b.db.Name, b.db.Image, b.container("db").Image = "blog-db-1", "postgres", "postgres"
	b.web.Image, b.container("web").Image = "web", "web"
	for _, c := range changes {
		c(b)
	}
	if !b.NeedsNodes() {
		b.Nodes = nil
	}
	return b
}

func (b *blog) container(key string) *swarm.ContainerSpec {
	return b.Services[key].TaskTemplate.ContainerSpec
}

func (b *blog) mount(key string) *mount.Mount { return &b.Services[key].mounts()[0] }

func flag(b *blog)          { b.Requested = true }
func stopped(b *blog)       { b.web.Running, b.db.Running, b.web.Ports = false, false, nil }
func noNetwork(b *blog)     { b.project.Networks = nil }
func noPort(b *blog)        { b.web.Ports = nil }
func noProject(b *blog)     { b.Projects = nil }
func noAnonymous(b *blog)   { b.db.Mounts = b.db.Mounts[:1] }
func onlyAnonymous(b *blog) { b.db.Mounts = b.db.Mounts[1:] }
func renamed(b *blog)       { b.Stack, b.Networks, b.mount("db").Source = "other", nil, "other_rows" }
func laptop(b *blog)        { b.Dir, b.mount("web").Source = "/home/blog", "/home/blog/data" }
func startsAtBoot(b *blog)  { b.db.StartsAtBoot = true }
func otherServices(b *blog) { b.web.Service, b.db.Service = "backup", "dump" }
func guest(b *blog)         { b.project.Networks[0].Guests = []string{"proxy"} }
func oneOff(b *blog)        { b.web.OneOff = true }
func paused(b *blog)        { b.project.IsActive = false }
func excluded(b *blog)      { b.Nodes[0].Services = nil }
func constrained(b *blog)   { b.Nodes[1].Services = nil }
func sameVolume(b *blog)    { b.Nodes[1].Volumes = []string{"blog_rows"} }
func down(b *blog)          { b.Nodes[1].Silent = true }
func hangs(b *blog)         { b.Unreachable = []string{"vm2"} }
func old(b *blog)           { b.Skipped = []string{"vm2"} }
func twice(b *blog)         { b.Projects = append(b.Projects, *b.project) }
func scaled(b *blog)        { b.project.Containers = append(b.project.Containers, *b.db) }
func covered(b *blog)       { b.mount("db").Target = "/wal" }
func cache(b *blog)         { b.Services["db"].Labels[cluster.LabelStayWithVolumes] = "false" }
func uploaded(b *blog) {
	b.mount("web").Source = cluster.SentSource("data", "sha256:"+strings.Repeat("0", 64))
}

func stateless(b *blog) { b.web.Mounts = nil }

func device(b *blog) {
	b.Nodes[0].Allowed.GPUs = true
	b.Services["web"].TaskTemplate.ContainerSpec.Labels = map[string]string{cluster.LabelDevices: "/dev/dri"}
}

func twoNodes(b *blog) {
	b.Nodes = append(b.Nodes, api.NodeSources{ID: "2", Name: "vm2", Services: b.Nodes[0].Services})
}

func deployed(b *blog) {
	for key, s := range b.Services {
		b.Services[key] = Service{ServiceSpec: s.ServiceSpec, IsDeployed: true, DeployedMounts: s.mounts()}
	}
}

func TestRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"running": {nil, "blog on vm1 is running, and uses /srv/blog/data, network blog_default, port 80, " +
			"the anonymous volume /wal of db, volume blog_rows\nTo replace"},
		"running beside the stack": {[]change{deployed, noNetwork}, "add --take-over"},
		"another stack name":       {[]change{renamed, noPort}, "uses /srv/blog/data"},
		"stopped with a network":   {[]change{stopped, noAnonymous}, "still has network blog_default"},
		"stopped with data":        {[]change{stopped, noNetwork}, "still has the anonymous volume /wal"},
		"stopped until a reboot":   {[]change{stopped, noNetwork, noAnonymous, startsAtBoot}, "volume blog_rows"},
		"shared network":           {[]change{flag, guest}, "also used by proxy"},
		"one-off container":        {[]change{flag, oneOff}, "one-off"},
		"inactive profile":         {[]change{flag, otherServices}, "no service backup"},
		"another volume":           {[]change{flag, renamed}, "other_rows at /rows instead of volume blog_rows"},
		"nothing in common":        {[]change{flag, renamed, laptop, noPort}, "that project's name"},
		"laptop":                   {[]change{flag, laptop}, "deploy from /srv/blog"},
		"uploaded data":            {[]change{flag, uploaded}, "only a copy"},
		"free to move":             {[]change{flag, twoNodes, onlyAnonymous}, "node.hostname==vm1"},
		"volume on two nodes":      {[]change{flag, twoNodes, sameVolume}, "node.hostname==vm1"},
		"paused node":              {[]change{flag, paused}, "accepts no new tasks"},
		"excluded node":            {[]change{flag, excluded}, "exclude vm1"},
		"perhaps on a down node":   {[]change{flag, twoNodes, down, noProject}, "vm2 is unreachable"},
		"perhaps on a busy node":   {[]change{twoNodes, sameVolume, hangs, noProject}, "vm2 has data of stack blog"},
		"a device":                 {[]change{flag, device}, "--allow devices,gpus vm1"},
		"no node at all":           {[]change{flag, stateless, excluded}, "meets the constraints of blog_web"},
		"two projects":             {[]change{flag, twice}, "match the stack"},
		"fewer replicas":           {[]change{flag, scaled}, "deploy.replicas"},
		"covered volume":           {[]change{flag, onlyAnonymous, covered}, "another mount at /wal"},
		"two sets of data":         {[]change{flag, deployed}, "service rm blog_db"},
	} {
		if got := fmt.Sprint(errors.Join(Decide(newBlog(c.changes...).Facts).Refusals...)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSteps(t *testing.T) {
	const (
		nothing = "stop [], lend [], 0 pulls, 0 warnings"
		all     = "stop [[w] [d] []], lend [{abc blog blog_db /wal 1}], 2 pulls, 0 warnings"
	)
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"staging": {[]change{renamed, laptop, noPort}, nothing},
		"a backup tool": {[]change{renamed, otherServices, func(b *blog) { b.web.Image = "restic" }},
			"stop [], lend [], 0 pulls, 1 warnings"},
		"stopped beside the stack": {[]change{stopped, deployed, startsAtBoot}, nothing},
		"a tool of the same name":  {[]change{deployed, otherServices, noNetwork}, nothing},
		"stopped and harmless":     {[]change{stopped, noNetwork, noAnonymous}, nothing},
		"running":                  {[]change{flag}, all},
		"interrupted":              {[]change{flag, stopped, noNetwork}, all},
		"held by its data":         {[]change{flag, twoNodes}, all},
		"held by a constraint":     {[]change{flag, twoNodes, onlyAnonymous, constrained}, all},
		"a cache":                  {[]change{flag, cache}, "stop [[w] [d] []], lend [], 2 pulls, 1 warnings"},
		"repeated": {
			[]change{flag, stopped, deployed, laptop}, "stop [[w] [d] []], lend [], 0 pulls, 0 warnings",
		},
		"repeated much later": {[]change{flag, deployed, noProject, twoNodes, down}, nothing},
		"a busy node":         {[]change{twoNodes, hangs, noProject}, nothing},
		"a later release":     {[]change{twoNodes, sameVolume, hangs, noProject, deployed}, nothing},
		"data on an old node": {[]change{twoNodes, sameVolume, old, noProject}, "stop [], lend [], 0 pulls, 1 warnings"},
		"no project":          {[]change{flag, noProject}, "stop [], lend [], 0 pulls, 1 warnings"},
	} {
		p := Decide(newBlog(c.changes...).Facts)
		got := fmt.Sprintf("stop %v, lend %v, %d pulls, %d warnings",
			p.Steps.Stop, p.Steps.Loans, len(p.Steps.Pulls), len(p.Warnings))
		if got != c.want || len(p.Refusals) > 0 {
			t.Errorf("%s: got %s %v, want %s", name, got, p.Refusals, c.want)
		}
	}
}

func TestTheWayBackRepeatsComposeFlags(t *testing.T) {
	got := WayBack("blog", api.ComposeProject{Name: "blog", Dir: "/app", Files: []string{"/app/prod.yml"}})
	if !strings.Contains(got, `docker compose -p blog -f prod.yml start`) {
		t.Error(got)
	}
}
