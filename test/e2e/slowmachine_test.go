package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// On a machine where each iptables command takes 3 s, init and doctor still check the firewall, and the first task of a
// service runs although its network takes long to create.
func TestSlowMachine(t *testing.T) {
	const limit = 6 * time.Minute
	c := ownCluster(t, "slow", lab.Options{Nodes: 1})
	c.runScript(t, "vm1", fmt.Sprintf(`iptables -w -A INPUT -p udp --dport 4789 -j DROP
		cd %s
		real=$(realpath "$(command -v iptables)")
		cp "$real" fast
		printf '#!/bin/bash\nsleep 3\nexec -a "$0" %%s/fast "$@"\n' "$PWD" >slow
		chmod +x slow
		mount --bind slow "$real"`, t.TempDir()))

	result := c.run(t.Context(), t, "vm1", nil, "init", "--advertise-addr", "eth0", "--dispatcher-heartbeat", "20s")
	t.Log(result.err)
	warned := strings.Contains(result.err, "blocks 4789/udp") || strings.Contains(result.err, "the firewall")
	if result.code != 0 || !warned {
		t.Fatalf("init: %+v", result)
	}
	c.typed(t, "network create --driver overlay app")
	c.typed(t, "service create --detach --name web --network app", c.witness+":1")
	eventually(t, "the first task runs", limit, func() error {
		tasks := c.typed(t, "service ps --no-trunc web --format", "{{.CurrentState}} {{.Error}}")
		if strings.Contains(tasks, "Rejected") {
			t.Fatal(tasks)
		}
		if !strings.HasPrefix(tasks, "Running") {
			return fmt.Errorf("tasks: %s", tasks)
		}
		return nil
	})
	eventually(t, "doctor finds the rule", limit, func() error {
		result := c.run(t.Context(), t, "vm1", nil, "doctor", "--local")
		t.Log(result.out)
		if result.code != 1 {
			t.Fatalf("doctor must only warn: %+v", result)
		}
		if !strings.Contains(result.out, "blocks 4789/udp") {
			return fmt.Errorf("doctor: %s", result.out)
		}
		return nil
	})
}

// Doctor on a worker tells a manager that does not respond from one that has stopped.
func TestDoctorTellsTimeoutsFromRefusals(t *testing.T) {
	c := ownCluster(t, "frozen", lab.Options{Nodes: 2, Cluster: true})
	c.waitAllReady(t)
	expect := func(faultErr error, wants ...wantFinding) {
		t.Helper()
		if faultErr != nil {
			t.Fatal(faultErr)
		}
		if err := c.waitForFindings(t, []string{"vm2"}, 2, wants); err != nil {
			t.Error(err)
		}
	}
	ctx := t.Context()
	expect(errors.Join(c.PauseDaemon(ctx, "vm1"), c.PauseEngine(ctx, "vm2")),
		wantFinding{"vm2", "managers", "warning", "accepts connections, but a request to it timed out"},
		wantFinding{"vm2", "engine", "failure", "timed out after 20s"},
		wantFinding{"vm2", "leftovers", "warning", "timed out"})
	expect(errors.Join(c.Resume(ctx, "vm1"), c.Resume(ctx, "vm2"), c.StopDaemon(ctx, "vm1")),
		wantFinding{"vm2", "managers", "failure", "connection refused"})
}
