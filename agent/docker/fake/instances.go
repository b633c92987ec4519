package fake

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Instance is the real state of a container, whether or not the engine responds.
type Instance struct {
	ID, Name, Image string
	Labels          map[string]string
	Running         bool
	// Started is the time of its last start, zero if it does not run.
	Started time.Time
	// Addresses has its addresses by network.
	Addresses map[string]string
}

// Instances returns all containers, sorted by name. Unlike List it works while the engine is away or hangs.
func (e *Engine) Instances() []Instance {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []Instance
	for _, c := range e.containers {
		i := Instance{
			ID:        c.id,
			Name:      c.want.Name,
			Image:     c.want.Config.Image,
			Labels:    maps.Clone(c.want.Config.Labels),
			Running:   c.state.Running,
			Addresses: map[string]string{},
		}
		if c.state.Running {
			i.Started, _ = time.Parse(time.RFC3339Nano, c.state.StartedAt)
		}
		for _, n := range c.want.Networks {
			if n.Endpoint.IPAMConfig != nil {
				i.Addresses[n.Network] = n.Endpoint.IPAMConfig.IPv4Address
			}
		}
		out = append(out, i)
	}
	slices.SortFunc(out, func(a, b Instance) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
