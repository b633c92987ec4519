package names

import (
	"net/netip"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
)

// engineServersFor is how long the engine's settings are used before they are read again.
const engineServersFor = 2 * time.Second

// engineServers has the DNS servers of the engine's dns setting. Queries for external names are forwarded to them,
// unless the container has its own. The zero value has none.
type engineServers struct {
	machine resolvconf.Machine

	mu      sync.Mutex
	read    time.Time    // guarded by mu
	servers []netip.Addr // guarded by mu
}

func (e *engineServers) get() []netip.Addr {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.machine.Root != nil && time.Since(e.read) >= engineServersFor {
		e.read, e.servers = time.Now(), e.machine.EngineServers()
	}
	return e.servers
}
