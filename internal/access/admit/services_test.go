package admit

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestWhatAKeyMaySetInAContainer(t *testing.T) {
	type spec = swarm.ContainerSpec
	limit := func(name string, soft, hard int64) []*container.Ulimit {
		return []*container.Ulimit{{Name: name, Soft: soft, Hard: hard}}
	}
	for name, c := range map[string]struct {
		spec    spec
		verdict string
	}{
		"a default capability":  {spec{CapabilityAdd: []string{"cap_chown"}}, allowed},
		"another capability":    {spec{CapabilityAdd: []string{"CHOWN", "SYS_ADMIN"}}, "CapabilityAdd"},
		"a higher OOM score":    {spec{OomScoreAdj: 1}, allowed},
		"a lower OOM score":     {spec{OomScoreAdj: -1}, "OomScoreAdj"},
		"open files":            {spec{Ulimits: limit("nofile", 0, maxUlimit)}, allowed},
		"a null limit":          {spec{Ulimits: []*container.Ulimit{nil}}, allowed},
		"locked memory":         {spec{Ulimits: limit("memlock", 1, 1)}, "Ulimits[0]"},
		"unlimited files":       {spec{Ulimits: limit("nofile", 1, -1)}, "Ulimits[0]"},
		"too many files":        {spec{Ulimits: limit("nofile", 1, maxUlimit+1)}, "Ulimits[0]"},
		"the usual isolation":   {spec{Isolation: container.IsolationDefault}, allowed},
		"another isolation":     {spec{Isolation: container.IsolationHyperV}, "Isolation"},
		"a label of its own":    {spec{Labels: labels{"team": "a"}}, allowed},
		"a proxy's label":       {spec{Labels: labels{"Traefik.enable": "true"}}, "Labels[Traefik.enable]"},
		"another stack's label": {spec{Labels: named("blog_web").Labels}, stackField},
		"no sysctls":            {spec{Sysctls: labels{}}, allowed},
		"a sysctl":              {spec{Sysctls: labels{"a": "b"}}, "Sysctls"},
		"a field in a list": {
			spec{Configs: []*swarm.ConfigReference{{Runtime: &swarm.ConfigReferenceRuntimeTarget{}}}}, "Configs[0].Runtime",
		},
	} {
		writes{name: {nil, web(inContainer(func(s *spec) { *s = c.spec })), c.verdict}}.check(t)
	}
}

func TestWhatAKeyMaySetInAService(t *testing.T) {
	logs := func(driver string, options labels) *cluster.Service {
		return web(func(s *cluster.Service) {
			s.Spec.TaskTemplate.LogDriver = &swarm.Driver{Name: driver, Options: options}
		})
	}
	withoutContainers := web(func(s *cluster.Service) { s.Spec.TaskTemplate.ContainerSpec = nil })
	hostname := func(name string) edit { return label(replicadata.LabelHostname, name) }
	const hostnameField = "Labels[" + replicadata.LabelHostname + "]"
	writes{
		"local logs":            {nil, logs("local", labels{"max-size": "1m"}), allowed},
		"remote logs":           {nil, logs("syslog", nil), "TaskTemplate.LogDriver.Name"},
		"another log option":    {nil, logs("local", labels{"env": "A"}), "TaskTemplate.LogDriver.Options[env]"},
		"no containers":         {nil, withoutContainers, "TaskTemplate.Runtime"},
		"a takeover's name":     {objects{web(hostname("a"))}, web(hostname("a"), replicas(2)), allowed},
		"another host name":     {objects{web(hostname("a"))}, web(hostname("b")), hostnameField},
		"an empty name instead": {objects{web()}, web(hostname("")), hostnameField},
	}.check(t)
}

func TestALockedServiceStaysAsItIs(t *testing.T) {
	foreign := mountsSecret("blog_token")
	writes{
		"an update":         {objects{web(hostPath)}, web(), lockedByHostPath + "; the key can only leave"},
		"by a secret":       {objects{web(foreign)}, web(), "Secrets: an administrator can create it with the label"},
		"by more than that": {objects{web(hostPath, foreign)}, web(), "Mounts[0].Source: so ask an administrator"},
	}.check(t)
	transactions{"a removal": {objects{web(hostPath)}, removes(web()), lockedByHostPath}}.check(t)
	if got := admitted(t, objects{web(hostPath)}, "", web(hostPath)).Changes; len(got) > 0 {
		t.Errorf("an update that changes nothing is stored: %+v", got)
	}
}

func TestAFailedUpdateReturnsOnlyToWhatTheKeyMaySet(t *testing.T) {
	for name, c := range map[string]struct {
		previous *cluster.Service
		want     string
	}{
		"the key's spec":          {web(image("earlier")), "earlier"},
		"an administrator's spec": {web(image("earlier"), hostPath), "stored"},
		"a spec of another stack": {web(image("earlier"), inStack("blog")), "stored"},
	} {
		result := admitted(t, objects{web(image("stored"))}, "", web(previously(c.previous)))
		if got := containerOf(result.Changes[0].Object.(*cluster.Service).PreviousSpec).Image; got != c.want {
			t.Errorf("%s: it would return to the %s image, want the %s one", name, got, c.want)
		}
	}
}

// Scaling would add replicas of the stable version.
func TestAKeyKeepsNoCanaryBesideAnAdministratorsSpec(t *testing.T) {
	canary := func(s *cluster.Service) { s.CanarySlots = []int{1} }
	stored := objects{web(image("stored"))}
	writes{
		"the key's spec":          {stored, web(canary, previously(web(image("earlier")))), allowed},
		"an administrator's spec": {stored, web(canary, previously(web(image("earlier"), hostPath))), "PreviousSpec"},
	}.check(t)
}
