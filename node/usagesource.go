package node

import (
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/internal/load/meter"
	"github.com/miniswarm/miniswarm/internal/load/usage"
	"github.com/miniswarm/miniswarm/manager/engineapi"
	"github.com/miniswarm/miniswarm/node/doctor"
)

var _ engineapi.UsageSource = control{}

// Usage implements engineapi.UsageSource.
func (c control) Usage(read func(*usage.History)) bool { return c.lm.manager.Usage(read) }

// measureUsage makes an agent measure this machine.
func measureUsage(cfg *agent.Config) {
	m := meter.New("", cfg.StateDir)
	cfg.Meter = m
	cfg.CPULimit = func(info system.Info) float64 { return m.Survey(doctor.EngineDirs(info)) }
}
