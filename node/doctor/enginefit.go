package doctor

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// This file recognizes Docker Engines with which a node works only in part: a member of a Docker Swarm, and Ubuntu's
// snap. init, join and doctor report them in the same words.

// EngineCheck is the name of the findings' check.
const EngineCheck = "engine"

// EngineFindings returns what is wrong with the engine at host.
func EngineFindings(info system.Info, host string) (found []problems.Finding) {
	if s := info.Swarm.LocalNodeState; s != "" && s != swarm.LocalNodeStateInactive {
		found = append(found, problems.Fail(EngineCheck, leaveHint(info.Swarm, host),
			"the engine is already part of a Docker Swarm, which uses the same ports and networks, "+
				"so published ports and overlay networks can fail"))
	}
	if IsSnap(info) {
		found = append(found, problems.Warn(EngineCheck, "Replace the snap with a package: 'snap remove docker', then "+
			"'apt install docker.io'. The new engine starts empty, so first save the data of your volumes.",
			"the engine is Ubuntu's snap, which cannot see miniswarm's directories, "+
				"so containers cannot mount uploaded files and may not get their secrets"))
	}
	return found
}

// IsSnap reports whether the engine is the snap. That reports its base snap as the operating system, on any host.
func IsSnap(info system.Info) bool {
	return strings.HasPrefix(info.DockerRootDir, "/var/snap/docker/") ||
		strings.HasPrefix(info.OperatingSystem, "Ubuntu Core")
}

// SwarmPortError returns an error if the engine at host is a Swarm manager with the port of the address listen.
func SwarmPortError(info system.Info, host, listen string) error {
	_, port, _ := net.SplitHostPort(listen)
	hasPort := func(p swarm.Peer) bool { return p.NodeID == info.Swarm.NodeID && strings.HasSuffix(p.Addr, ":"+port) }
	if !slices.ContainsFunc(info.Swarm.RemoteManagers, hasPort) {
		return nil
	}
	return fmt.Errorf("cannot listen on port %s, because the Docker Engine is a manager of a Docker Swarm, "+
		"which uses the same ports and networks\n%s", port, leaveHint(info.Swarm, host))
}

// leaveHint names the engine with -H, because DOCKER_HOST may lead to miniswarm.
func leaveHint(s swarm.Info, host string) string {
	leave := "Run 'docker -H " + host + " swarm leave"
	const readFirst = ": read docs/from-docker-swarm.md first."
	if isWorker := s.LocalNodeState == swarm.LocalNodeStateActive && !s.ControlAvailable; isWorker {
		return leave + "'. Leaving stops that swarm's tasks here" + readFirst
	}
	return leave + " --force'; if that swarm has other managers, demote this one before. " +
		"Leaving stops that swarm's tasks here, and on its last manager deletes its services and secrets" + readFirst
}
