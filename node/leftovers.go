package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file finds and removes leftovers: the containers, networks and firewall rules that remain when a machine loses
// its state directory without leaving its cluster. If another daemon on the machine runs the data plane
// (ingress.Taken), nothing counts as a leftover, because it may belong to that daemon.

const (
	checkLeftovers = "leftovers"

	hintByLeaving = "Run 'miniswarm leave --force' on that machine. It removes these leftovers, and keeps named volumes."
	// A daemon that does not run may have another state directory, and leaving would then erase a real membership.
	hintWithoutDaemon = "Run 'miniswarm start', then 'miniswarm doctor' again: " +
		"the daemon knows whether these are its own, and how to remove them."
)

// checkUnjoined finds the leftovers on a machine that is in no cluster. It needs no daemon.
func checkUnjoined(ctx context.Context, cfg Config, hint string) []problems.Finding {
	if _, err := os.Stat(filepath.Join(cfg.StateDir, statedir.StateFile)); !errors.Is(err, fs.ErrNotExist) ||
		!cfg.DataPlane || ingress.Taken() || hasLog(cfg.StateDir) { // a recovery from the log adopts the containers
		return nil
	}
	if left, _, _ := findLeftovers(ctx, cfg.Engine, ""); len(left) > 0 { // the engine has a check of its own
		return []problems.Finding{problems.Warn(checkLeftovers, hint, "%s", stillRunning(left))}
	}
	if ingress.HasRules() {
		return []problems.Finding{problems.Warn(checkLeftovers, hint,
			"this machine still has the firewall rules of an earlier membership in a cluster")}
	}
	return nil
}

// checkLeftovers finds the containers of earlier memberships.
func (m *membership) checkLeftovers(ctx context.Context) []problems.Finding {
	if m.mesh == nil && ingress.Taken() {
		return nil
	}
	left, _, _ := findLeftovers(ctx, m.node.cfg.Engine, m.nodeID) // the engine has a check of its own
	if len(left) == 0 {
		return nil
	}
	var ids string
	for _, c := range left {
		ids += fmt.Sprintf(" %.12s", c.ID)
	}
	return []problems.Finding{problems.Warn(checkLeftovers,
		"No service controls them, and tasks that need their volumes wait. "+
			"On that machine, run 'docker stop"+ids+" && docker rm"+ids+"'. The volumes stay.",
		"%s", stillRunning(left))}
}

// checkStrayContainers finds the containers of this membership that run without a task.
func (m *membership) checkStrayContainers(ctx context.Context) (found []problems.Finding) {
	stray, _ := m.agent.StrayContainers(ctx) // the engine has a check of its own
	for _, c := range stray {
		hint := fmt.Sprintf("The node is trying to stop it. Until then, it may share volumes with its replacement. "+
			"If this persists, run 'docker kill %.12s' on that node, and read 'journalctl -u docker'.", c.ID)
		found = append(found, problems.Warn(checkLeftovers, hint,
			"container %s runs although its task has ended", c.Labels[engineclient.LabelTaskName]))
	}
	return found
}

func stillRunning(left []container.Summary) string {
	var names []string
	for _, c := range left {
		names = append(names, c.Labels[engineclient.LabelTaskName])
	}
	slices.Sort(names)
	return "containers of this machine's earlier membership in a cluster still run: " + strings.Join(names, ", ")
}

// findLeftovers returns [docker.Leftovers], and the ids of the nodes that have such containers or any network.
func findLeftovers(ctx context.Context, host, nodeID string) (left []container.Summary, nodes []string, err error) {
	engine, err := engineclient.Open(host)
	if err != nil {
		return nil, nil, err
	}
	defer engine.Close()
	if left, err = docker.Leftovers(ctx, engine, nodeID); err != nil {
		return nil, nil, err
	}
	for _, c := range left {
		nodes = append(nodes, c.Labels[engineclient.LabelNodeID])
	}
	networks, err := engine.Networks(ctx, engineclient.LabelNetworkNode, "")
	for _, n := range networks {
		nodes = append(nodes, n.Labels[engineclient.LabelNetworkNode])
	}
	slices.Sort(nodes)
	// An id becomes the name of a directory that is removed.
	return left, slices.DeleteFunc(slices.Compact(nodes), func(id string) bool { return !nodeIDForm.MatchString(id) }), err
}

var nodeIDForm = regexp.MustCompile(`^[0-9a-z]{25}$`)

// removeLeftovers does for each earlier membership what leave would have done. Without leftovers it fails as Docker
// does on a machine that is in no swarm.
func (n *Node) removeLeftovers() error {
	notInSwarm := apierror.Unavailable(apierror.NotInSwarm)
	if !n.cfg.DataPlane || ingress.Taken() || hasLog(n.cfg.StateDir) { // a recovery from the log adopts the containers
		return notInSwarm
	}
	ctx, cancel := context.WithTimeout(n.runContext(), leaveTimeout)
	defer cancel()
	listing, stop := context.WithTimeout(ctx, timedcheck.ResponseLimit)
	defer stop()
	_, nodes, err := findLeftovers(listing, n.cfg.Engine, "")
	switch {
	case len(nodes) == 0 && !ingress.HasRules():
		return notInSwarm
	case err != nil:
		return fmt.Errorf("this machine is in no cluster, and leftovers of an earlier one cannot be removed: %w", err)
	case len(nodes) == 0:
		nodes = []string{n.ids.Next()} // the rules belong to no particular node
	}
	for _, id := range nodes {
		err = errors.Join(err, n.cleanUpAs(ctx, id, new(statedir.State)))
	}
	if err := errors.Join(err, os.RemoveAll(filepath.Join(n.cfg.StateDir, statedir.AgentDir))); err != nil {
		return fmt.Errorf("this machine is in no cluster, and some leftovers of an earlier one remain: %w; %s",
			err, hintLeftovers)
	}
	n.cfg.Logger.Info("removed leftovers of earlier membership", "nodes", nodes)
	return nil
}
