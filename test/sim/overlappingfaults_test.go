package sim

import (
	"sync/atomic"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Several faults may affect one host at the same time. They are counted, so that the end of one fault does not end
// another.

// faultCounts counts the faults that keep the daemon or the engine of a host down.
type faultCounts struct {
	daemon, engine atomic.Int32
}

// withoutDaemon stops the daemon while during runs.
func (h *host) withoutDaemon(during func()) {
	h.activeFaults.daemon.Add(1)
	h.kill()
	during()
	if h.activeFaults.daemon.Add(-1) == 0 {
		h.revive()
	}
}

// withoutPower cuts the machine's power while during runs.
func (h *host) withoutPower(during func()) {
	h.disk.powerOff.Store(true)
	cuts := func(by int) {
		for _, o := range h.w.hosts {
			if o != h {
				h.w.cut(h.i, o.i, by)
				h.w.cut(o.i, h.i, by)
			}
		}
	}
	cuts(1)
	h.engine.Crash()
	h.mesh.reboot()
	h.withoutDaemon(func() {
		during()
		h.engine.Return()
		h.disk.powerOff.Store(false)
		cuts(-1)
	})
}

// restoreEngine starts the engine again, unless the machine has no power.
func (h *host) restoreEngine() {
	if !h.disk.powerOff.Load() {
		h.engine.Return()
	}
}

// hangEngine blocks the engine's calls until release is called. If two faults block them, the calls wait for both.
func (h *host) hangEngine() (release func()) {
	if h.activeFaults.engine.Add(1) > 1 {
		return func() { h.activeFaults.engine.Add(-1) }
	}
	r := h.engine.Hang()
	return func() {
		h.activeFaults.engine.Add(-1)
		r()
	}
}

// running returns the running task containers of the host.
func (h *host) running() []fake.Instance {
	var out []fake.Instance
	for _, c := range h.engine.Instances() {
		if c.Running && c.Labels[engineclient.LabelTaskID] != "" {
			out = append(out, c)
		}
	}
	return out
}
