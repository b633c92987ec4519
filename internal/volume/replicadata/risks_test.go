package replicadata

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestTargets(t *testing.T) {
	s := service(serviceMounts(
		named,
		mount.Mount{Type: mount.TypeVolume, Target: "/anonymous/"},
		mount.Mount{Type: mount.TypeVolume, Target: "/read-only", ReadOnly: true},
		mount.Mount{Type: mount.TypeBind, Source: cluster.SentSource("file", "id"), Target: "/uploaded"},
		mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/host"},
	))
	if got, want := Targets(s.Spec), []string{"/anonymous", "/uploaded"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRollbackWarnings(t *testing.T) {
	constrained := func(s *cluster.Service) {
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==b"}}
	}
	reserving := func(r *swarm.Resources) serviceEdit {
		return func(s *cluster.Service) { s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: r} }
	}
	hasWritten, unwritten := task("1", "a", written), task("1", "a")
	for name, c := range map[string]struct {
		objects objects
		to      *cluster.Service
		want    string // a part of the only warning
	}{
		"the data is passed on": {objects{hasWritten}, service(), ""},
		"no replica volumes":    {objects{hasWritten, service(undeployed)}, service(startFirst), ""},
		"start-first":           {objects{hasWritten}, service(startFirst), "only a copy"},
		"nothing was written":   {objects{unwritten}, service(startFirst), ""},
		"its node cannot tell":  {objects{unwritten, down("a")}, service(startFirst), "only a copy"},
		"a new constraint":      {objects{hasWritten}, service(constrained), "does not follow"},
		"the same constraint":   {objects{hasWritten, service(constrained)}, service(constrained), ""},
		"a reservation":         {objects{hasWritten}, service(reserving(&swarm.Resources{NanoCPUs: 1})), "does not follow"},
		"no reservation":        {objects{hasWritten}, service(reserving(nil)), ""},
		"fewer replicas":        {objects{hasWritten, service(replicas(2))}, service(), "the rollback removes"},
		"global instead":        {objects{hasWritten, service(replicas(2))}, service(global), ""},
		"fewer, and another mount": {
			objects{hasWritten, service(replicas(2))}, service(serviceMounts(named)), "changed mount",
		},
		"from a named volume":       {objects{service(serviceMounts(named))}, service(), "does not mount volume rows"},
		"the same named volume":     {objects{service(serviceMounts(named))}, service(serviceMounts(named)), ""},
		"the same anonymous volume": {objects{service(serviceMounts(anonymous))}, service(serviceMounts(anonymous)), ""},
	} {
		snap := snapshotOf(c.objects...)
		got := RollbackWarnings(snap, snap.Service("db"), c.to.Spec)
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
