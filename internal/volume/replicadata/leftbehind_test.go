package replicadata

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Each case asks about the replica volume on node a.
func TestIsLeftBehind(t *testing.T) {
	renamed := service(func(s *cluster.Service) { s.Spec.Name = "shop_renamed" })
	other := func(edit serviceEdit) *cluster.Service {
		return service(func(s *cluster.Service) { s.ID, s.Spec.Name = "other", "other" }, edit)
	}
	withoutContainers := func(s *cluster.Service) { s.Spec.TaskTemplate.ContainerSpec = nil }
	for name, c := range map[string]struct {
		objects objects
		want    bool
	}{
		"its replica runs":             {objects{task("1", "a")}, false},
		"its replica has stopped":      {objects{task("1", "a", ended)}, false},
		"its service was renamed":      {objects{renamed, task("1", "a")}, false},
		"its service has no task":      {nil, true},
		"a failover":                   {objects{task("1", "a", ended), task("2", "b", dataID("2"))}, true},
		"a failover that is not ready": {objects{task("1", "a", ended), task("2", "b", dataID("2"), starting)}, false},
		"another mount":                {objects{task("1", "a", ended), task("2", "a", withoutData)}, true},
		"it has moved here":            {objects{task("1", "b", ended), movedTo("b", "a")}, false},
		"the replica runs elsewhere":   {objects{task("1", "b")}, true},
		"an import for a lost node":    {objects{task("1", "b"), down("b")}, false},
		"an import for a lost volume":  {objects{task("1", "b", ended)}, false},
		"a service mounts it":          {objects{other(serviceMounts(mount.Mount{Source: data}))}, false},
		"a service mounts another":     {objects{other(serviceMounts(named))}, true},
		"a service has no containers":  {objects{other(withoutContainers)}, true},
		"a service has mounted it":     {objects{&cluster.Volume{Name: data, Adopted: true}}, false},
		"it only has a record":         {objects{&cluster.Volume{Name: data}}, true},
	} {
		if got := IsLeftBehind(snapshotOf(append(c.objects, node("a", data))...), data, "a"); got != c.want {
			t.Errorf("%s: left behind is %t", name, got)
		}
	}
	if IsLeftBehind(snapshotOf(), "rows", "a") {
		t.Error("a named volume is left behind")
	}
	ofRemovedService := Name(task("1", "a", func(t *cluster.Task) { t.ServiceID = "removed" }), "/data")
	if !IsLeftBehind(snapshotOf(task("1", "a")), ofRemovedService, "a") {
		t.Error("the volume of a removed service is not left behind")
	}
}

func TestRemovalWarnsOnlyOfWrittenData(t *testing.T) {
	unwritten, withData := task("1", "a").Task, task("2", "a", written).Task
	if got := RemovalWarning("db", []swarm.Task{unwritten}); got != "" {
		t.Errorf("without data, got %q", got)
	}
	if got := RemovalWarning("db", []swarm.Task{unwritten, withData}); !strings.Contains(got, "/data") {
		t.Errorf("with data, got %q", got)
	}
}
