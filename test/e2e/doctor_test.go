package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// diagnosis is what 'miniswarm doctor --format json' prints.
type diagnosis struct {
	Node    report
	Cluster *struct {
		Findings []finding
		Nodes    []report
	}
	Unasked *finding
	code    int
}

type report struct {
	Hostname string
	Findings []finding
}

type finding struct{ Check, Level, Says, Cure string }

// doctor runs 'miniswarm doctor' on a host.
func (c *testCluster) doctor(t *testing.T, host string) (d diagnosis, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	s := c.run(ctx, t, host, nil, "doctor", "--format", "json", "--state-dir", "/nowhere")
	d.code = s.code
	if err := json.Unmarshal([]byte(s.out), &d); err != nil {
		return d, fmt.Errorf("doctor on %s: %w: %s %s", host, err, s.out, s.err)
	}
	return d, nil
}

// findings returns the findings about a node, or about the cluster if where is "cluster".
func (d diagnosis) findings(where string) (fs []finding) {
	if where == "cluster" {
		if d.Unasked != nil {
			fs = append(fs, *d.Unasked)
		}
		if d.Cluster != nil {
			fs = append(fs, d.Cluster.Findings...)
		}
		return fs
	}
	if d.Node.Hostname == where {
		return d.Node.Findings
	}
	if d.Cluster != nil {
		for _, r := range d.Cluster.Nodes {
			if r.Hostname == where {
				return r.Findings
			}
		}
	}
	return nil
}

// wantFinding is a finding that doctor must report.
type wantFinding struct{ where, check, level, says string }

func (d diagnosis) check(w wantFinding) error {
	for _, f := range d.findings(w.where) {
		if f.Check == w.check && f.Level == w.level && strings.Contains(f.Says, w.says) {
			if f.Cure == "" {
				return fmt.Errorf("%s: the finding %q has no remedy", w.where, f.Says)
			}
			return nil
		}
	}
	return fmt.Errorf("%s: no %s about %s with %q among %+v", w.where, w.level, w.check, w.says, d.findings(w.where))
}

// waitForFindings runs doctor on the hosts ask. It returns nil if the findings wanted are reported, each by at least
// one host, and doctor ends with this exit code on all of them.
func (c *testCluster) waitForFindings(t *testing.T, ask []string, code int, wants []wantFinding) error {
	t.Helper()
	var all []diagnosis
	for _, host := range ask {
		d, err := c.doctor(t, host)
		if err != nil {
			return err
		}
		if d.code != code {
			return fmt.Errorf("doctor on %s: exit code %d, want %d", host, d.code, code)
		}
		all = append(all, d)
	}
	for _, w := range wants {
		var errs []error
		for _, d := range all {
			errs = append(errs, d.check(w))
		}
		if !slices.Contains(errs, nil) {
			return errors.Join(errs...)
		}
	}
	return nil
}

// checkHealthy returns nil if doctor has checked this many nodes and found nothing wrong.
func (d diagnosis) checkHealthy(nodes int) error {
	if d.Cluster == nil || len(d.Cluster.Nodes) != nodes {
		return fmt.Errorf("not all nodes reported: %+v", d)
	}
	for _, where := range append([]report{d.Node, {"cluster", d.findings("cluster")}}, d.Cluster.Nodes...) {
		for _, f := range where.Findings {
			if f.Level != "ok" {
				return fmt.Errorf("%s: %+v", where.Hostname, f)
			}
		}
	}
	if d.code != 0 {
		return fmt.Errorf("nothing is wrong, but the exit code is %d", d.code)
	}
	return nil
}

// Doctor finds nothing wrong in a healthy cluster. It names each problem where it is, with a hint, and no longer names
// it after the repair.
func TestDoctor(t *testing.T) {
	c := ownCluster(t, "doctor", lab.Options{Nodes: 4, Managers: 3, Cluster: true, DiskMiB: 1024})
	ctx := t.Context()
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "4", "--publish", "8080:8000",
		c.witness+":1")
	c.waitRunning(t, "w", 4)
	healthy := func(t *testing.T) {
		t.Helper()
		eventually(t, "doctor finds nothing wrong", stepTimeout, func() error {
			d, err := c.doctor(t, "vm1")
			if err != nil {
				return err
			}
			return d.checkHealthy(4)
		})
	}
	healthy(t)
	var out string
	eventually(t, "doctor finds nothing wrong on a worker", stepTimeout, func() (err error) {
		if out, err = c.tryMiniswarm(t, "vm4", "doctor", "--all"); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
	if !strings.Contains(out, "this is a worker") || strings.Contains(out, "\x1b") {
		t.Errorf("doctor on a worker:\n%s", out)
	}

	for _, step := range []struct {
		name         string
		hurt, repair func() error
		code         int
		ask          []string
		wants        []wantFinding
		remembered   bool // doctor reports the fault for a while after its repair
	}{
		{
			name:   "an engine is stopped",
			hurt:   func() error { return c.StopEngine(ctx, "vm4") },
			repair: func() error { return c.StartEngine(ctx, "vm4") },
			code:   2,
			ask:    []string{"vm1"},
			wants:  []wantFinding{{"vm4", "engine", "failure", "is not responding"}},
		},
		{
			name:   "a manager is cut off",
			hurt:   func() error { return c.Cut(ctx, "vm3") },
			repair: func() error { return c.Heal(ctx, "vm3") },
			code:   2,
			ask:    []string{"vm1", "vm3"},
			wants: []wantFinding{
				{"cluster", "quorum", "failure", "has lost contact with manager vm3"},
				{"cluster", "quorum", "failure", "with none to spare"},
				{"cluster", "nodes", "failure", "vm3 ("},
				{"vm1", "managers", "failure", "is not responding"},
				{"cluster", "cluster", "failure", "cannot be checked"},
				{"vm3", "session", "failure", "has not heard from a leader"},
				{"vm3", "managers", "failure", "is not responding"},
			},
		},
		{
			name:   "a disk is full",
			hurt:   func() error { return c.FillDisk(ctx, "vm4") },
			repair: func() error { return c.FreeDisk(ctx, "vm4") },
			code:   2,
			ask:    []string{"vm1"},
			wants:  []wantFinding{{"vm4", "disk", "failure", "B free of"}},
		},
		{
			name:   "a daemon is stopped",
			hurt:   func() error { return c.StopDaemon(ctx, "vm4") },
			repair: func() error { return c.StartDaemon(ctx, "vm4") },
			code:   2,
			ask:    []string{"vm4"},
			wants:  []wantFinding{{"vm4", "daemon", "failure", "is not running"}},
		},
		{
			name: "no node is suitable for a service",
			hurt: func() error {
				_, err := c.tryMiniswarm(t, "vm1", "service", "create", "--detach", "--name", "nowhere",
					"--constraint", "node.hostname==none", c.witness+":1")
				return err
			},
			repair: func() error {
				_, err := c.tryMiniswarm(t, "vm1", "service", "rm", "nowhere")
				return err
			},
			code: 2,
			ask:  []string{"vm1"},
			wants: []wantFinding{{
				"cluster",
				"services",
				"failure",
				"nowhere: 0/1 replicas running; no suitable node (scheduling constraints not satisfied on 4 nodes)",
			}},
		},
		{
			name: "another program deletes miniswarm's firewall rules",
			hurt: func() error {
				_, err := c.Output(ctx, "vm2", "nft", "delete", "table", "ip", "miniswarm")
				return err
			},
			repair:     func() error { return nil },
			code:       1,
			ask:        []string{"vm1"},
			wants:      []wantFinding{{"vm2", "data plane", "warning", "repaired"}},
			remembered: true,
		},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			must(t, step.hurt())
			eventually(t, "doctor reports the fault with a remedy", stepTimeout, func() error {
				return c.waitForFindings(t, step.ask, step.code, step.wants)
			})
			must(t, step.repair())
			if !step.remembered {
				healthy(t)
			}
		}) {
			return
		}
	}
}
