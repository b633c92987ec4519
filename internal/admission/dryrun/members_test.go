package dryrun

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
)

func TestMembersAreShownInOrder(t *testing.T) {
	w := newDataWorld(t)
	deploy := func(image string) string {
		var req Request
		for _, name := range []string{"m1", "m2", "m3"} {
			s := Service{Spec: withData(named(name))}
			c := s.Spec.TaskTemplate.ContainerSpec
			s.Spec.Labels, c.Image, c.Mounts[0].Source = map[string]string{stacklabel.Key: "app"}, image, name
			if old := w.Snapshot().ServiceNamed(name); old != nil {
				s.ID = old.ID
			}
			w.must(specs.Normalize(&s.Spec, specs.MaxAPIVersion))
			req.Services = append(req.Services, s)
		}
		sim := In(w.World)
		w.must(sim.Apply(&req))
		return sim.Run(func() bool { return true }).Text
	}
	if text := deploy("db:1"); strings.Contains(text, "one at a time") {
		t.Error(text)
	}
	if text := deploy("db:2"); !strings.Contains(text, "one at a time: m1, then m2, then m3.") {
		t.Error(text)
	}
}
