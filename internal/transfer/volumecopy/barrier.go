package volumecopy

// Stage is a step of a synchronized export, which reads volumes on several nodes for a consistent backup. At each
// stage, a node waits until all others have reached or passed it. So all nodes have their writing containers paused at
// the same time, and the archives are crash-consistent: they have what a power failure of all nodes would leave.
type Stage int

// The stages of one attempt, in order. An export that has no writers, or cannot pause them, skips to the last.
const (
	StageCopied   Stage = iota + 1 // the bulk of the data is copied; it catches up next, which keeps the pause short
	StageReady                     // it pauses the writers next
	StagePaused                    // it reads the last changes next
	StageCaptured                  // the writers run again; it sends its archives next, or retries
)

// Barrier is a node's message that its export has reached a [Stage], and waits there for [OpContinue].
type Barrier struct {
	Stage Stage
	// TooBusy says that the attempt has failed. Without a retry, the export ends with that refusal.
	TooBusy bool `json:",omitempty"`
}

// WaitAt reports a barrier, and returns the argument of the other side's [Link.Continue].
func (l *Link) WaitAt(b Barrier) (retry bool, err error) {
	if err := l.Send(Response{Barrier: &b}); err != nil {
		return false, err
	}
	var req Request
	if err := l.Receive(&req, nil); err != nil {
		return false, err
	}
	if req.Op != OpContinue {
		return false, errOutOfOrder
	}
	return req.Retry, nil
}

// NextBarrier returns when the other side has called [Link.WaitAt], or has failed.
func (l *Link) NextBarrier() (Barrier, error) {
	a, err := l.Await(nil, nil)
	if err != nil {
		return Barrier{}, err
	}
	if a.Barrier == nil {
		return Barrier{}, errOutOfOrder
	}
	return *a.Barrier, nil
}

// Continue lets the other side pass its barrier. At [StageCaptured], retry starts another attempt.
func (l *Link) Continue(retry bool) error { return l.Send(Request{Op: OpContinue, Retry: retry}) }
