package agent

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

const (
	// describePeriod is how often the engine is asked for its description, as in Swarm.
	describePeriod = 20 * time.Second
	// describeRetry is the pause after a failed attempt.
	describeRetry = time.Second
)

// describe converts the engine's description to a node description (swarm-semantics.md, 12.1).
func describe(info system.Info) swarm.NodeDescription {
	d := swarm.NodeDescription{
		Hostname: info.Name,
		Platform: swarm.Platform{Architecture: info.Architecture, OS: info.OSType},
		Resources: swarm.Resources{
			NanoCPUs:         int64(info.NCPU) * 1e9,
			MemoryBytes:      info.MemTotal,
			GenericResources: info.GenericResources,
		},
		Engine: swarm.EngineDescription{EngineVersion: info.ServerVersion, Labels: map[string]string{}},
	}
	for _, l := range info.Labels {
		k, v, _ := strings.Cut(l, "=")
		d.Engine.Labels[k] = v // the last one of the same name counts
	}
	add := func(kind string, names []string) {
		for _, n := range names {
			d.Engine.Plugins = append(d.Engine.Plugins, swarm.PluginDescription{Type: kind, Name: n})
		}
	}
	add("Volume", info.Plugins.Volume)
	// Engines list the overlay driver only in Swarm mode. Here the agent provides overlay networks, on every engine.
	add("Network", append(slices.Clone(info.Plugins.Network), "overlay"))
	add("Authorization", info.Plugins.Authorization)
	add("Log", info.Plugins.Log)
	slices.SortFunc(d.Engine.Plugins, func(a, b swarm.PluginDescription) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
	})
	d.Engine.Plugins = slices.Compact(d.Engine.Plugins)
	return d
}

// describer keeps the description of the node up to date.
type describer struct {
	engine  engineclient.Engine
	tls     func() swarm.TLSInfo // may be nil
	log     *slog.Logger
	changed func() // called after each change
	// hostRanges may be nil.
	hostRanges func() []hostrange.Range
	// fileLimit is 0 on a node without a data plane, which opens no ports.
	fileLimit openfiles.Limit
	// limits is Config.Limits.
	limits func(system.Info) (cpus, memory float64)

	mu      sync.Mutex
	current swarm.NodeDescription // guarded by mu
	known   chan struct{}         // closed when the engine has responded
	once    sync.Once
}

func newDescriber(
	e engineclient.Engine,
	hostname string,
	tls func() swarm.TLSInfo,
	log *slog.Logger,
	changed func(),
) *describer {
	return &describer{
		engine:  e,
		tls:     tls,
		log:     log,
		changed: changed,
		known:   make(chan struct{}),
		current: swarm.NodeDescription{Hostname: hostname},
	}
}

// description returns the latest description.
func (d *describer) description() swarm.NodeDescription {
	d.mu.Lock()
	now := d.current
	d.mu.Unlock()
	if d.tls != nil {
		now.TLSInfo = d.tls()
	}
	return now
}

// assume sets the description that was saved before the agent's restart. It is used until the engine responds: a node
// whose engine is away for a moment must not seem to have no resources.
func (d *describer) assume(last swarm.NodeDescription) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if last.Engine.EngineVersion != "" {
		d.current = cluster.WithFeatureLevel(last, cluster.BaseFeatureLevel) // each hello adds the level
	}
}

// isKnown reports whether the description is the engine's.
func (d *describer) isKnown() bool {
	select {
	case <-d.known:
		return true
	default:
		return false
	}
}

// wait waits for the engine's first response, but not longer than limit.
func (d *describer) wait(ctx context.Context, limit time.Duration) {
	select {
	case <-d.known:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// run asks the engine periodically until ctx ends.
func (d *describer) run(ctx context.Context) error {
	for {
		pause := describePeriod
		if err := d.ask(ctx); err != nil {
			pause = describeRetry
		}
		if !retry.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}

func (d *describer) ask(ctx context.Context) error {
	info, err := d.engine.Info(ctx)
	if err != nil {
		return err
	}
	next := openfiles.With(describe(info), d.fileLimit)
	if d.limits != nil {
		cpus, memory := d.limits(info)
		if cpus > 0 {
			next.Resources.NanoCPUs = min(next.Resources.NanoCPUs, int64(math.Round(cpus*1e9)))
		}
		if memory > 0 {
			next.Resources.MemoryBytes = min(next.Resources.MemoryBytes, int64(memory))
		}
	}
	if d.hostRanges != nil {
		next = hostrange.With(next, d.hostRanges())
	}
	d.mu.Lock()
	next.TLSInfo = d.current.TLSInfo // Redescribe reports changes of the certificate
	same := reflect.DeepEqual(next, d.current)
	d.current = next
	d.mu.Unlock()
	d.once.Do(func() {
		close(d.known)
		same = false
		d.log.Info("connected to the Docker Engine",
			"version", info.ServerVersion, "hostname", info.Name, "cpus", info.NCPU,
			"memory", next.Resources.MemoryBytes)
	})
	if !same {
		d.changed()
	}
	return nil
}
