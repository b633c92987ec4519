package doctor

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
)

const host = "unix:///engine.sock"

// member returns an engine with the node id in a swarm whose manager is "m".
func member(id string, state swarm.LocalNodeState) system.Info {
	return system.Info{Swarm: swarm.Info{
		NodeID: id, LocalNodeState: state, ControlAvailable: id == "m",
		RemoteManagers: []swarm.Peer{{NodeID: "m", Addr: "192.0.2.1:2377"}},
	}}
}

func TestFindings(t *testing.T) {
	const leave = "'docker -H " + host + " swarm leave"
	for name, c := range map[string]struct {
		info system.Info
		hint string // "" if there is no finding
	}{
		"package":    {system.Info{DockerRootDir: "/var/lib/docker", OperatingSystem: "Ubuntu 24.04.4 LTS"}, ""},
		"no swarm":   {member("", swarm.LocalNodeStateInactive), ""},
		"worker":     {member("w", swarm.LocalNodeStateActive), leave + "'"},
		"manager":    {member("m", swarm.LocalNodeStateActive), leave + " --force'"},
		"locked":     {member("", swarm.LocalNodeStateLocked), leave + " --force'"},
		"snap":       {system.Info{DockerRootDir: "/var/snap/docker/common/var-lib-docker"}, "'snap remove docker'"},
		"moved snap": {system.Info{DockerRootDir: "/home/d", OperatingSystem: "Ubuntu Core 24"}, "'snap remove docker'"},
	} {
		var hints string
		for _, f := range EngineFindings(c.info, host) {
			hints += f.Cure
		}
		if !strings.Contains(hints, c.hint) || (hints == "") != (c.hint == "") {
			t.Errorf("%s: hints %q, want %q", name, hints, c.hint)
		}
	}
}

func TestSwarmIsBlamedOnlyForItsOwnPort(t *testing.T) {
	for _, c := range []struct {
		id, listen string
		want       bool
	}{
		{"m", "0.0.0.0:2377", true},
		{"m", "[::]:2377", true},
		{"m", "0.0.0.0:377", false},
		{"w", "0.0.0.0:2377", false},
	} {
		if err := SwarmPortError(member(c.id, swarm.LocalNodeStateActive), host, c.listen); (err != nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
