package volumecopy

// ExportBarriers is how often a synchronized export waits for those on other nodes: when it is ready to pause the
// writers, and while they are paused. The first barrier keeps the pauses short. The second makes them overlap, so that
// the archives are what a power failure of all the nodes would leave. No data is sent before the last one.
const ExportBarriers = 2

// Barrier reports that an export has reached a barrier, and waits for [Link.Continue] on the other side.
func (l *Link) Barrier() error {
	if err := l.Send(Answer{AtBarrier: true}); err != nil {
		return err
	}
	var req Request
	if err := l.Receive(&req, nil); err != nil {
		return err
	}
	if req.Op != OpContinue {
		return errOutOfOrder
	}
	return nil
}

// AwaitBarrier returns when the other side has called [Link.Barrier], or has failed.
func (l *Link) AwaitBarrier() error {
	a, err := l.Await(nil, nil)
	if err == nil && !a.AtBarrier {
		return errOutOfOrder
	}
	return err
}

// Continue lets the other side pass its barrier.
func (l *Link) Continue() error { return l.Send(Request{Op: OpContinue}) }
