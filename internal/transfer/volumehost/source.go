package volumehost

import (
	"io"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file is the source node's side of a move or standby copy. A [conversation] handles the leader's requests on one
// connection. Each pass sends what has changed since the previous one. To capture is to save the last changes locally
// while the writing containers are paused.

// serveSource checks the volume, and then handles the leader's requests for each step of the transfer.
func (c *conversation) serveSource() error {
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return err
	}
	dir, err := v.readable()
	if err != nil {
		return err
	}
	scratch, limit, err := c.disk.scratch()
	if err != nil {
		return err
	}
	info := volumecopy.Info{Exists: true, Labels: v.labels, Remap: c.disk.remap()}
	if info.Origin, err = c.place.origin(v); err != nil {
		return err
	}
	if v.host.Path != "" {
		if err := c.checkUnshared(c.ctx, v); err != nil && !c.req.Standby {
			return err
		}
		// Only this record allows deleting the outdated directory later. A full disk must not prevent the move.
		if safefile.MkdirAll(string(c.place), 0o700) == nil {
			_ = c.place.inherit(dir, info.Origin)
		}
	}
	info.Ancestors = c.place.ancestors(info.Origin)
	var watch *writeWatch
	if c.req.Unused { // the service waits, so nothing is measured
		if watch, err = c.watchWrites(c.ctx, volumecopy.InUse, v); err != nil {
			return err
		}
		defer watch.stop()
		if err := c.checkUnused(c.ctx, v); err != nil {
			return err
		}
		info.Ancestors = append(info.Ancestors, treecopy.FingerprintOf(c.ctx, dir))
		info.MayExpire = replicastore.MayExpire(filepath.Dir(v.mountpoint))
	} else {
		size, err := treecopy.Measure(c.ctx, dir, v.followed...)
		if err != nil {
			return err
		}
		info.Bytes, info.Data = size.Disk, size.Bytes
	}
	e, done := c.ends.use(v.name, c.req.ID, func(e *end) {
		if e.source == nil {
			e.source = treecopy.NewSource(dir, scratch, v.followed...)
			e.source.MaxCapture = limit
		}
	})
	defer pacing.Send(c.needsCleanup)
	defer done(!c.req.Standby && !c.req.Unused)
	var last treecopy.Stats
	return c.steps(volumecopy.Response{Info: info}, func(req volumecopy.Request) (a volumecopy.Response, err error) {
		switch {
		case req.Op == volumecopy.OpLearn:
			err = c.readData(func(r io.Reader) error { return e.source.Learn(c.ctx, r) })
		case req.Op == volumecopy.OpSend:
			err = c.writeData(func(w io.Writer) (err error) {
				last, err = e.source.Send(c.ctx, w, c.reporter(volumecopy.Progress{}))
				return err
			})
			if a.Result = resultOf(last); err == nil && c.req.Standby {
				err = c.checkOrigin(v, info.Origin)
			}
		case req.Op == volumecopy.OpCapture:
			a.Result, err = c.captureTogether(req)
		case req.Op == volumecopy.OpConfirm && watch != nil:
			a.Result.Taken, err = time.Now(), watch.confirm(last)
		default:
			err = errUnknownRequest
		}
		return a, err
	})
}

func resultOf(s treecopy.Stats) volumecopy.Result {
	return volumecopy.Result{Copy: volumecopy.Copy{Bytes: s.Bytes, Files: int64(s.Entries)}, Sent: s.Sent}
}

// reporter returns a function that sends the progress of a pass.
func (c *conversation) reporter(p volumecopy.Progress) treecopy.Progress {
	return func(s treecopy.Stats) {
		p.Done, p.Sent = s.Bytes, s.Sent
		c.link.Report(p)
	}
}

// captureTogether captures the sources of this and other conversations.
func (c *conversation) captureTogether(req volumecopy.Request) (volumecopy.Result, error) {
	var volumes []volume
	var sources []*treecopy.Source
	c.req.Paths = req.Paths
	for _, name := range req.Volumes {
		v, err := c.volume(c.ctx, name)
		if err != nil {
			return volumecopy.Result{}, err
		}
		source := c.ends.source(name, c.req.ID)
		if source == nil {
			return volumecopy.Result{}, errReplaced
		}
		volumes, sources = append(volumes, v), append(sources, source)
	}
	return c.capture(volumes, sources, req.MaxPause, volumecopy.Progress{})
}

// capture reads the last changes while the writers are paused. It sends no data in that time, so that a slow link
// cannot make the pause longer.
func (c *conversation) capture(
	volumes []volume, sources []*treecopy.Source, limit time.Duration, p volumecopy.Progress,
) (r volumecopy.Result, err error) {
	p.Paused = true
	c.link.Report(p)
	r.Paused, err = c.whilePaused(c.ctx, volumes, limit, func(watch *writeWatch) error {
		if err := c.waitAt(volumecopy.StagePaused); err != nil {
			return err
		}
		r.Taken = time.Now()
		var all treecopy.Stats
		for _, source := range sources {
			s, err := source.Capture(watch.ctx, nil)
			if err != nil {
				return err
			}
			all.Unsteady += s.Unsteady
		}
		return watch.confirm(all)
	})
	return r, err
}
