package volumehost

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file is a node's side of exporting and importing a volume as a tar archive. An export must be consistent, so if
// space permits, a volume in use is first copied locally in incremental passes, and its writing containers are paused
// for the last one. A [conversation] handles one connection from the leader, and its [place] is the volume's staging
// area.

// tree is a directory to read, with the links to follow in it.
type tree struct {
	dir   string
	links []treecopy.Link
}

// export sends the standby copy or the volume as a tar archive, and then those that must be of the same moment.
func (c *conversation) export() (r volumecopy.Result, err error) {
	if c.req.Standby {
		kept, _ := c.place.record(standby)
		if !kept.Whole {
			return r, volumecopy.Refuse(volumecopy.NotWhole, "the node has no complete copy of volume %s", c.req.Volume)
		}
		if err := c.recoverStandby(c.ctx, c.disk, c.place); err != nil {
			return r, err
		}
		r, err = c.sendArchive(c.ctx, tree{dir: c.place.dir(standby)}, nil)
		r.Taken = kept.Taken
		return r, err
	}
	var volumes []volume
	var trees []tree
	for _, name := range append([]string{c.req.Volume}, c.req.Volumes...) {
		v, err := c.volume(c.ctx, name)
		if err != nil {
			return r, err
		}
		dir, err := v.readable()
		if err != nil {
			return r, err
		}
		volumes, trees = append(volumes, v), append(trees, tree{dir, v.followed})
	}
	for _, v := range volumes[1:] {
		req := c.req
		req.Volume = v.name
		_, release, err := c.claims.take(c.ctx, req, false)
		if err != nil {
			return r, err
		}
		defer release()
	}
	watch, err := c.watchWrites(c.ctx, volumecopy.InUse, volumes...)
	if err != nil {
		return r, err
	}
	defer watch.stop()
	users, err := c.users(c.ctx, volumes...)
	if err != nil {
		return r, err
	}
	hint := "choose a time when nothing starts writing to it"
	// A writer that has stopped may be a job, which can start again at any time.
	if slices.ContainsFunc(users, func(u user) bool { return u.Writes }) {
		switch room, err := c.hasSpaceToCopy(trees); {
		case err != nil:
			return r, err
		case room:
			watch.stop()
			return c.exportInUse(volumes, trees)
		case slices.ContainsFunc(users, func(u user) bool { return u.Running && u.Writes }):
			watch.stop()
			return c.exportPaused(volumes, trees)
		}
		hint += ", or make room for a copy on its node's disk"
	}
	if c.req.Synchronized { // there is nothing to pause, and the watch notices a start
		if err := c.withOtherNodes(func() error { return nil }); err != nil {
			return r, err
		}
	}
	if r, err = c.sendArchives(watch.ctx, trees, watch.confirm); err != nil {
		if err = cmp.Or(context.Cause(watch.ctx), err); volumecopy.CodeOf(err) == volumecopy.InUse {
			err = volumecopy.Refuse(volumecopy.InUse, "%v; if that repeats, %s", err, hint)
		}
		return r, err
	}
	r.Taken = time.Now()
	return r, nil
}

func (c *conversation) hasSpaceToCopy(trees []tree) (bool, error) {
	var need int64
	for _, t := range trees {
		size, err := treecopy.Measure(c.ctx, t.dir, t.links...)
		if err != nil {
			return false, err
		}
		need += size.Disk
	}
	return c.disk.checkSpace(max(need, 1), "") == nil, nil
}

// exportInUse makes copies first, so that the writers do not wait for the archive's reader.
func (c *conversation) exportInUse(volumes []volume, trees []tree) (r volumecopy.Result, err error) {
	if err := os.MkdirAll(string(c.place), 0o700); err != nil {
		return r, err
	}
	defer pacing.Send(c.needsCleanup)
	local := &localCopy{c: c, volumes: volumes}
	var copies []tree
	for _, t := range trees {
		staged, err := os.MkdirTemp(string(c.place), exportPrefix)
		if err != nil {
			return r, err
		}
		defer os.RemoveAll(staged) // or else garbage collection does
		defer local.add(t, staged).close()
		copies = append(copies, tree{dir: staged})
	}
	if c.req.Synchronized {
		err = c.withOtherNodes(func() error { return volumecopy.ConsistentOnce(synchronizedCopy{local}) })
	} else {
		err = volumecopy.Consistent(local)
	}
	if err != nil {
		return r, err
	}
	r, err = c.sendArchives(c.ctx, copies, nil)
	r.Taken, r.Paused, r.Passes = local.captured.Taken, local.captured.Paused, local.passes
	return r, err
}

// exportPaused is for a disk without space for a copy. The whole archive must be sent within the limit of a pause.
func (c *conversation) exportPaused(volumes []volume, trees []tree) (r volumecopy.Result, err error) {
	if c.req.Synchronized { // the pause would also have to cover the other nodes' transfers
		return r, volumecopy.Refuse(volumecopy.NoSpace, "the node no longer has space for a copy; free some space there")
	}
	paused, err := c.whilePaused(c.ctx, volumes, c.req.MaxPause, func(watch *writeWatch) (err error) {
		taken := time.Now()
		r, err = c.sendArchives(watch.ctx, trees, watch.confirm)
		r.Taken = taken
		return err
	})
	if r.Paused = paused; volumecopy.CodeOf(err) == volumecopy.TooBusy {
		err = volumecopy.Refuse(volumecopy.TooBusy, "without space for a copy, all data is sent in one pause: %v", err)
	}
	return r, err
}

// sendArchives sends one archive after the other. The result has the figures of the last.
func (c *conversation) sendArchives(
	ctx context.Context, trees []tree, confirm func(treecopy.Stats) error,
) (r volumecopy.Result, err error) {
	for _, t := range trees {
		if r, err = c.sendArchive(ctx, t, confirm); err != nil {
			break
		}
	}
	return r, err
}

func (c *conversation) sendArchive(
	ctx context.Context, t tree, confirm func(treecopy.Stats) error,
) (r volumecopy.Result, err error) {
	var s treecopy.Stats
	err = c.writeData(func(w io.Writer) (err error) {
		s, err = treecopy.Export(ctx, t.dir, w, c.reporter(volumecopy.Progress{}), confirm, t.links...)
		return err
	})
	r = resultOf(s)
	r.OutsideLinks = s.OutsideLinks
	return r, err
}

// localCopy copies directories of this node to others.
type localCopy struct {
	c        *conversation
	pairs    []*end
	volumes  []volume // whose writers Capture pauses
	quiet    bool     // no progress is sent
	passes   int
	lastPass time.Duration
	scan     time.Duration // the part of lastPass that does not depend on changes
	captured volumecopy.Result
}

// add returns what the caller closes.
func (l *localCopy) add(from tree, to string) *end {
	home := l.c.disk.home
	pair := &end{source: treecopy.NewSource(from.dir, home, from.links...), target: treecopy.NewTarget(to, home)}
	l.pairs = append(l.pairs, pair)
	return pair
}

func (l *localCopy) Begin() error {
	for _, pair := range l.pairs {
		if err := treecopy.Begin(l.c.ctx, pair.source, pair.target); err != nil {
			return err
		}
	}
	return nil
}

func (l *localCopy) Pass() (sent int64, err error) {
	l.passes++
	l.scan = 0
	began := time.Now()
	var progress treecopy.Progress
	if !l.quiet {
		progress = l.c.reporter(volumecopy.Progress{Pass: l.passes})
	}
	for _, pair := range l.pairs {
		s, err := treecopy.Pass(l.c.ctx, pair.source, pair.target, progress)
		if sent += s.Sent; err != nil {
			return sent, err
		}
		l.scan += s.Scan
	}
	l.lastPass = time.Since(began)
	return sent, nil
}

func (l *localCopy) Capture() (err error) {
	var sources []*treecopy.Source
	for _, pair := range l.pairs {
		sources = append(sources, pair.source)
	}
	l.captured, err = l.c.capture(l.volumes, sources, l.c.req.MaxPause, volumecopy.Progress{Pass: l.passes + 1})
	limit := cmp.Or(l.c.req.MaxPause, volumecopy.DefaultMaxPause)
	if hasExpired := volumecopy.CodeOf(err) == volumecopy.TooBusy && l.captured.Paused >= limit; hasExpired {
		return expiredPauseError(limit, l.scan, l.lastPass)
	}
	return err
}

// expiredPauseError allows a retry unless the scan is far too slow, because a load spike may have slowed it.
func expiredPauseError(limit, scan, pass time.Duration) error {
	code, why := volumecopy.TooBusy, "the files cannot be read in time"
	if scan > limit+limit/2 {
		code, why = volumecopy.Failed, "scanning the files alone takes "+scan.Round(time.Millisecond).String()
	}
	needed := (2*max(pass, limit) + time.Second).Round(time.Second) // on some file systems, each pass reads all files
	return volumecopy.Refuse(code, "a pause may last only %s, and %s; use --max-pause %s, or stop the volume's services",
		limit, why, needed)
}

// serveImport unpacks an archive in incoming, and activates it when the leader says so.
func (c *conversation) serveImport() error {
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return err
	}
	if err := c.checkTarget(c.ctx, v); err != nil {
		return err
	}
	if err := c.newIncoming(); err != nil {
		return err
	}
	return c.steps(volumecopy.Response{}, func(req volumecopy.Request) (a volumecopy.Response, err error) {
		switch req.Op {
		case volumecopy.OpReceive:
			a.Result, err = c.unpack()
			return a, err
		case volumecopy.OpActivate:
			return a, c.activate()
		}
		return a, errUnknownRequest
	})
}

func (c *conversation) unpack() (volumecopy.Result, error) {
	var s treecopy.Stats
	err := c.readData(func(r io.Reader) (err error) {
		s, err = treecopy.Import(c.ctx, c.place.dir(incoming), r,
			treecopy.ImportOptions{KeepOutsideLinks: c.req.KeepOutsideLinks})
		return err
	})
	outside, leaves := errors.AsType[*treecopy.OutsideError](err)
	switch {
	case leaves && outside.Symlink:
		err = volumecopy.Refuse(volumecopy.OutsideLink, "%v", err)
	case leaves, errors.Is(err, treecopy.ErrFormat), errors.Is(err, treecopy.ErrTruncated):
		err = volumecopy.Refuse(volumecopy.BadArchive, "%v", err)
	case err == nil:
		err = c.recordImport(nil)
	}
	return resultOf(s), err
}

func (c *conversation) recordImport(labels map[string]string) error {
	return c.place.write(incoming.file(), record{
		Copy: volumecopy.Copy{ID: c.req.ID}, Labels: labels, Host: c.hostPath(c.req.Volume), Whole: true, Import: true,
	})
}
