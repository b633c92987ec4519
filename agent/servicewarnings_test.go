package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/ports"
)

func TestOnlyTheServicesOwnPortsAreReported(t *testing.T) {
	inUse := func(protocol plan.Protocol, port uint16, process string) error {
		key := plan.PortKey{Protocol: protocol, Port: port}
		return fmt.Errorf("wrapped: %w", &ports.InUseError{Port: key, Process: process, PID: 7})
	}
	err := errors.Join(inUse(plan.TCP, 80, "nginx"), inUse(plan.UDP, 2222, "dns"), inUse(plan.TCP, 2222, "sshd"))
	got := portWarnings(err, "", []swarm.PortConfig{{Protocol: "tcp", PublishedPort: 2222}})
	if len(got) != 1 || !strings.Contains(got[0], "in use by sshd (pid 7)") {
		t.Errorf("got %q", got)
	}
}
