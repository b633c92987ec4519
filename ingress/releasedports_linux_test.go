package ingress

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/ports"
)

// The daemon starts iptables and other programs at any time, and each holds the reserved ports for a moment.
func TestPortMovesToAnotherAddressWhileProcessesStart(t *testing.T) {
	// The kernel gives other tests no port as low as this one. The socket drops what it gets.
	p := plan.PublishedPort{Protocol: plan.UDP, Published: 20000 + uint16(os.Getpid()%10000)}
	m := &Mesh{reserved: map[plan.PortKey]*ports.Reservation{}, inUse: map[plan.PortKey]*ports.InUseError{}}
	var errs []error
	defer m.reserve(nil, &errs)
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	var started atomic.Int64
	for range 4 {
		starting.Go(func() {
			for ; ctx.Err() == nil; started.Add(1) {
				_ = exec.Command("/bin/true").Run()
			}
		})
	}
	for i := 0; started.Load() < 500; i++ {
		p.Addr = []netip.Addr{{}, netip.MustParseAddr("127.0.0.1")}[i%2]
		errs = nil
		m.reserve([]plan.PublishedPort{p}, &errs)
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSlowFailureIsNotTheLastAttemptAtAReleasedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := releasedPorts{80: time.Now()}.open(80, func() error {
			calls++
			time.Sleep(2 * releaseLimit)
			return syscall.EADDRINUSE
		})
		if calls != 2 || err == nil {
			t.Errorf("%d calls: %v", calls, err)
		}
	})
}
