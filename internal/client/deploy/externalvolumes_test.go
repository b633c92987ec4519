package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

func TestNewExternalMounts(t *testing.T) {
	spec := func(source, stack string, replicas uint64) *swarm.ServiceSpec {
		s := &swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}}}
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: source,
			VolumeOptions: &mount.VolumeOptions{Labels: map[string]string{compose.LabelStack: stack}}}}}
		return s
	}
	for name, c := range map[string]struct {
		old, next *swarm.ServiceSpec
		want      int
	}{
		"first":         {&swarm.ServiceSpec{}, spec("db", "", 1), 1},
		"repeated":      {spec("db", "", 1), spec("db", "", 1), 0},
		"still stopped": {spec("db", "", 0), spec("db", "", 0), 0},
		"resumed":       {spec("db", "", 0), spec("db", "", 1), 1},
		"renamed":       {spec("db", "shop", 1), spec("dbb", "", 1), 1},
		"not external":  {spec("db", "", 1), spec("dbb", "shop", 1), 0},
		"of one task":   {spec("db", "", 1), spec("{{.Task.ID}}", "", 1), 0},
	} {
		if got := newExternalMounts(c.old, c.next); len(got) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestMissingExternalVolume(t *testing.T) {
	states := map[string]volumeState{"local": volumeReported, "nfs": volumeUnreported,
		"absent": volumeAbsent, "drained": volumeAbsent, "excluded": volumeAbsent}
	for _, c := range []struct {
		nodes  string
		global bool
		want   string
	}{
		{"absent local", false, ""},
		{"absent local", true, "does not exist on absent"},
		{"local down drained excluded", true, ""},
		{"nfs down drained excluded", false, ""},
		{"nfs absent", false, "does not exist on absent"},
		{"absent drained", false, "does not exist on any node"},
		{"absent down", false, "was not found (down could not be checked)"},
		{"absent old", false, "was not found (old could not be checked)"},
	} {
		var places []volumePlace
		for name := range strings.FieldsSeq(c.nodes) {
			n := api.NodeSources{Name: name, Drained: name == "drained"}
			if name != "excluded" {
				n.Services = []string{"db"}
			}
			places = append(places, volumePlace{node: n, volume: "db", state: states[name], tooOld: name == "old"})
		}
		got, onlyWarns := "", false
		if m := missingAmong(places, c.global); m != nil {
			got, onlyWarns = strings.TrimPrefix(m.String(), "the external volume db "), m.unverifiable
		}
		if got != c.want || onlyWarns != strings.Contains(c.nodes, "old") {
			t.Errorf("%+v: got %q, only a warning: %t", c, got, onlyWarns)
		}
	}
}

func TestMissingVolumeBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		use        volumeUse
		plain, nfs bool
	}{
		"new service": {volumeUse{begins: true}, false, true},
		"new mount":   {volumeUse{isDeployed: true, begins: true}, true, true},
		"more nodes":  {volumeUse{isDeployed: true, spreads: true}, false, true},
		"unchanged":   {volumeUse{isDeployed: true}, false, false},
	} {
		for hasOptions, want := range map[bool]bool{false: c.plain, true: c.nfs} {
			m := missingAmong([]volumePlace{
				{node: api.NodeSources{Name: "vm1"}, volume: "db", state: volumeUnreported, hasOptions: hasOptions},
				{node: api.NodeSources{Name: "vm2", Services: []string{"db"}}, volume: "db", state: volumeAbsent},
			}, false)
			if got := m.blocks(c.use); got != want || strings.Contains(m.warning("db"), "check the name") {
				t.Errorf("%s, options %t: blocks: %t, warning: %s", name, hasOptions, got, m.warning("db"))
			}
		}
	}
}

func TestGeneratedConstraintIsNotDropped(t *testing.T) {
	for constraint, want := range map[string]bool{"node.labels.nfs==yes": true, "node.id==abc": false} {
		old := &swarm.ServiceSpec{}
		old.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{constraint}}
		if got := spreads(old, &swarm.ServiceSpec{}); got != want || spreads(old, old) {
			t.Errorf("without %s: spreads = %t, want %t", constraint, got, want)
		}
	}
}
