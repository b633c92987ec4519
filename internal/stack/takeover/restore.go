package takeover

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file decides whether a project may be restored: get back the networks and restart policies that the takeover
// has changed, so that Compose can start it.

// CheckRestore returns an error if the project's containers would start beside the stack, or on outdated data.
func CheckRestore(p api.ComposeProject, req ReturnRequest) error {
	if len(req.Remaining) > 0 {
		return fmt.Errorf("the stack still has service %s", req.Remaining[0])
	}
	if moved := req.MovedData(p.Containers...); len(moved) > 0 {
		return fmt.Errorf("its data has moved to %s, so DO NOT start it yet; deploy the stack again, and bring back %s "+
			"with 'miniswarm volume move'", req.Moved[moved[0]], strings.Join(moved, ", "))
	}
	for _, c := range p.Containers {
		for _, m := range c.Mounts {
			if m.Lent {
				return fmt.Errorf("the anonymous volume %s of %s has not been returned yet", m.Target, c.Service)
			}
		}
	}
	return nil
}

// MovedData returns the containers' writable volumes that are on another node now.
func (req ReturnRequest) MovedData(containers ...api.ComposeContainer) (moved []string) {
	for _, c := range containers {
		for _, m := range c.Mounts {
			for _, volume := range volumesWith(req.Stack, m) {
				if req.Moved[volume] != "" && !m.ReadOnly && !slices.Contains(moved, volume) {
					moved = append(moved, volume)
				}
			}
		}
	}
	return moved
}

// volumesWith returns the names under which the cluster may have moved a mount's data.
func volumesWith(stack string, m api.ComposeMount) (names []string) {
	if !path.IsAbs(m.Source) {
		return []string{m.Source}
	}
	for _, dir := range hostdata.Enclosing(m.Source) {
		names = append(names, hostdata.Name(stack, dir))
	}
	return names
}

// WritesData reports whether a container has a mount whose contents another image could have converted.
func WritesData(c api.ComposeContainer) bool {
	return slices.ContainsFunc(c.Mounts, func(m api.ComposeMount) bool {
		if m.Anonymous {
			return isLendable(m)
		}
		return !m.ReadOnly && !isSystemPath(m) && !isConfigFile(m)
	})
}

// planUndoRestore lets a removed stack be deployed again without --take-over, if its project was restored but has not
// started since. It returns the projects as they will be then.
func (d *decider) planUndoRestore() []api.ComposeProject {
	i := slices.IndexFunc(d.Projects, func(p api.ComposeProject) bool { return p.RestoredBy == d.Stack })
	if d.Requested || i < 0 {
		return d.Projects
	}
	projects := slices.Clone(d.Projects)
	p := &projects[i]
	d.UndoesRestore, d.Steps = true, api.TakeOverRequest{NodeID: p.NodeID, Project: p.Name}
	d.planNetworks(*p)
	p.Networks, p.Containers = nil, slices.Clone(p.Containers)
	for i := range p.Containers {
		p.Containers[i].StartsAtBoot = false
	}
	return projects
}
