package node

import (
	"context"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/manager/engineapi"
)

var _ engineapi.ProxyChecker = control{}

// CheckProxies implements engineapi.ProxyChecker.
func (c control) CheckProxies(ctx context.Context) (all, takenPorts []api.ServiceWarning) {
	d := c.lm.manager.Dispatcher()
	if d == nil {
		return nil, nil
	}
	for _, p := range d.CheckProxies(ctx) {
		w := api.ServiceWarning{Nodes: []string{p.Hostname}, Message: p.Text}
		if all = append(all, w); p.PortTaken {
			takenPorts = append(takenPorts, w)
		}
	}
	return all, takenPorts
}
