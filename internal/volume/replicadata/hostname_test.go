package replicadata

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestHostname(t *testing.T) {
	const name = "0123456789ab"
	onNetwork := func(driver string) taskEdit {
		return func(t *cluster.Task) {
			t.NetworksAttachments = []swarm.NetworkAttachment{{Network: swarm.Network{DriverState: swarm.Driver{Name: driver}}}}
		}
	}
	for what, c := range map[string]struct {
		edit taskEdit
		want string
	}{
		"an overlay network":     {onNetwork("overlay"), name},
		"the host's network":     {onNetwork("host"), ""},
		"no label":               {label(LabelHostname, ""), ""},
		"no container":           {func(t *cluster.Task) { t.Spec.ContainerSpec = nil }, ""},
		"a name of its own":      {func(t *cluster.Task) { t.Spec.ContainerSpec.Hostname = "db" }, ""},
		"a directory":            {mounts(mount.Mount{Type: mount.TypeBind, Source: "/srv/db"}), name},
		"Docker's socket":        {mounts(mount.Mount{Type: mount.TypeBind, Source: "/run/docker.sock"}), ""},
		"the socket's directory": {mounts(mount.Mount{Type: mount.TypeBind, Source: "/var/run/"}), ""},
	} {
		if got := Hostname(task("1", "a", label(LabelHostname, name), c.edit)); got != c.want {
			t.Errorf("%s: got %q, want %q", what, got, c.want)
		}
	}
}

func TestNextHostname(t *testing.T) {
	const (
		first, second, composes = "111111111111", "222222222222", "cccccccccccc"
		derived                 = "e0482c79e3f3" // stored data is found by this name, so it must never change
	)
	container := func(t *cluster.Task) {
		t.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: strings.Repeat(t.ID, 64)}
	}
	ran, established := task("1", "a", container, ended), task("1", "a", ended, withoutData, label(LabelHostname, first))
	takenOver := service(serviceLabel(LabelHostname, composes))
	for name, c := range map[string]struct {
		objects objects
		next    []taskEdit
		want    string
	}{
		"the first task with data":      {nil, nil, derived},
		"with a named volume":           {nil, []taskEdit{withoutData, mounts(named)}, derived},
		"without data":                  {nil, []taskEdit{withoutData}, ""},
		"one of several":                {objects{service(replicas(2))}, nil, ""},
		"after a takeover":              {objects{takenOver}, nil, composes},
		"there, in another slot":        {objects{takenOver}, []taskEdit{inSlot(2), withoutData}, ""},
		"it has a name":                 {objects{ran}, []taskEdit{label(LabelHostname, second)}, second},
		"a predecessor":                 {objects{ran}, nil, first},
		"the newest predecessor":        {objects{ran, task("2", "a", container, ended)}, nil, second},
		"the newest had no container":   {objects{ran, task("2", "a", ended)}, nil, first},
		"an older one runs":             {objects{task("1", "a", container), task("2", "a", container, ended)}, nil, first},
		"a predecessor without data":    {objects{task("1", "a", container, withoutData)}, []taskEdit{withoutData}, ""},
		"a predecessor among several":   {objects{ran, service(replicas(2))}, nil, ""},
		"a name from before scaling up": {objects{established, service(replicas(2))}, nil, first},
		"start-first":                   {objects{established, service(startFirst)}, nil, ""},
		"a stack of Docker's commands":  {objects{ran, service(undeployed)}, nil, ""},
	} {
		snap := snapshotOf(c.objects...)
		s, slot := firstSlot(snap)
		for range 2 { // the order of the tasks does not matter
			if got := NextHostname(snap, s, task("9", "", c.next...), slot); got != c.want {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
			slices.Reverse(slot)
		}
	}
}

func TestNoHostnameIsDerivedWithoutTheClustersID(t *testing.T) {
	state := cluster.NewState()
	state.Restore(&cluster.Release{ID: "r", Stack: "shop"})
	if got := NextHostname(state.Snapshot(), service(), task("1", ""), nil); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestWithHostname(t *testing.T) {
	labels := map[string]string{"a": "b"}
	if got := WithHostname(labels, "name"); !maps.Equal(got, map[string]string{"a": "b", LabelHostname: "name"}) {
		t.Errorf("with a name, got %v", got)
	}
	if got := WithHostname(labels, ""); !maps.Equal(got, map[string]string{"a": "b"}) {
		t.Errorf("without a name, got %v", got)
	}
}
