// Package volumehost is a node's side of moves, standby copies, exports and imports of volumes. It handles the requests
// of package volumecopy, and leaves the files to package treecopy.
//
// Data arrives in a staging directory beside the engine's volumes, on the same file system (see [place]), and becomes a
// volume by one rename. Whatever a crash leaves there is completed or undone before that directory is used again.
package volumehost

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"syscall"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// Host handles the leader's requests about the volumes of one engine.
type Host struct {
	// Filled is told of a volume that has got new data, for which the engine has no event. It is set before any request.
	Filled func(volume string)
	// RemoveContainer removes the container of an exited task that has a volume. It is set before any request.
	RemoveContainer func(ctx context.Context, id string) error
	// Disposable reports whether a volume counts as empty, because it has only an image's files. It may be nil.
	Disposable func(ctx context.Context, volume string) bool
	// Space measures the disk of the volumes that may expire.
	Space func(dir string) (diskspace.Space, error)
	// SpaceNeeded returns the free bytes for which tasks wait, by volume.
	SpaceNeeded func() map[string]int64
	// IsShared reports whether a path is on a network file system.
	IsShared func(path string) bool
	// HistoryLoaded is called when [Host.History] has become known.
	HistoryLoaded func()

	engine       engineclient.CopyEngine
	stateDir     string
	log          *slog.Logger
	pauser       *pauser
	claims       claims
	ends         ends
	idle         idleTimes
	needsCleanup chan struct{}
	hostData     atomic.Pointer[[]cluster.HostData]
	registerDue  pacing.Signal
	disks        dataDisks
	known        knownContainers

	history, sentHistory atomic.Pointer[protocol.VolumeHistory]
	historyDue           pacing.Signal
}

// New returns a host that notes paused containers and data disks in stateDir.
func New(engine engineclient.CopyEngine, stateDir string, log *slog.Logger) *Host {
	return &Host{
		Filled: func(string) {}, RemoveContainer: engine.Remove, registerDue: pacing.NewSignal(),
		engine: engine, log: log, pauser: newPauser(engine, stateDir, log), needsCleanup: pacing.NewSignal(),
		Space: diskspace.Of, SpaceNeeded: func() map[string]int64 { return nil },
		idle:     idleTimes{byHome: map[string]*idleTime{}},
		disks:    dataDisks{dir: filepath.Join(stateDir, "disks")},
		IsShared: func(string) bool { return false }, stateDir: stateDir,
		HistoryLoaded: func() {}, historyDue: pacing.NewSignal(),
	}
}

// conversation is one link from the leader, with its first request.
type conversation struct {
	*Host
	link  *volumecopy.Link
	ctx   context.Context
	req   volumecopy.Request
	disk  disk
	place place
	// wasDisposable is what checkTarget has last found.
	wasDisposable bool
	// restores is set in a [Restore], which replaces no host data.
	restores bool
}

// ServeHTTP implements http.Handler.
func (h *Host) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	link, err := volumecopy.Accept(w, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer link.Close()
	c := &conversation{Host: h, link: link, ctx: link.Context()}
	if link.Receive(&c.req, nil) != nil {
		return
	}
	a, err := c.serve()
	if err != nil && c.ctx.Err() != nil {
		err = context.Cause(c.ctx)
	}
	if link.Reply(a, classify(err)) == nil {
		link.Finish()
	}
}

// volumeName is the engine's rule. Such a name is also safe as the name of a directory.
var volumeName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$`)

func (c *conversation) serve() (a volumecopy.Response, err error) {
	op := c.req.Op
	if op != volumecopy.OpExpiring && !volumeName.MatchString(c.req.Volume) {
		return a, volumecopy.Refuse(volumecopy.NoVolume, "%q is not a valid volume name: use two or more letters, "+
			"digits, '_', '.' and '-', and begin with a letter or digit", c.req.Volume)
	}
	if c.disk, err = findDisk(c.ctx, c.engine); err != nil {
		return a, err
	}
	c.known.setDisk(c.disk)
	c.place = c.disk.place(c.req.Volume)
	if op != volumecopy.OpExport {
		c.disk = c.disk.stagingFor(c.hostPath(c.req.Volume).Path)
	}
	switch op {
	case volumecopy.OpInspect:
		a.Info, err = c.inspect()
		return a, err
	case volumecopy.OpRemove, volumecopy.OpExpire:
		err = c.withExclusiveLock(func() error { return c.remove(&a) })
		return a, err
	case volumecopy.OpRemoveCopy:
		return a, c.withExclusiveLock(func() error { return c.place.clear(standby) })
	case volumecopy.OpDiscard:
		a.Activated, err = c.discard()
		return a, err
	}
	if c.disk.unsupported != "" {
		return a, volumecopy.Refuse(volumecopy.Unsupported, "%s", c.disk.unsupported)
	}
	switch op {
	case volumecopy.OpExpiring:
		a.Expiring, err = c.listExpiring()
		return a, err
	case volumecopy.OpActivate:
		return a, c.withExclusiveLock(c.activate)
	case volumecopy.OpSource:
		return a, c.withSharedLock(c.serveSource)
	case volumecopy.OpTarget:
		return a, c.withExclusiveLock(c.serveTarget)
	case volumecopy.OpImport:
		return a, c.withExclusiveLock(c.serveImport)
	case volumecopy.OpExport:
		export := func() (err error) { a.Result, err = c.export(); return err }
		if c.req.Standby {
			err = c.withExclusiveLock(export)
		} else {
			err = c.withSharedLock(export)
		}
		return a, err
	}
	return a, errUnknownRequest
}

var errUnknownRequest = volumecopy.Refuse(volumecopy.TooOld,
	"the node's version of miniswarm does not support the request; upgrade it")

// withSharedLock runs f with a shared lock on the volume, so that nothing replaces or removes the volume while f reads
// it.
func (c *conversation) withSharedLock(f func() error) error { return c.claimed(false, f) }

// withExclusiveLock runs f with an exclusive lock on the volume, after it has resolved any interrupted activation.
func (c *conversation) withExclusiveLock(f func() error) error {
	defer pacing.Send(c.needsCleanup)
	return c.claimed(true, func() error {
		if c.req.Op != volumecopy.OpTarget {
			c.ends.forgetVolume(c.req.Volume, "")
		}
		if err := c.settle(c.ctx, c.place); err != nil {
			return err
		}
		return f()
	})
}

func (c *conversation) claimed(alone bool, f func() error) error {
	ctx, release, err := c.claims.take(c.ctx, c.req, alone)
	if err != nil {
		return err
	}
	defer release()
	// The link ends with a claim that is taken away, because a read from it does not look at contexts.
	defer context.AfterFunc(ctx, func() { c.link.Abort(context.Cause(ctx)) })()
	return f()
}

// steps confirms the first request, and handles further ones until one fails or is the last, or the link ends. It
// leaves the last response to ServeHTTP, which gives it when the volume is free for the leader's next request.
func (c *conversation) steps(
	a volumecopy.Response, step func(volumecopy.Request) (volumecopy.Response, error),
) (err error) {
	a.Info.Directory.Known = c.hostPath(c.req.Volume).Path != ""
	for {
		if err := c.link.Reply(a, err); err != nil {
			return err
		}
		var req volumecopy.Request
		if err := c.link.Receive(&req, nil); err != nil {
			return err
		}
		a, err = step(req)
		last := req.Op == volumecopy.OpCommit || req.Op == volumecopy.OpActivate
		if last || err != nil && volumecopy.CodeOf(err) != volumecopy.TooBusy {
			return err
		}
	}
}

// writeData sends what f writes.
func (c *conversation) writeData(f func(io.Writer) error) error {
	w := bufio.NewWriterSize(c.link, 128<<10)
	if err := f(w); err != nil {
		return err
	}
	return w.Flush()
}

// readData lets f read the data that follows a request.
func (c *conversation) readData(f func(io.Reader) error) error {
	r := c.link.Data()
	if err := f(r); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, r)
	return err
}

// classify turns errors of files into refusals: to repeat the request would not help.
func classify(err error) error {
	_, path := errors.AsType[*fs.PathError](err)
	_, link := errors.AsType[*os.LinkError](err)
	switch {
	case err == nil, volumecopy.CodeOf(err) != "", errors.Is(err, engineclient.ErrUnavailable):
		return err
	case isFull(err):
		if !errors.Is(err, treecopy.ErrNoSpace) { // which says so itself
			err = fmt.Errorf("%w: %w", treecopy.ErrNoSpace, err)
		}
		return volumecopy.Refuse(volumecopy.NoSpace, "%v; free some space on the node and try again", err)
	case path, link, errors.Is(err, treecopy.ErrDiffers), errors.As(err, new(syscall.Errno)):
		return volumecopy.Refuse(volumecopy.Failed, "%v", err)
	}
	return err
}

func isFull(err error) bool {
	return errors.Is(err, treecopy.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
