package engineapi

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestWhatIsSaidAboutSocketMounts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	upgraded := aNode("node1", "vm1")
	upgraded.Description = cluster.WithFeatureLevel(upgraded.Description, cluster.CurrentFeatureLevel)
	w.control.put(t, upgraded, aNode("node2", "vm2"))
	for _, c := range []struct {
		name, source, host, label, serviceLabel string
		problem                                 string
		refused, noted                          bool
	}{
		{name: "upgraded node", source: "/var/run/docker.sock", host: "vm1", noted: true},
		{name: "other path", source: "/run/docker.sock", host: "vm2", noted: true},
		{name: "own name", source: "/run/miniswarm.sock", host: "vm2", noted: true},
		{name: "bare engine", source: "/run/docker.sock", host: "vm2", label: "engine"},
		{name: "capital letter", source: "/run/docker.sock", host: "vm2", label: "Engine"},
		{name: "wrong value", source: "/run/docker.sock", label: "docker", problem: "invalid value", refused: true},
		{name: "wrong place", source: "/s", serviceLabel: "engine", problem: "--container-label", refused: true},
	} {
		spec := serviceSpec("tool")
		spec.Labels = map[string]string{cluster.LabelSocket: c.serviceLabel}
		spec.TaskTemplate.ContainerSpec.Labels = map[string]string{cluster.LabelSocket: c.label}
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: c.source, Target: "/s"}}
		if c.host != "" {
			spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==" + c.host}}
		}
		got := must[api.CheckResponse](
			w, 200, "POST", "/miniswarm/check", api.CheckRequest{Services: []swarm.ServiceSpec{spec}}).Problems
		if len(got) != min(len(c.problem), 1) ||
			len(got) > 0 && (!strings.Contains(got[0].Message, c.problem) || got[0].Warning == c.refused) {
			t.Errorf("%s: problems %+v", c.name, got)
		}
		if c.refused {
			continue
		}
		plan := must[dryrun.Response](w, 200, "POST", "/miniswarm/plan",
			dryrun.Request{Services: []dryrun.Service{{Spec: spec}}})
		if strings.Contains(plan.Text, "control of the whole cluster") != c.noted {
			t.Errorf("%s: the dry run says:\n%s", c.name, plan.Text)
		}
	}
}
