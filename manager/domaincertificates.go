package manager

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/manager/dispatcher"
)

// proxiesTimeout is how long an order waits for the nodes' proxies. The CA may never ask a late one.
const proxiesTimeout = 5 * time.Second

// keepCertificates keeps the certificates of domains until ctx ends.
func (m *Manager) keepCertificates(ctx context.Context, d *dispatcher.Dispatcher) {
	m.certificates.Run(ctx, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, proxiesTimeout)
		defer cancel()
		d.CheckProxies(ctx)
	})
}
