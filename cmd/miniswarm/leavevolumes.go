package main

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"
)

const labelServiceName = "com.docker.swarm.service.name"

var anonymousVolume = regexp.MustCompile(`^[0-9a-f]{64}$`)

// containersOfServices returns the node's containers of services, or nothing. A worker cannot ask the managers which
// volumes are in use.
func containersOfServices(ctx context.Context, cl *client.Client) []container.Summary {
	ctx, cancel := context.WithTimeout(ctx, defaultPingTimeout)
	defer cancel()
	opts := container.ListOptions{Filters: filters.NewArgs(filters.Arg("label", labelServiceName))}
	list, _ := cl.ContainerList(ctx, opts)
	return list
}

// volumesLeftBehind names the volumes that the containers of a node that has left were using.
func volumesLeftBehind(containers []container.Summary) string {
	lines := make(map[string]bool)
	for _, c := range containers {
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume && m.Driver == "local" && !anonymousVolume.MatchString(m.Name) {
				lines[fmt.Sprintf("  %s, used by %s\n", m.Name, c.Labels[labelServiceName])] = true
			}
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return "\nWarning: these volumes stay on this machine:\n" + strings.Join(slices.Sorted(maps.Keys(lines)), "") +
		`Replicas that stay with them wait. To go on with the data, join again; then run
'miniswarm node rm' for the old entry and 'miniswarm service update --force SERVICE'.
To retire a machine, first drain it with 'miniswarm node update --move-volumes'.
`
}
