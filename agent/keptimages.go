package agent

import (
	"math/rand/v2"
	"slices"
)

// imageSources returns the addresses of the managers for reading images: this node's own first, and the others in
// random order, which spreads the load.
func (a *Agent) imageSources() (addrs []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, i := range rand.Perm(len(a.managers)) {
		switch m := a.managers[i]; {
		case m.Addr == "" || slices.Contains(addrs, m.Addr):
		case m.NodeID == a.cfg.NodeID:
			addrs = slices.Insert(addrs, 0, m.Addr)
		default:
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs
}
