package volumecopy

import (
	"context"
	"io"
	"time"
)

// This file has the leader's requests to a node for exporting and importing a volume as a tar archive. requests.go
// defines the protocol.

// Export asks a node for a tar archive.
type Export struct {
	ID, Volume string
	// With are further volumes, which are read at the same moment. Their archives follow that of Volume.
	With []string
	// Paths has the host data among the volumes.
	Paths []HostPath
	// Standby takes the standby copy in place of the volume.
	Standby bool
	// MaxPause is 0 for [DefaultMaxPause].
	MaxPause time.Duration
	// WaitAt, if set, synchronizes the export with others: see [Stage] and [Link.WaitAt].
	WaitAt func(Barrier) (retry bool, err error)
}

// Export writes a tar archive of the volume as it was at one moment. If the volume has writers, the node makes a copy
// first, so that they never wait for w.
func (c Client) Export(
	ctx context.Context, node string, e Export, w io.Writer, progress func(Progress),
) (Result, error) {
	p, err := c.open(ctx, node)
	if err != nil {
		return Result{}, err
	}
	defer p.Close()
	req := Request{Op: OpExport, Volumes: e.With, Standby: e.Standby, MaxPause: e.MaxPause, Synchronized: e.WaitAt != nil}
	req.ID, req.Volume, req.Paths = e.ID, e.Volume, e.Paths
	a, err := p.ask(req, w, progress)
	for err == nil && a.Barrier != nil {
		if e.WaitAt == nil {
			return Result{}, errOutOfOrder
		}
		next := Request{Op: OpContinue}
		if next.Retry, err = e.WaitAt(*a.Barrier); err != nil {
			return Result{}, err
		}
		a, err = p.ask(next, w, progress)
	}
	return a.Result, err
}

// Import asks a node to make a tar archive its volume.
type Import struct {
	ID, Volume       string
	Host             HostPath
	Replace          bool
	KeepOutsideLinks bool
	// Staged is called when the archive is unpacked. Its error ends the import, which has then changed nothing.
	Staged func() error
}

// Import unpacks an archive in the node's staging directory, and activates it.
func (c Client) Import(ctx context.Context, node string, i Import, archive io.Reader) (Result, error) {
	p, err := c.open(ctx, node)
	if err != nil {
		return Result{}, err
	}
	defer p.Close()
	req := Request{Op: OpImport, Paths: []HostPath{i.Host}, KeepOutsideLinks: i.KeepOutsideLinks}
	req.ID, req.Volume, req.Replace = i.ID, i.Volume, i.Replace
	if _, err := p.ask(req, nil, nil); err != nil {
		return Result{}, err
	}
	if err := p.Send(Request{Op: OpReceive}); err != nil {
		return Result{}, err
	}
	a, err := p.Feed(func(w io.Writer) error { return CopyData(w, archive) }, nil)
	if err != nil {
		return Result{}, p.named(err)
	}
	if err := i.Staged(); err != nil {
		return Result{}, err
	}
	_, err = p.ask(Request{Op: OpActivate}, nil, nil)
	return a.Result, err
}

// CopyData is io.Copy in pieces that fill the frames of a [Link].
func CopyData(w io.Writer, r io.Reader) error {
	_, err := io.CopyBuffer(w, struct{ io.Reader }{r}, make([]byte, maxFrame))
	return err
}
