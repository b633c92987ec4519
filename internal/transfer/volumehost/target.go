package volumehost

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file is the target node's side of a move or standby copy. A [conversation] handles the leader's requests on one
// connection. The data arrives in incremental passes, in the volume's staging area (its [place]): a new copy in the
// directory incoming, and the update of a standby copy in a journal, so that the old copy survives a crash.

// serveTarget receives passes: into the journal of the standby copy if that is renewed, and otherwise into incoming.
func (c *conversation) serveTarget() (err error) {
	if c.place.activated(c.req.ID) {
		return volumecopy.Refuse(volumecopy.Discarded, "volume %s has arrived already", c.req.Volume)
	}
	if err := volumecopy.Compatible(c.req.Source, volumecopy.Info{Remap: c.disk.remap()}); err != nil {
		return err
	}
	if err := c.checkStaging(); err != nil {
		return err
	}
	old, _ := c.place.record(standby)
	renews := c.req.Standby && old.Whole
	if renews && old.OfOther(c.req.Source) && !c.req.Replace {
		return volumecopy.Refuse(volumecopy.OtherVolume,
			"the copy is of an earlier volume %s, which was deleted or replaced", c.req.Volume)
	}
	c.ends.forgetVolume(c.req.Volume, c.req.ID)
	if renews {
		// The growth needs space in the journal, and then in the copy.
		if err := c.disk.checkSpace(2*(c.req.Source.Data-old.Bytes), "the renewal of the copy"); err != nil {
			return err
		}
	} else {
		defer func() {
			if isFull(err) || volumecopy.CodeOf(err) == volumecopy.NoSpace {
				err = errors.Join(err, c.place.clear(incoming))
			}
		}()
		if err := c.prepareIncoming(); err != nil {
			return err
		}
	}
	e, done := c.ends.use(c.req.Volume, c.req.ID, func(e *end) {
		switch {
		case e.target != nil:
		case renews:
			e.target = treecopy.NewJournaledTarget(c.place.dir(standby), c.disk.home, c.place.path(journalDir))
		default:
			e.target = treecopy.NewTarget(c.place.dir(incoming), c.disk.home)
		}
	})
	defer func() { done(!c.req.Standby && !c.req.Unused && !isFull(err)) }()
	return c.steps(volumecopy.Response{}, func(req volumecopy.Request) (a volumecopy.Response, err error) {
		switch req.Op {
		case volumecopy.OpDescribe:
			return a, c.writeData(func(w io.Writer) error { return e.target.Describe(c.ctx, w) })
		case volumecopy.OpReceive:
			return a, c.readData(func(r io.Reader) error {
				_, err := e.target.Receive(c.ctx, r, nil)
				return err
			})
		case volumecopy.OpCommit:
			if err := e.target.Commit(c.ctx); err != nil {
				return a, err
			}
			req.Copy.Origin = c.req.Source.Origin
			r := record{Copy: req.Copy, Labels: c.req.Source.Labels, Whole: true}
			r.Host = c.hostPath(c.req.Volume)
			r.Ancestors, r.MayExpire = c.req.Source.Ancestors, c.req.Source.MayExpire
			return a, c.commit(r, renews)
		}
		return a, errUnknownRequest
	})
}

func (c *conversation) commit(r record, renews bool) error {
	if r.Host.Path != "" {
		c.rememberDisk(r.Host.Path)
	}
	if !c.req.Standby {
		return c.place.write(incoming.file(), r)
	}
	if !renews {
		if err := errors.Join(c.place.clear(standby), c.place.remove(incoming.file())); err != nil {
			return err
		}
		if err := os.Rename(c.place.dir(incoming), c.place.dir(standby)); err != nil {
			return err
		}
	}
	return c.place.write(standby.file(), r)
}

// prepareIncoming makes the staging directory this transfer's. It goes on with the files of an earlier attempt.
func (c *conversation) prepareIncoming() error {
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return err
	}
	if err := c.checkReplaceable(c.ctx, v); err != nil && !c.req.Standby {
		return err
	}
	r, found := c.place.record(incoming)
	found = found && r.Host.Path == v.host.Path
	if found && r.ID == c.req.ID && c.req.Unused && !r.Whole {
		return nil // the service waits, and the space was checked before
	}
	var have treecopy.Size
	if found = found && c.place.has(string(incoming)); found {
		have, err = treecopy.Measure(c.ctx, c.place.dir(incoming))
	} else {
		c.ends.forgetVolume(c.req.Volume, "")
		err = c.newIncoming()
	}
	if err != nil {
		return err
	}
	if err := c.disk.checkSpace(c.req.Source.Bytes-have.Disk, "the copy of volume "+v.name); err != nil {
		return err
	}
	r = record{Copy: volumecopy.Copy{ID: c.req.ID}, Host: v.host}
	if err := c.place.write(incoming.file(), r); err != nil {
		return err
	}
	if found || c.req.Unused {
		return nil
	}
	if err := c.seed(v); err != nil && c.ctx.Err() == nil {
		c.log.Info("cannot reuse volume's old data", "volume", v.name, "err", err)
		return errors.Join(os.RemoveAll(c.place.dir(incoming)), c.disk.makeRoot(c.place.dir(incoming)))
	}
	return context.Cause(c.ctx)
}

func (c *conversation) newIncoming() error {
	if err := c.place.clear(incoming); err != nil {
		return err
	}
	if c.hostPath(c.req.Volume).Path != "" {
		if err := c.place.stageIn(c.disk.staging); err != nil {
			return err
		}
	}
	return c.disk.makeRoot(c.place.dir(incoming))
}

// seed fills incoming from the standby copy or the outdated volume, so that only changes travel. Both stay complete: if
// the source is lost, they are all that is left.
func (c *conversation) seed(v volume) error {
	dir, err := v.readable()
	if r, _ := c.place.record(standby); r.Whole {
		dir, err = c.place.dir(standby), c.recoverStandby(c.ctx, c.disk, c.place)
	}
	if volumecopy.CodeOf(err) != "" {
		return nil // there is nothing to begin with
	} else if err != nil {
		return err
	}
	size, err := treecopy.Measure(c.ctx, dir)
	if err != nil {
		return err
	}
	if err := c.disk.checkSpace(size.Disk, "the old data"); err != nil {
		return err
	}
	local := &localCopy{c: c, quiet: true}
	defer local.add(tree{dir: dir}, c.place.dir(incoming)).close()
	if err := local.Begin(); err != nil {
		return err
	}
	_, err = local.Pass()
	return err
}
