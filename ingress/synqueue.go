package ingress

import (
	"errors"

	"github.com/miniswarm/miniswarm/ingress/internal/synqueue"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// While a service's only replica is replaced, the SYN queue keeps the first packets of new TCP connections in a
// netfilter queue, and releases them when the new replica listens. This file connects it to the mesh; package synqueue
// implements it.

// openSYNQueue sets m.queue, if the kernel supports it.
func (m *Mesh) openSYNQueue(table *nft.Table) {
	err := errors.New("the kernel has neither nft_queue nor xt_NFQUEUE")
	if table.QueuesSYNs() {
		m.queue, err = synqueue.Open(m.log)
	}
	if err != nil {
		m.log.Info("cannot queue connections", "err", err,
			"effect", "clients of an only replica that is replaced wait until they retransmit their SYN",
			"todo", "if that matters, install the kernel modules nfnetlink_queue and nft_queue, and restart the daemon")
	}
}

// updateSYNQueue must follow each change of the tables.
func (m *Mesh) updateSYNQueue(targets plan.QueueTargets) {
	if m.queue != nil {
		m.queue.Update(targets)
	}
}

func (m *Mesh) closeSYNQueue() error {
	if m.queue == nil {
		return nil
	}
	return m.queue.Close()
}
