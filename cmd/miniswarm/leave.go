package main

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// queryTimeout limits the optional requests of leave and stop. The daemon waits less than that for its engine.
const queryTimeout = 5 * time.Second

func leaveCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "leave", Usage: "Remove this machine from its cluster", Category: cmdenv.GroupCluster,
		Description: `The containers and networks of the cluster are removed from this machine. The
daemon keeps running. On a machine that is not in a cluster, --force removes
leftovers from an earlier membership, such as after a reinstallation.`,
		UsageText: "miniswarm leave",
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name: "force", Aliases: []string{"f"},
				Usage: "Leave even if this node is a manager; this deletes its copy of the cluster's state",
			},
		},
		Action: cmdenv.WithClient(e, func(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
			info := infoBeforeLeaving(c.Context, cl)
			var containers []container.Summary
			if lastManager := info.ControlAvailable && info.Managers == 1; info.NodeID != "" && !lastManager {
				containers = containersOfServices(c.Context, cl)
			}
			if err := cl.SwarmLeave(c.Context, c.Bool("force")); err != nil {
				return err
			}
			if info.LocalNodeState == swarm.LocalNodeStateInactive {
				fmt.Fprintln(e.Stdout, "This machine was not in a cluster. "+
					"Removed the running containers, networks and\n"+
					"firewall rules left by an earlier membership. Named volumes were kept.")
				return nil
			}
			fmt.Fprintln(e.Stdout, "Node left the cluster.")
			fmt.Fprint(e.Stderr, volumesLeftBehind(containers), leftToRemove(info))
			return nil
		}),
	}
}

// infoBeforeLeaving returns what the node knows of itself, or nothing. Its engine may hang.
func infoBeforeLeaving(ctx context.Context, cl *client.Client) swarm.Info {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	info, _ := cl.Info(ctx)
	return info.Swarm
}

// leftToRemove returns what remains of a node that has left, and how to remove it.
func leftToRemove(was swarm.Info) string {
	text := "\nWhat is left, and how to remove it if you no longer need it:\n"
	if lastManager := was.ControlAvailable && was.Managers == 1; was.NodeID != "" && !lastManager {
		text += fmt.Sprintf("  its entry in 'node ls'   on a manager: miniswarm node rm %.12s\n", was.NodeID)
		// A clone reports the original's ID until the leader has refused it, which needs a connection.
		text += "                           (not if this machine is a clone of that node)\n"
	}
	return text + `  images and volumes       docker image rm, docker volume rm (deletes their data)
  the running daemon       miniswarm stop; systemctl disable miniswarm
  miniswarm and its files  apt purge miniswarm, dnf remove miniswarm or
                           make uninstall; then rm -rf /var/lib/miniswarm
`
}

const labelServiceName = "com.docker.swarm.service.name"

var anonymousVolume = regexp.MustCompile(`^[0-9a-f]{64}$`)

// containersOfServices returns the node's containers of services, or nothing. A worker cannot ask the managers which
// volumes are in use.
func containersOfServices(ctx context.Context, cl *client.Client) []container.Summary {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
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
				line := fmt.Sprintf("  %s, used by %s", m.Name, c.Labels[labelServiceName])
				if _, isAnonymous := replicadata.Parse(m.Name); isAnonymous {
					line += "; anonymous: if this machine joins a cluster, " + replicadata.HowLongKept
				}
				lines[line+"\n"] = true
			}
		}
	}
	if len(lines) == 0 {
		return ""
	}
	return "\nWarning: these volumes stay on this machine:\n" + strings.Join(slices.Sorted(maps.Keys(lines)), "") +
		`Replicas pinned to them stay pending. They start if this machine joins again with the same host name.
To retire a machine, first drain it with 'miniswarm node update --move-volumes'.
`
}
