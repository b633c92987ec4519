package sim

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/manager/engineapi"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// localAPI implements the part of engineapi.Local that the clients of a simulation use. The rest is nil.
type localAPI struct {
	engineapi.Local
	p *managerProcess
}

func (l localAPI) Info() swarm.Info {
	return swarm.Info{NodeID: l.p.h.id(), LocalNodeState: swarm.LocalNodeStateActive, ControlAvailable: true}
}
func (l localAPI) Control() (engineapi.Manager, error) { return controlAPI{p: l.p}, nil }

// controlAPI implements the part of engineapi.Manager that the clients of a simulation use.
type controlAPI struct {
	engineapi.Manager
	p *managerProcess
}

func (c controlAPI) Leader() (self bool, nodeID, addr string) {
	self, nodeID, addr = c.p.manager.Leader()
	if self && c.p.manager.Dispatcher() == nil {
		return false, "", ""
	}
	return self, nodeID, addr
}

func (c controlAPI) Forward(string) http.RoundTripper { return c.p.pool }

func (c controlAPI) Read(ctx context.Context) (*cluster.Snapshot, error) {
	if c.p.h.w.bugs.staleReads {
		return c.p.store.Snapshot(), nil
	}
	return c.p.store.Read(ctx)
}

func (c controlAPI) Stale() (*cluster.Snapshot, time.Duration, bool) { return c.p.store.Stale() }

func (c controlAPI) Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	return c.p.store.Update(ctx, fn)
}

func (c controlAPI) Watch() (*cluster.Snapshot, <-chan []cluster.Event, func()) {
	w := c.p.store.Watch(1024)
	return w.Start, w.Events(), w.Close
}

func (c controlAPI) Dial(ctx context.Context, nodeID string) (net.Conn, error) {
	return c.p.manager.Dial(ctx, nodeID)
}

func (c controlAPI) Decisions(taskID string) []orchestrator.Decision {
	return c.p.manager.Decisions(taskID)
}

func (c controlAPI) TaskLogs(
	ctx context.Context, nodeID string, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	return c.p.manager.TaskLogs(ctx, nodeID, req, each)
}

func (c controlAPI) Confirmed() func(string, time.Time) time.Time { return c.p.manager.Confirmed() }

func (c controlAPI) IDs() cluster.IDs           { return randomIDs }
func (c controlAPI) Members() []protocol.Member { return c.p.store.Members() }
func (c controlAPI) Reachability(nodeID string) swarm.Reachability {
	return c.p.manager.Reachability(nodeID)
}
func (c controlAPI) RollCall(ctx context.Context) error { return c.p.store.RollCall(ctx) }

func (controlAPI) Transfers() *volumetransfer.Coordinator                   { return nil }
func (controlAPI) OneOffs() *oneoff.Holders                                 { return nil }
func (controlAPI) Images() *imagestore.Store                                { return nil }
func (controlAPI) Unchecked(string) bool                                    { return false }
func (controlAPI) Usage(func(*usage.History)) bool                          { return false }
func (controlAPI) Autoscaling(string) (autoscale.Decision, bool)            { return autoscale.Decision{}, false }
func (controlAPI) CheckProxies(context.Context) (_, _ []api.ServiceWarning) { return nil, nil }
func (controlAPI) FailingDomains(context.Context) []string                  { return nil }
