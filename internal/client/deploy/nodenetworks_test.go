package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

func TestNodeOfBridgeNetwork(t *testing.T) {
	type networks = map[string]string
	has, lacks := networks{"proxy": "bridge"}, networks{}
	m := nodenetwork.Membership{Networks: []swarm.NetworkAttachmentConfig{{Target: "proxy"}}}
	for name, c := range map[string]struct {
		vm1, vm2             networks // nil if the node does not respond
		home, excluded, want string
	}{
		"one":                  {vm1: lacks, vm2: has, want: "runs on vm2"},
		"other node down":      {vm2: has, want: "runs on vm2"},
		"several":              {vm1: has, vm2: has, want: "node.hostname==NODE"},
		"settled":              {vm1: has, vm2: has, excluded: "vm1", want: "runs on vm2"},
		"excluded":             {vm1: has, vm2: lacks, excluded: "vm1", want: "is a bridge on vm1"},
		"unchecked":            {vm1: lacks, want: "unreachable: vm2"},
		"macvlan":              {vm1: networks{"proxy": "macvlan"}, want: "driver macvlan on vm1"},
		"stays":                {vm1: has, vm2: has, home: "vm2", want: "runs on vm2"},
		"home down":            {vm1: has, home: "vm2", want: "runs on vm2"},
		"pruned":               {vm1: has, vm2: lacks, home: "vm2", want: "does not exist on vm2"},
		"home removed":         {vm1: has, vm2: lacks, home: "vm3", want: "runs on vm1"},
		"moved by constraints": {vm1: has, vm2: has, home: "vm2", excluded: "vm2", want: "runs on vm1"},
	} {
		f := &facts{networkNodes: []api.NodeSources{
			{ID: "vm1", Name: "vm1", Networks: c.vm1}, {ID: "vm2", Name: "vm2", Networks: c.vm2},
		}}
		for i, n := range f.networkNodes {
			if n.ID != c.excluded {
				f.networkNodes[i].Services = []string{"web"}
			}
		}
		if c.home != "" {
			f.deployed = map[string]swarm.Service{"web": {Spec: swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
				ContainerSpec: &swarm.ContainerSpec{Labels: map[string]string{cluster.LabelNodeNetworks: m.Label()}},
				Placement:     &swarm.Placement{Constraints: []string{nodenetwork.Pin(c.home)}},
			}}}}
		}
		node, _, err := f.networkNode("web", m)
		got := "runs on " + node.Name
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBridgeAdviceNamesTheProjectOrTheData(t *testing.T) {
	f := &facts{}
	for _, name := range []string{"vm1", "vm2", "vm3"} {
		f.networkNodes = append(f.networkNodes,
			api.NodeSources{Name: name, Services: []string{"web"}, Networks: map[string]string{"proxy": "bridge"}})
	}
	f.networkNodes[1].Volumes = []string{"rows"}
	m := nodenetwork.Membership{Networks: []swarm.NetworkAttachmentConfig{{Target: "proxy"}}}
	for want, projects := range map[string][]api.ComposeProject{"==vm2": nil, "==vm3": {{Node: "vm3"}}} {
		f.underCompose.Projects = projects
		if _, _, err := f.networkNode("web", m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTakeoverKeepsBridgeWithDot(t *testing.T) {
	const file = "services: {web: {image: web}}\nnetworks: {default: {external: true, name: a.edge}}"
	stack, err := compose.Load(compose.Options{
		Name: "s", Dir: t.TempDir(), Files: []compose.File{{Name: "compose.yaml", Text: []byte(file)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	specs, err := stack.Specs("s")
	if err != nil {
		t.Fatal(err)
	}
	f := &facts{name: "s", stack: stack, specs: specs, declared: specs.Services}
	if got := strings.Join(f.externalNetworkNames(), " "); got != "a.edge" {
		t.Errorf("got %s", got)
	}
}
