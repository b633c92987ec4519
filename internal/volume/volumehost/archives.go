package volumehost

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/wakeup"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// export sends the volume or the spare copy as a tar archive.
func (c *conversation) export() (r volumecopy.Result, err error) {
	if c.req.Spare {
		kept, _ := c.place.record(spare)
		if !kept.Whole {
			return r, volumecopy.Refuse(volumecopy.NotWhole, "the node has no whole copy of volume %s", c.req.Volume)
		}
		if err := c.recoverSpare(c.ctx, c.disk, c.place); err != nil {
			return r, err
		}
		r, err = c.sendArchive(c.ctx, c.place.dir(spare), nil)
		r.Taken = kept.Taken
		return r, err
	}
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return r, err
	}
	dir, err := v.readable()
	if err != nil {
		return r, err
	}
	watch, err := c.watchWrites(c.ctx, volumecopy.InUse, v)
	if err != nil {
		return r, err
	}
	defer watch.stop()
	users, err := c.users(c.ctx, v)
	if err != nil {
		return r, err
	}
	if slices.ContainsFunc(users, func(u user) bool { return u.Running && u.Writes }) {
		watch.stop()
		return c.exportInUse(v, dir)
	}
	if r, err = c.sendArchive(watch.ctx, dir, watch.confirm); err != nil {
		return r, cmp.Or(context.Cause(watch.ctx), err)
	}
	r.Taken = time.Now()
	return r, nil
}

// exportInUse makes a copy first, so that the writers do not wait for the archive's reader.
func (c *conversation) exportInUse(v volume, dir string) (r volumecopy.Result, err error) {
	size, err := treecopy.Measure(c.ctx, dir)
	if err != nil {
		return r, err
	}
	if c.disk.checkSpace(max(size.Disk, 1), "") != nil {
		return c.exportPaused(v, dir)
	}
	if err := os.MkdirAll(string(c.place), 0o700); err != nil {
		return r, err
	}
	staged, err := os.MkdirTemp(string(c.place), exportPrefix)
	if err != nil {
		return r, err
	}
	defer wakeup.Send(c.untidy)
	defer os.RemoveAll(staged) // or else tidying does
	local := c.newLocalCopy(dir, staged)
	defer local.close()
	local.volume = v
	if err := volumecopy.Consistent(local); err != nil {
		return r, err
	}
	r, err = c.sendArchive(c.ctx, staged, nil)
	r.Taken, r.Paused, r.Passes = local.captured.Taken, local.captured.Paused, local.passes
	return r, err
}

// exportPaused is for a disk without room for a copy. The whole archive must be sent within the limit of a pause.
func (c *conversation) exportPaused(v volume, dir string) (r volumecopy.Result, err error) {
	paused, err := c.whilePaused(c.ctx, []volume{v}, c.req.MaxPause, func(watch *writeWatch) (err error) {
		taken := time.Now()
		r, err = c.sendArchive(watch.ctx, dir, watch.confirm)
		r.Taken = taken
		return err
	})
	if r.Paused = paused; volumecopy.CodeOf(err) == volumecopy.TooBusy {
		err = volumecopy.Refuse(volumecopy.TooBusy, "without room for a copy, all data is sent in one pause: %v", err)
	}
	return r, err
}

func (c *conversation) sendArchive(
	ctx context.Context, dir string, confirm func(treecopy.Stats) error,
) (r volumecopy.Result, err error) {
	var s treecopy.Stats
	err = c.writeData(func(w io.Writer) (err error) {
		s, err = treecopy.Export(ctx, dir, w, c.reporter(volumecopy.Progress{}), confirm)
		return err
	})
	r = resultOf(s)
	r.OutsideLinks = s.OutsideLinks
	return r, err
}

// localCopy copies from one directory of this node to another.
type localCopy struct {
	c        *conversation
	source   *treecopy.Source
	target   *treecopy.Target
	volume   volume // whose writers Capture pauses
	quiet    bool   // no progress is sent
	passes   int
	captured volumecopy.Result
}

func (c *conversation) newLocalCopy(from, to string) *localCopy {
	return &localCopy{c: c, source: treecopy.NewSource(from, c.disk.home), target: treecopy.NewTarget(to, c.disk.home)}
}

func (l *localCopy) close() { (&end{source: l.source, target: l.target}).close() }

func (l *localCopy) Begin() error { return treecopy.Begin(l.c.ctx, l.source, l.target) }

func (l *localCopy) Pass() (int64, error) {
	l.passes++
	var progress treecopy.Progress
	if !l.quiet {
		progress = l.c.reporter(volumecopy.Progress{Pass: l.passes})
	}
	s, err := treecopy.Pass(l.c.ctx, l.source, l.target, progress)
	return s.Sent, err
}

func (l *localCopy) Capture() (err error) {
	l.captured, err = l.c.capture([]volume{l.volume}, []*treecopy.Source{l.source}, l.c.req.MaxPause,
		volumecopy.Progress{Pass: l.passes + 1})
	return err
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
	return c.steps(volumecopy.Answer{}, func(req volumecopy.Request) (a volumecopy.Answer, err error) {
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
		err = c.place.write(incoming.file(), record{Copy: volumecopy.Copy{ID: c.req.ID}, Whole: true, Import: true})
	}
	return resultOf(s), err
}
