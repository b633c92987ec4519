package composehost

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// Records stores what takeovers have changed, in one file for each project.
type Records struct {
	Dir   string
	locks sync.Map // a *sync.Mutex for each stack
}

// record is a project as it was before its takeover.
type record struct {
	Stack, Project string
	// Networks are the removed ones, by name. Containers are by id.
	Networks   map[string]network.CreateOptions
	Containers map[string]*recordedContainer
	// RestoreBegun is stored before the first step of the way back, and RestoreEnded after the last.
	RestoreBegun, RestoreEnded bool
}

type recordedContainer struct {
	Service, Image string
	Policy         container.RestartPolicy
	Endpoints      map[string]network.EndpointSettings
	// StartedAt is the container's last start before the way back.
	StartedAt string
	// OtherImage names the first different image with which the stack has run the service.
	OtherImage string
	// HasMoved is set if the stack was removed while the data was on another node, whose images are unknown here.
	HasMoved bool
}

// lock orders the takeover, the way back and the starts of a stack's tasks.
func (rs *Records) lock(stack string) (unlock func()) {
	stored, _ := rs.locks.LoadOrStore(stack, new(sync.Mutex))
	mu := stored.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

func (rs *Records) file(project string) string {
	return filepath.Join(rs.Dir, url.PathEscape(project)+".json")
}

// readRecord treats an unreadable record as missing. Compose can then still recreate the containers.
func readRecord(file string) (r record) {
	if safefile.ReadJSON(file, &r) != nil {
		return record{}
	}
	return r
}

func (rs *Records) of(stack string) (records []record) {
	files, _ := fs.Glob(os.DirFS(rs.Dir), "*.json") // the pattern is valid
	for _, file := range files {
		if r := readRecord(filepath.Join(rs.Dir, file)); r.Stack == stack {
			records = append(records, r)
		}
	}
	return records
}

func (rs *Records) save(r record) error {
	if err := safefile.MkdirAll(rs.Dir, 0o700); err != nil {
		return err
	}
	return safefile.WriteJSON(rs.file(r.Project), r)
}

// record stores what a takeover is about to change. It keeps what an earlier attempt has stored.
func (h Host) record(ctx context.Context, p api.ComposeProject, req api.TakeOverRequest) error {
	old := readRecord(h.Records.file(p.Name))
	if h.hasGoneBack(ctx, old) {
		old = record{}
	}
	r := record{
		Stack: req.Stack, Project: p.Name,
		Networks: map[string]network.CreateOptions{}, Containers: map[string]*recordedContainer{},
	}
	maps.Copy(r.Networks, old.Networks)
	// Stored by 0.8: a project that was taken over and has none of these signs. Its earlier state is unknown.
	isOriginal := old.Project != "" || len(p.Networks) > 0
	for _, id := range slices.Concat(req.Stop...) {
		have, err := h.Engine.Inspect(ctx, id)
		if err != nil {
			return err
		}
		isOriginal = isOriginal || have.State.Running || !have.HostConfig.RestartPolicy.IsNone()
		r.Containers[id] = cmp.Or(old.Containers[id], recordOf(have))
	}
	networks, err := h.Engine.Networks(ctx, labelProject, p.Name)
	if err != nil || !isOriginal {
		return err
	}
	for _, n := range networks {
		r.Networks[n.Name] = r.optionsOf(n, req.Subnets)
	}
	for _, name := range req.KeptNetworks {
		delete(r.Networks, name)
	}
	return h.Records.save(r)
}

func recordOf(have container.InspectResponse) *recordedContainer {
	c := &recordedContainer{
		Service: have.Config.Labels[labelService], Image: have.Image, Policy: have.HostConfig.RestartPolicy,
		Endpoints: map[string]network.EndpointSettings{},
	}
	for name, e := range have.NetworkSettings.Networks {
		c.Endpoints[name] = network.EndpointSettings{
			IPAMConfig: e.IPAMConfig, Links: e.Links, Aliases: e.Aliases, DriverOpts: e.DriverOpts, GwPriority: e.GwPriority,
		}
	}
	return c
}

// optionsOf leaves out the subnets that the engine has chosen, because it gives them to the next new network.
// The engine does not tell them from configured ones.
func (r record) optionsOf(n network.Inspect, configured []string) network.CreateOptions {
	needsSubnets := n.Driver != network.NetworkBridge
	for _, c := range r.Containers {
		fixed := c.Endpoints[n.Name].IPAMConfig
		hasFixedAddress := fixed != nil && fixed.IPv4Address+fixed.IPv6Address != ""
		needsSubnets = needsSubnets || hasFixedAddress
	}
	n.IPAM.Config = slices.DeleteFunc(n.IPAM.Config, func(c network.IPAMConfig) bool {
		return !needsSubnets && !slices.Contains(configured, c.Subnet)
	})
	return network.CreateOptions{
		Driver: n.Driver, Options: n.Options, Labels: n.Labels, IPAM: &n.IPAM,
		Internal: n.Internal, Attachable: n.Attachable, EnableIPv6: &n.EnableIPv6,
	}
}

// hasGoneBack reports whether the record has served its purpose.
func (h Host) hasGoneBack(ctx context.Context, r record) bool {
	if !r.RestoreEnded {
		return false
	}
	isUsed, err := h.isUsedAgain(ctx, r)
	return err == nil && isUsed
}

// isUsedAgain reports whether a container of the project was created or has run since the way back began.
func (h Host) isUsedAgain(ctx context.Context, r record) (bool, error) {
	all, err := h.Engine.List(ctx, labelProject, r.Project)
	for _, c := range all {
		isEndedOneOff := c.Labels[labelOneOff] == "True" && c.State != container.StateRunning
		if projectOf(c) == "" || isEndedOneOff {
			continue
		}
		have, err := h.Engine.Inspect(ctx, c.ID)
		if err != nil {
			return false, err
		}
		if was := r.Containers[c.ID]; was == nil || have.State.Running || have.State.StartedAt != was.StartedAt {
			return true, nil
		}
	}
	return false, err
}
