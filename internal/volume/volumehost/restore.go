package volumehost

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"os"
	"syscall"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// Restore brings the volumes of a backup to a machine that is in no cluster. No [Host] may run beside it. It works
// like an import, but all volumes are staged before the first is activated.
type Restore struct {
	host    *Host
	disk    disk
	id      string
	origin  string
	replace bool
}

// NewRestore deletes what an interrupted restore has staged. origin identifies the backup. replace allows it to delete
// the data of existing volumes.
func NewRestore(
	ctx context.Context, engine docker.CopyEngine, origin string, replace bool, log *slog.Logger,
) (*Restore, error) {
	d, err := findDisk(ctx, engine)
	if err != nil {
		return nil, err
	}
	host := &Host{Filled: func(string) {}, engine: engine, log: log}
	r := &Restore{host: host, disk: d, id: rand.Text(), origin: origin, replace: replace}
	return r, r.Close(ctx)
}

// conversationFor returns the request state that the import code needs (a conversation), although there is no leader.
// It may replace what an unfinished restore of the same backup has activated.
func (r *Restore) conversationFor(ctx context.Context, name string) *conversation {
	c := &conversation{Host: r.host, ctx: ctx, disk: r.disk, place: r.disk.place(name)}
	var origin string
	_, _ = c.place.read(unclaimedFile, &origin) // without a mark, the volume is somebody's
	c.req.ID, c.req.Volume, c.req.Replace = r.id, name, r.replace || origin == r.origin
	return c
}

// Check refuses a volume that must not be replaced. The error has the code [volumecopy.HasData] if that is only for
// its data.
func (r *Restore) Check(ctx context.Context, name string) error {
	switch {
	case r.disk.unsupported != "":
		return volumecopy.Refuse(volumecopy.Unsupported, "%s", r.disk.unsupported)
	case !volumeName.MatchString(name):
		return volumecopy.Refuse(volumecopy.NoVolume, "%q is not a valid volume name", name)
	}
	v, err := r.host.volume(ctx, name)
	if err != nil {
		return err
	}
	return r.conversationFor(ctx, name).checkTarget(ctx, v)
}

// CheckSpace refuses volumes of so many bytes if they do not fit. The bytes that are needed in otherDir count too if it
// is on the same file system.
func (r *Restore) CheckSpace(bytes int64, otherDir string, otherBytes int64) error {
	var own, other syscall.Stat_t
	if syscall.Stat(r.disk.volumes, &own) == nil && syscall.Stat(otherDir, &other) == nil && own.Dev == other.Dev {
		bytes += otherBytes
	}
	return r.disk.checkSpace(bytes, "the backup")
}

// Stage unpacks a volume that has passed Check, beside the engine's volumes.
func (r *Restore) Stage(ctx context.Context, name string, labels map[string]string, archive io.Reader) error {
	c := r.conversationFor(ctx, name)
	if err := c.newIncoming(); err != nil {
		return classify(err)
	}
	// The links were in the volume, so its containers need them.
	_, err := treecopy.Import(ctx, c.place.dir(incoming), archive, treecopy.ImportOptions{KeepOutsideLinks: true})
	if err != nil {
		return classify(err)
	}
	return c.place.write(incoming.file(),
		record{Copy: volumecopy.Copy{ID: r.id}, Labels: labels, Whole: true, Import: true})
}

// Activate makes the staged files the engine's volume. Until a [Host] runs, the same backup may replace that unasked.
func (r *Restore) Activate(ctx context.Context, name string) error {
	if err := r.Check(ctx, name); err != nil { // the mark must not come beside data that was written meanwhile
		return err
	}
	c := r.conversationFor(ctx, name)
	if err := c.place.write(unclaimedFile, r.origin); err != nil {
		return err
	}
	return c.activate()
}

// Close deletes the files that are staged, and those that an activation has replaced.
func (r *Restore) Close(ctx context.Context) error {
	names, err := r.disk.names()
	for _, name := range names {
		err = errors.Join(err, r.host.cleanUpPlace(ctx, r.disk, r.disk.place(name)))
	}
	_ = os.Remove(r.disk.home) // if it is empty
	return err
}
