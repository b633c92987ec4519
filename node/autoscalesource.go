package node

import (
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/manager/engineapi"
)

var _ engineapi.AutoscaleSource = control{}

// Autoscaling implements engineapi.AutoscaleSource.
func (c control) Autoscaling(serviceID string) (autoscale.Decision, bool) {
	return c.lm.manager.Autoscaling(serviceID)
}
