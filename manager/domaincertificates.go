package manager

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/manager/dispatcher"
)

// proxiesTimeout is how long an ACME order waits for the nodes' reverse proxies. The order then goes ahead, because the
// CA may never send its challenge to a proxy that is late.
const proxiesTimeout = 5 * time.Second

// keepCertificates obtains and renews the automatic certificates of domains until ctx ends.
func (m *Manager) keepCertificates(ctx context.Context, d *dispatcher.Dispatcher) {
	m.certificates.Run(ctx, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, proxiesTimeout)
		defer cancel()
		d.CheckProxies(ctx)
	})
}
