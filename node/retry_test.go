package node

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestNodeStartsByItselfOnceItsPortIsFree(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	addr := freePort(t)
	id, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: addr})
	must(t, err)
	must(t, stop())

	taken, err := net.Listen("tcp", addr)
	must(t, err)
	defer taken.Close()
	n, _ = restarted(t, n)
	wait.For(t, "error", func() bool { return strings.Contains(n.Info().Error, "another process may use the port") })
	if got := n.Info().Error; strings.Contains(got, "--listen-addr") {
		t.Errorf("a member is told to use a flag of init and join: %s", got)
	}
	first := n.current()
	wait.For(t, "another attempt", func() bool { return n.current() != first })
	taken.Close()
	wait.For(t, "leader", func() bool { return isLeader(n) })
	if info := n.Info(); info.NodeID != id || info.Error != "" || info.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("after the port was free: %+v", info)
	}
}

// A machine starts with a clock that says 1970, until NTP sets it. The log says so once, and not with every
// attempt.
func TestClockThatIsBehindIsLoggedOnce(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	stop := run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	must(t, stop())
	var behind atomic.Int64
	behind.Store(time.Now().UnixNano())
	n, _ = restarted(t, n, func(cfg *Config) {
		cfg.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	})
	wait.For(t, "error", func() bool { return strings.Contains(n.Info().Error, "correct the clock") })
	first := n.Info().Error // contains the time
	wait.For(t, "another attempt", func() bool { return n.Info().Error != first })
	behind.Store(0)
	awaitState(t, n, swarm.LocalNodeStateActive)
	if count := logged(n, "cannot return to the cluster"); count != 1 {
		t.Errorf("logged %d times", count)
	}
}
