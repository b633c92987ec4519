package mountcheck

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

const (
	// bindCheckTimeout limits the wait for all nodes. A node that does not respond may have every path.
	bindCheckTimeout = 5 * time.Second
	// bindQueries is how many nodes are asked at a time.
	bindQueries = 32
)

// BindSources returns the sources of bind mounts that are missing on nodes that may run their services.
func BindSources(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, services []swarm.ServiceSpec,
) (problems []api.Problem) {
	missing := make(map[*cluster.Node]map[string]bool) // by path
	nodes := make([][]*cluster.Node, len(services))
	for i, spec := range services {
		for _, m := range bindMounts(spec) {
			if nodes[i] == nil {
				nodes[i] = possibleNodes(snap, spec)
			}
			for _, n := range nodes[i] {
				if missing[n] == nil {
					missing[n] = make(map[string]bool)
				}
				missing[n][m.Source] = false
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, bindCheckTimeout)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(bindQueries)
	for n, paths := range missing {
		if n.Status.State == swarm.NodeStateReady {
			g.Go(func() error {
				route := "/missing-paths"
				if bindsource.Reports(n) {
					route = "/planned-paths"
				}
				lacks, err := nodecall.Ask[[]string](ctx, dial, n.ID, http.MethodPost, route, slices.Collect(maps.Keys(paths)))
				for _, path := range lacks {
					paths[path] = true
				}
				return err
			})
		}
	}
	_ = g.Wait() // see bindCheckTimeout
	for i, spec := range services {
		for _, m := range bindMounts(spec) {
			var lacking []string
			areAvoided := spec.Mode.Global == nil && spec.Mode.GlobalJob == nil
			for _, n := range nodes[i] {
				if missing[n][m.Source] {
					lacking = append(lacking, snap.NodeName(n.ID))
					areAvoided = areAvoided && bindsource.Reports(n)
				}
			}
			if len(lacking) > 0 {
				p := missingSource(spec.Name, m, lacking, len(nodes[i]), areAvoided)
				p.Warning = p.Warning || mayBeCreated(m.Source, spec.Name, services)
				problems = append(problems, p)
			}
		}
	}
	return problems
}

func missingSource(service string, m mount.Mount, lacking []string, nodes int, areAvoided bool) api.Problem {
	const maxNames = 5
	slices.Sort(lacking)
	names := humanize.FirstFew(lacking, maxNames)
	text := "exists on no node that may run the service (" + names + "); create it there"
	if len(lacking) < nodes && areAvoided {
		text = "is missing on " + names + ", so the service cannot run there; to use those nodes, create it there"
	} else if len(lacking) < nodes {
		text = "is missing on " + names + ", so tasks fail there; create it there, avoid those nodes with a constraint"
	}
	return api.Problem{
		Kind: "service", Name: service, Warning: len(lacking) < nodes,
		Message: fmt.Sprintf("bind mount %q: the source %s %s, or use a named volume or a config",
			m.Target, m.Source, text),
	}
}

// bindMounts returns the bind mounts whose sources must exist and are the same for all tasks.
func bindMounts(spec swarm.ServiceSpec) []mount.Mount {
	if r := spec.Mode.Replicated; r != nil && *r.Replicas == 0 {
		return nil
	}
	return bindsource.Mounts(spec.TaskTemplate.ContainerSpec)
}

// mayBeCreated reports whether another service can write to a directory above the path, as a setup job does.
func mayBeCreated(path, service string, services []swarm.ServiceSpec) bool {
	return slices.ContainsFunc(services, func(other swarm.ServiceSpec) bool {
		return other.Name != service && slices.ContainsFunc(bindMounts(other), func(m mount.Mount) bool {
			return !m.ReadOnly &&
				strings.HasPrefix(strings.TrimSuffix(path, "/"), strings.TrimSuffix(m.Source, "/")+"/")
		})
	})
}

// possibleNodes returns the nodes that meet the constraints of a service and are not drained.
func possibleNodes(snap *cluster.Snapshot, spec swarm.ServiceSpec) (nodes []*cluster.Node) {
	var constraints []string
	if p := spec.TaskTemplate.Placement; p != nil {
		constraints = p.Constraints
	}
	if node := volumeplace.NodeOfPaths(snap, &spec); node != "" {
		constraints = append(slices.Clone(constraints), "node.id=="+node)
	}
	for n := range snap.Nodes() {
		if n.Spec.Availability != swarm.NodeAvailabilityDrain && meetsConstraints(n, constraints) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// meetsConstraints takes a list that does not parse for an empty one, as the scheduler does.
func meetsConstraints(n *cluster.Node, texts []string) bool {
	constraints, _ := scheduler.ParseConstraints(texts)
	return !slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) })
}

// missingPaths asks a node which of the paths it lacks.
func missingPaths(ctx context.Context, dial nodecall.Dial, nodeID string, paths []string) ([]string, error) {
	return nodecall.Ask[[]string](ctx, dial, nodeID, http.MethodPost, "/missing-paths", paths)
}
