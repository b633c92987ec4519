package agent

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/metrics/meter"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// slowMeter counts its samples, and takes a while for each.
type slowMeter struct{ samples, delay atomic.Int64 }

func (m *slowMeter) Release() {}

func (m *slowMeter) Sample([]meter.Container) usage.Report {
	m.samples.Add(1)
	time.Sleep(time.Duration(m.delay.Load()))
	return usage.Report{}
}

func TestSamplesAreTakenOnRequestAndDelayNoHeartbeat(t *testing.T) {
	withWorld(t, func(w *world) {
		m, leader := &slowMeter{}, w.manager("a")
		w.stop()
		w.config.Meter = m
		w.start()
		time.Sleep(10 * time.Second)
		if n := m.samples.Load(); n != 0 {
			t.Errorf("%d samples for a leader that asks for none", n)
		}
		welcome := protocol.Welcome{HeartbeatPeriod: 250 * time.Millisecond, UsagePeriod: 2 * time.Second}
		leader.send(protocol.ToAgent{Welcome: &welcome})
		time.Sleep(20 * time.Second)
		if n := m.samples.Load(); n < 10 || n > 11 {
			t.Errorf("%d samples in ten periods", n)
		}
		m.delay.Store(int64(time.Minute))
		before := leader.heard().beats
		time.Sleep(20 * time.Second)
		if n := leader.heard().beats - before; n < 79 {
			t.Errorf("%d heartbeats while the kernel hangs", n)
		}
	})
}
