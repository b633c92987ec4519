package engineapi

import (
	"context"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/simulate"
)

// Manager is all that the endpoints need of an active manager. Package node implements it.
type Manager interface {
	Control
	CarrierSource
	ImageSource
	UsageSource
	AutoscaleSource
	FrameSource
	ProxyChecker
	OneOffSource
}

// OneOffSource tracks which one-off tasks ('service run') still have a client connected, so that the leader can remove
// abandoned ones.
type OneOffSource interface {
	// OneOffs returns nil if this manager runs no such tasks.
	OneOffs() *oneoff.Holders
}

// CarrierSource moves and copies volumes.
type CarrierSource interface {
	// Carrier returns nil if this manager starts no transfers.
	Carrier() *volumetransfer.Carrier
}

// ImageSource stores images.
type ImageSource interface {
	// Images returns nil if this manager stores none.
	Images() *imagestore.Store
}

// UsageSource knows what nodes and replicas use.
type UsageSource interface {
	// Usage calls read with the leader's history, which read must not keep. It returns false if this manager does not
	// lead.
	Usage(read func(*usage.History)) bool
}

// AutoscaleSource knows what the autoscaler does.
type AutoscaleSource interface {
	// Autoscaling returns the leader's latest decision about a service.
	Autoscaling(serviceID string) (autoscale.Decision, bool)
}

// FrameSource records what its orchestrator sees and decides. The first frame of a recording is full: it has the whole
// cluster state. Each later frame has one pass of the orchestrator and the changes that followed.
type FrameSource interface {
	// Frames returns the frames of the leader, beginning with a full one. The channel is closed when the term ends and
	// when its reader lags.
	Frames(ctx context.Context, replayable bool) (<-chan simulate.Frame, error)
	// LogIndexes returns how far the log of each manager is, by raft id.
	LogIndexes(ctx context.Context) (map[uint64]uint64, error)
}

// ProxyChecker asks the nodes about their proxies.
type ProxyChecker interface {
	// CheckProxies waits until every node serves the cluster's domains, or until ctx ends. Without domains, the nodes
	// test whether ports 80 and 443 are free. It returns the problems, and among them those of taken ports.
	CheckProxies(ctx context.Context) (all, takenPorts []api.ServiceWarning)
	// FailingDomains says for which services the requests to their domains fail, and what to do.
	FailingDomains(ctx context.Context) []string
}
