package engineapi

import (
	"context"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/simulate"
)

// New is [NewServer] for a Local whose Control has only some of the methods of a [Manager]. The endpoints that need the
// others refuse, or respond without their part. The daemon does not use New, because a missing method would compile.
func New(cfg Config) (*Server, error) {
	return NewServer(cfg, func() (Manager, error) {
		c, err := cfg.Local.Control()
		if err != nil {
			return nil, err
		}
		return complete(c), nil
	})
}

func complete(c Control) Manager {
	return completed{
		c, partOf[CarrierSource](c, absent{}), partOf[ImageSource](c, absent{}), partOf[UsageSource](c, absent{}),
		partOf[AutoscaleSource](c, absent{}), partOf[FrameSource](c, absent{}), partOf[ProxyChecker](c, absent{}),
		partOf[OneOffSource](c, absent{}), partOf[confirmationSource](c, absent{}),
	}
}

type completed struct {
	Control
	CarrierSource
	ImageSource
	UsageSource
	AutoscaleSource
	FrameSource
	ProxyChecker
	OneOffSource
	confirmationSource
}

func partOf[T any](c Control, otherwise T) T {
	if part, ok := c.(T); ok {
		return part
	}
	return otherwise
}

// absent stands for the parts that a Control lacks.
type absent struct{}

func (absent) Carrier() *volumetransfer.Carrier                            { return nil }
func (absent) Confirmed() outcome.Confirmed                                { return nil }
func (absent) OneOffs() *oneoff.Holders                                    { return nil }
func (absent) Images() *imagestore.Store                                   { return nil }
func (absent) Usage(func(*usage.History)) bool                             { return false }
func (absent) Autoscaling(string) (autoscale.Decision, bool)               { return autoscale.Decision{}, false }
func (absent) Frames(context.Context, bool) (<-chan simulate.Frame, error) { return nil, errNoSuchPage }
func (absent) LogIndexes(context.Context) (map[uint64]uint64, error)       { return nil, errNoSuchPage }
func (absent) CheckProxies(context.Context) (_, _ []api.ServiceWarning)    { return nil, nil }
func (absent) FailingDomains(context.Context) []string                     { return nil }
