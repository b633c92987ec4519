package volumecopy

import (
	"context"
	"io"
	"time"
)

// This file copies a volume between two nodes. Nodes do not connect to workers, so the leader opens a link to each and
// relays the data. Each pass copies what has changed since the previous one. A move calls Precopy while the service
// runs, and Finish once it has stopped. requests.go defines the operations.

// Precopy copies the volume to the target's staging directory while it is in use, in several passes, until little is
// left. It refuses what is not [Compatible] or does not fit. progress may be nil; it is called from one goroutine at a
// time.
func (c Client) Precopy(ctx context.Context, t Transfer, progress func(Progress)) (Result, error) {
	return c.relay(ctx, t, Request{}, progress, func(r *relay) error {
		if err := r.Begin(); err != nil {
			return err
		}
		return converge(r.Pass)
	})
}

// Finish copies what has changed, verifies the copy, and makes it durable. It refuses with [InUse] if a container that
// uses the volume runs on the source at any time during the call. It also works without Precopy.
func (c Client) Finish(ctx context.Context, t Transfer, progress func(Progress)) (Result, error) {
	return c.relay(ctx, t, Request{Unused: true}, progress, func(r *relay) error {
		if err := r.Begin(); err != nil {
			return err
		}
		if _, err := r.Pass(); err != nil {
			return err
		}
		a, err := r.source.ask(Request{Op: OpConfirm}, nil, nil)
		if err != nil {
			return err
		}
		r.result.Taken = a.Result.Taken
		return r.commit()
	})
}

// CopyTogether makes or renews standby copies of one moment on the target. The transfers differ only in the volume. It
// pauses the writers for the last pass. Whatever happens, the target keeps a complete copy if it had one, and the
// writers resume. After an error some copies may be renewed and others not, which their ids show.
func (c Client) CopyTogether(ctx context.Context, ts []Transfer, progress func(Progress)) ([]Result, error) {
	var g group
	for _, t := range ts {
		r, err := c.openRelay(ctx, t, Request{Standby: true}, g.sum(progress))
		if err != nil {
			return nil, err
		}
		defer r.close()
		g.relays, g.volumes, g.maxPause = append(g.relays, r), append(g.volumes, t.Volume), t.MaxPause
		g.paths = append(g.paths, t.Host)
	}
	if err := Consistent(&g); err != nil {
		return nil, err
	}
	var results []Result
	for _, r := range g.relays {
		if err := r.commit(); err != nil {
			return nil, err
		}
		results = append(results, r.result)
	}
	return results, nil
}

// group has the relays of volumes that are captured in one pause.
type group struct {
	relays   []*relay
	volumes  []string
	paths    []HostPath
	maxPause time.Duration
}

// sum returns a function that reports the progress of all relays as one.
func (g *group) sum(progress func(Progress)) func(Progress) {
	if progress == nil {
		return nil
	}
	return func(p Progress) {
		p.Done, p.Total, p.Sent = 0, 0, 0
		for _, r := range g.relays {
			p.Total, p.Sent = p.Total+r.total, p.Sent+max(r.last.Sent, r.result.Sent)
			if r.last.Pass == p.Pass {
				p.Done += r.last.Done
			}
		}
		p.Total = max(p.Total, p.Done)
		progress(p)
	}
}

func (g *group) Begin() error {
	for _, r := range g.relays {
		if err := r.Begin(); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) Pass() (sum int64, err error) {
	for _, r := range g.relays {
		sent, err := r.Pass()
		if err != nil {
			return 0, err
		}
		sum += sent
	}
	return sum, nil
}

func (g *group) Capture() error {
	if len(g.relays) == 0 {
		return nil
	}
	first := g.relays[0]
	req := Request{Op: OpCapture, Volumes: g.volumes, Paths: g.paths, MaxPause: g.maxPause}
	a, err := first.source.ask(req, nil, first.report)
	for _, r := range g.relays {
		r.result.Taken, r.result.Paused = a.Result.Taken, a.Result.Paused
	}
	return err
}

// relay has the conversations with both nodes of a transfer.
type relay struct {
	source, target *peer
	progress       func(Progress)
	last           Progress
	total          int64
	result         Result
}

func (c Client) relay(
	ctx context.Context, t Transfer, req Request, progress func(Progress), work func(*relay) error,
) (Result, error) {
	r, err := c.openRelay(ctx, t, req, progress)
	if err != nil {
		return Result{}, err
	}
	defer r.close()
	err = work(r)
	return r.result, err
}

func (c Client) openRelay(ctx context.Context, t Transfer, req Request, progress func(Progress)) (*relay, error) {
	source, err := c.open(ctx, t.From)
	if err != nil {
		return nil, err
	}
	// One node may work for long while the other is lost, so each link ends the other.
	target, err := c.open(source.ctx, t.To)
	if err != nil {
		source.Close()
		return nil, err
	}
	context.AfterFunc(target.ctx, func() { source.cancel(context.Cause(target.ctx)) })
	r := &relay{source: source, target: target, progress: progress}
	r.result.ID, req.ID, req.Volume, req.Replace, req.Op = t.ID, t.ID, t.Volume, t.Replace, OpSource
	req.Paths = []HostPath{t.Host}
	a, err := source.ask(req, nil, nil)
	if err == nil {
		req.Op, req.Source, r.total = OpTarget, a.Info, a.Info.Data
		_, err = target.ask(req, nil, nil)
	}
	if err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *relay) close() {
	r.target.Close()
	r.source.Close()
}

func (r *relay) report(p Progress) {
	p.Pass, p.Total, p.Sent = r.result.Passes+1, max(r.total, p.Done), r.result.Sent+p.Sent
	if r.last = p; r.progress != nil {
		r.progress(p)
	}
}

// pipe passes the data that one request sends to another that reads it. It returns the response of the first.
func pipe(from *peer, sends Op, to *peer, reads Op, progress func(Progress)) (sent Response, err error) {
	if err := to.Send(Request{Op: reads}); err != nil {
		return sent, err
	}
	_, err = to.Feed(func(w io.Writer) (err error) {
		sent, err = from.ask(Request{Op: sends}, w, progress)
		return err
	}, nil)
	return sent, to.named(err)
}

func (r *relay) Begin() error {
	_, err := pipe(r.target, OpDescribe, r.source, OpLearn, nil)
	return err
}

func (r *relay) Pass() (int64, error) {
	r.report(Progress{})
	a, err := pipe(r.source, OpSend, r.target, OpReceive, r.report)
	if err != nil {
		return 0, err
	}
	r.total = a.Result.Bytes
	r.report(Progress{Done: r.total, Sent: a.Result.Sent})
	r.result.Passes++
	r.result.Sent += a.Result.Sent
	r.result.Bytes, r.result.Files = a.Result.Bytes, a.Result.Files
	return a.Result.Sent, nil
}

func (r *relay) commit() error {
	_, err := r.target.ask(Request{Op: OpCommit, Copy: r.result.Copy}, nil, nil)
	return err
}
