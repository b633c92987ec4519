package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// With several managers, the one that serves the command is demoted last. Side effects of the first demotions are no
// errors.
func TestDemoteSeveralManagers(t *testing.T) {
	lost := refusal{
		http.StatusServiceUnavailable,
		"the leader changed before it answered; check whether the request was carried out before you try again",
	}
	for name, c := range map[string]struct {
		disturb func(n *swarm.Node, nth int) error // nth counts the updates from 1
		code    int
		stderr  string
	}{
		"no side effects": {
			disturb: func(*swarm.Node, int) error { return nil },
		},
		"the version changes": {
			disturb: func(n *swarm.Node, nth int) error { n.Version.Index += uint64(nth % 2); return nil },
		},
		"no response, not done": {
			disturb: func(_ *swarm.Node, nth int) error { return map[bool]error{true: lost}[nth == 2] },
		},
		"no response, but done": {
			disturb: func(n *swarm.Node, nth int) error {
				if nth != 2 {
					return nil
				}
				n.Spec.Role = swarm.NodeRoleWorker
				return lost
			},
		},
		"somebody else changes the node": {
			disturb: func(n *swarm.Node, nth int) error {
				n.Spec.Availability, n.Version.Index = swarm.NodeAvailabilityDrain, n.Version.Index+1
				return nil
			},
			code: exitFailed, stderr: "update out of sequence",
		},
		"never a response": {
			disturb: func(*swarm.Node, int) error { return lost },
			code:    exitFailed, stderr: "the leader changed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFake(t, t.TempDir())
			f.member = true
			var order []string
			nth := 0
			for i := range f.nodes {
				f.nodes[i].Spec.Role = swarm.NodeRoleManager
			}
			f.disturb = func(n *swarm.Node) error {
				nth++
				if len(order) == 0 || order[len(order)-1] != n.Description.Hostname {
					order = append(order, n.Description.Hostname)
				}
				return c.disturb(n, nth)
			}
			code, _, stderr := callAt(t, f.host(), "node", "demote", "vm2", "vm1", "vm3")
			if code != c.code || !strings.Contains(stderr, c.stderr) {
				t.Fatalf("code %d, %s", code, stderr)
			}
			if got := strings.Join(order, " "); code == 0 && got != "vm2 vm3 vm1" {
				t.Errorf("order: %s", got)
			}
		})
	}
}
