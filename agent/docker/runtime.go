package docker

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Runtime has what the controllers of one node share.
type Runtime struct {
	Engine   engineclient.Engine
	Watcher  *Watcher
	Images   *Images
	Networks *bridges.Networks
	// Presence and Processes let tasks end while the engine is gone. If one is nil, tasks wait for the engine.
	Presence  *Presence
	Processes Processes
	// EngineStarted is normally [Adapter.Started]. Nil: only the exit code tells whether a shutdown has ended a
	// container.
	EngineStarted func(context.Context) (time.Time, error)
	// Node returns the node's present properties.
	Node func() Node
	// Attachment returns the node's own address in a network. It waits until the managers have allocated one.
	Attachment func(ctx context.Context, networkID string) (netip.Prefix, error)
	// Payloads returns secrets and configs. Files holds them for containers. If Files is nil, tasks that use any are
	// rejected.
	Payloads Payloads
	Files    *Files
	// Hosts holds the /etc/hosts of containers. It is on disk, because they may write to it. Nil: they get the
	// engine's.
	Hosts *Files
	// ServiceNames returns the names and aliases of the services on a network. It may be nil.
	ServiceNames func(networkID string) []string
	// Held reports whether the node delayed connections to another service between two times (see heldchecks.go), and
	// whether that service shares a network with the task. It may be nil.
	Held func(t *cluster.Task, from, to time.Time) (anywhere, onNetwork bool)
	// Project is nil if tasks with a project's files are rejected.
	Project ProjectMounts
	// Volumes is nil if the engine has no volumes, as in tests.
	Volumes VolumeInspector
	// Edits is nil if volumes keep the files that they were filled with.
	Edits ProjectEdits
	// Socket is the daemon's socket. It may be nil.
	Socket *DaemonSocket
	// Offline skips pulls of images that the node has (DOCKER_SERVICE_PREFER_OFFLINE_IMAGE).
	Offline bool
	// Slots limits how many containers are created or started at the same time: its capacity is the limit. An engine
	// that starts very many at once takes long for all of them. Nil: no limit.
	Slots chan struct{}
	// Listeners returns the ports on which a process listens, with the number of connections that it has not
	// accepted; normally the function [Listeners]. It is nil on a node without a data plane, where published ports
	// do not lead to containers.
	Listeners func(pid int) (map[uint16]int, error)
	// ListenAddresses is normally the function [ListenAddresses]. If it is nil, no wrong address is reported.
	ListenAddresses func(pid int) (map[uint16][]netip.Addr, error)
	// WatchResponses is normally the function sockdiag.WatchResponses. If it is nil, every timeout of a health check
	// counts.
	WatchResponses func(pid int) (end func() (responded bool), err error)
	// Dial connects to a port of a running container. It is needed with Listeners, to check readiness.
	Dial func(ctx context.Context, containerID string, pid int, port uint16) (net.Conn, error)
	// Announce is normally the function [Announce]. It may be nil.
	Announce func(containerID string, pid int, addrs []netip.Addr) error
	// Redirect is normally the function [Redirect]. It may be nil.
	Redirect func(containerID string, pid int, r nft.Redirect) error
	// ForgetClosed is called with the addresses of a drained container before it is stopped, see
	// ingress.Mesh.ForgetClosed. It may be nil.
	ForgetClosed func(ctx context.Context, addrs []netip.Addr) error
	Logger       *slog.Logger

	info cachedInfo
}

// slot waits until a container may be created or started. Call done afterwards.
func (rt *Runtime) slot(ctx context.Context) (done func(), err error) {
	if rt.Slots == nil {
		return func() {}, nil
	}
	select {
	case rt.Slots <- struct{}{}:
		return func() { <-rt.Slots }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// cachedInfo has the engine's settings, which decide the owners and labels of files for containers. The engine is asked
// again after it was restarted.
type cachedInfo struct {
	mu    sync.Mutex
	known bool   // guarded by mu, like all fields below
	epoch uint64 // of the watcher when the engine was asked
	info  system.Info
}

func (r *cachedInfo) get(ctx context.Context, e engineclient.Engine, epoch uint64) (system.Info, error) {
	r.mu.Lock()
	info := r.info
	known := r.known && r.epoch == epoch
	r.mu.Unlock()
	if known {
		return info, nil
	}
	// The lock is not held here, so that an engine that hangs does not block other tasks.
	info, err := e.Info(ctx)
	if err != nil {
		return info, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known, r.epoch, r.info = true, epoch, info
	return info, nil
}
