package composehost

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Compose's labels. It also puts the first two on the images that it builds, from which any container inherits them.
const (
	labelProject  = "com.docker.compose.project"
	labelService  = "com.docker.compose.service"
	labelOneOff   = "com.docker.compose.oneoff"
	labelNumber   = "com.docker.compose.container-number"
	labelDir      = "com.docker.compose.project.working_dir"
	labelFiles    = "com.docker.compose.project.config_files"
	labelEnvFiles = "com.docker.compose.project.environment_file"
)

// anonymousName also works before Docker Engine 23, which gives such volumes no label.
var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// projectOf returns "" unless Compose has created the container.
func projectOf(c container.Summary) string {
	if c.Labels[labelOneOff] == "" || c.Labels[engineclient.LabelTaskID] != "" {
		return ""
	}
	return c.Labels[labelProject]
}

func (h Host) find(ctx context.Context, q api.ComposeQuery) (found []api.ComposeProject, err error) {
	all, err := h.Engine.ContainersWith(ctx, labelOneOff)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	slices.SortFunc(all, func(a, b container.Summary) int {
		return scheduler.CompareNames(a.Labels[labelNumber], b.Labels[labelNumber])
	})
	members, names := make(map[string][]container.Summary), q.Names
	for _, c := range all {
		members[projectOf(c)] = append(members[projectOf(c)], c)
		if q.Dir != "" && c.Labels[labelDir] == q.Dir {
			names = append(names, projectOf(c))
		}
	}
	slices.Sort(names)
	deadline := time.Now().Add(takeover.DiffTimeout)
	for _, name := range slices.Compact(names) {
		if name == "" {
			continue
		}
		p := newProject(name, members[name])
		p.RestoredBy = h.restoredBy(ctx, name)
		for _, c := range members[name] {
			described, err := h.describe(ctx, c)
			if err == nil && q.TakeOver && q.Details && !described.OneOff {
				err = h.addDetails(ctx, &described, q.Copied, deadline)
			}
			if cerrdefs.IsNotFound(err) {
				continue
			} else if err != nil {
				return nil, fmt.Errorf("inspect container %.12s: %w", c.ID, err)
			}
			if q.TakeOver {
				described.Digests, _ = h.Engine.ImageDigests(ctx, c.ImageID) // the image may have been removed
			}
			p.Containers = append(p.Containers, described)
		}
		if p.Networks, err = h.networksOf(ctx, name); err != nil {
			return nil, fmt.Errorf("list networks: %w", err)
		}
		if len(p.Containers)+len(p.Networks) > 0 {
			found = append(found, p)
		}
	}
	isFound := func(c container.Summary) bool { return projectOf(c) == "" || slices.Contains(names, projectOf(c)) }
	writers, err := h.writersOf(ctx, q.Data, slices.DeleteFunc(all, isFound))
	return append(found, writers...), err
}

// newProject takes the files from the newest container, because Compose relabels only those that it recreates.
func newProject(name string, members []container.Summary) api.ComposeProject {
	var newest container.Summary
	for _, c := range members {
		if c.Created >= newest.Created && c.Labels[labelOneOff] != "True" {
			newest = c
		}
	}
	return api.ComposeProject{
		Name: name, Dir: newest.Labels[labelDir],
		Files: splitList(newest.Labels[labelFiles]), EnvFiles: splitList(newest.Labels[labelEnvFiles]),
	}
}

func splitList(label string) []string {
	return strings.FieldsFunc(label, func(r rune) bool { return r == ',' })
}

// writersOf describes the containers that can write to any of the data, each as a project with only those mounts.
func (h Host) writersOf(ctx context.Context, data []string, all []container.Summary) ([]api.ComposeProject, error) {
	var found []api.ComposeProject
	for _, c := range all {
		if !writesAny(c.Mounts, data) {
			continue
		}
		w, err := h.describe(ctx, c)
		if cerrdefs.IsNotFound(err) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("inspect container %.12s: %w", c.ID, err)
		}
		w.Mounts = slices.DeleteFunc(w.Mounts, func(m api.ComposeMount) bool { return !takeover.WritesAny(m, data) })
		found = append(found,
			api.ComposeProject{Name: projectOf(c), IsOtherWriter: true, Containers: []api.ComposeContainer{w}})
	}
	return found, nil
}

func writesAny(mounts []container.MountPoint, data []string) bool {
	return slices.ContainsFunc(mounts, func(m container.MountPoint) bool {
		return m.Type != mount.TypeTmpfs && takeover.WritesAny(api.ComposeMount{Source: sourceOf(m), ReadOnly: !m.RW}, data)
	})
}

func sourceOf(m container.MountPoint) string { return cmp.Or(m.Name, path.Clean(m.Source)) }

func (h Host) describe(ctx context.Context, c container.Summary) (api.ComposeContainer, error) {
	have, err := h.Engine.Inspect(ctx, c.ID)
	if err != nil {
		return api.ComposeContainer{}, err
	}
	out := api.ComposeContainer{
		ID: c.ID, Name: path.Base(have.Name), Service: c.Labels[labelService], Image: have.Config.Image,
		Running: have.State.Running, StartsAtBoot: have.HostConfig.RestartPolicy.IsAlways(),
		OneOff: c.Labels[labelOneOff] == "True" || have.HostConfig.AutoRemove, Hostname: have.Config.Hostname,
	}
	for _, m := range have.Mounts {
		described := api.ComposeMount{Source: m.Name, Target: path.Clean(m.Destination), ReadOnly: !m.RW}
		switch {
		case m.Type == mount.TypeBind:
			described.Source = path.Clean(m.Source)
		case m.Type != mount.TypeVolume:
			continue
		case anonymousName.MatchString(m.Name):
			described.Anonymous, described.Empty = true, replicastore.IsEmpty(m.Source)
			_, described.Lent = replicastore.BorrowerOf(m.Source)
		}
		out.Mounts = append(out.Mounts, described)
	}
	slices.SortFunc(out.Mounts, func(a, b api.ComposeMount) int { return strings.Compare(a.Target, b.Target) })
	for _, p := range c.Ports {
		address, _ := cluster.ParseHostAddress(p.IP) // an invalid one stands for all
		port := swarm.PortConfig{PublishedPort: uint32(p.PublicPort), Protocol: swarm.PortConfigProtocol(p.Type)}
		out.Ports = append(out.Ports, cluster.WithHostAddress(port, address))
	}
	return out, nil
}

func (h Host) networksOf(ctx context.Context, project string) (networks []api.ComposeNetwork, err error) {
	own, err := h.Engine.Networks(ctx, labelProject, project)
	if err != nil || len(own) == 0 {
		return nil, err
	}
	all, err := h.Engine.AllContainers(ctx) // a stopped guest could not start again either
	for _, n := range own {
		described := api.ComposeNetwork{ID: n.ID, Name: n.Name, Device: n.Options["com.docker.network.bridge.name"]}
		for _, c := range all {
			isEndedTask := c.Labels[engineclient.LabelTaskID] != "" && c.State != container.StateRunning
			if projectOf(c) != project && !isEndedTask && slices.Contains(networkNames(c), n.Name) {
				described.Guests = append(described.Guests, path.Base(cmp.Or(append(c.Names, c.ID)...)))
			}
		}
		networks = append(networks, described)
	}
	return networks, err
}

func networkNames(c container.Summary) []string {
	if c.NetworkSettings == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
}
