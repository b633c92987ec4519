package sim

import (
	"context"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

// checkedEngine checks the addresses whenever a container has started, so that no overlap is too short to be seen.
type checkedEngine struct {
	*fake.Engine
	w *world
}

func (e checkedEngine) Start(ctx context.Context, ref string) error {
	defer e.w.checkContainerAddresses()
	return e.Engine.Start(ctx, ref)
}

// checkContainerAddresses: no two running containers have the same address, whatever faults their hosts have (I9).
func (w *world) checkContainerAddresses() {
	type user struct {
		h  *host
		id string
	}
	users := map[string]user{}
	for _, h := range w.hosts {
		for _, i := range h.running() {
			for network, addr := range i.Addresses {
				key := addr + " on " + network
				if other, used := users[key]; used {
					// The hosts are read one after the other, so the first container may have stopped since.
					for _, o := range other.h.running() {
						if o.ID == other.id {
							w.violation("I9: two containers run with %s: %s on %s, %s on %s", key, o.Name, other.h, i.Name, h)
						}
					}
				}
				users[key] = user{h, i.ID}
			}
		}
	}
}
