package volumehost

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// Restore brings the volumes of a backup to a machine that is in no cluster. No [Host] may run beside it. It works
// like an import, but all volumes are staged before the first is activated.
type Restore struct {
	host    *Host
	disk    disk
	id      string
	origin  string
	replace bool
	paths   map[string]restoredPath // by volume
}

// restoredPath is host data in a backup. resolved is where its path led before anything was restored.
type restoredPath struct {
	volumecopy.HostPath
	bytes    int64
	resolved string
}

// NewRestore deletes what an interrupted restore has staged. origin identifies the backup. replace allows it to delete
// the data of existing volumes.
func NewRestore(
	ctx context.Context, engine engineclient.CopyEngine, origin string, replace bool, log *slog.Logger,
) (*Restore, error) {
	d, err := findDisk(ctx, engine)
	if err != nil {
		return nil, err
	}
	host := &Host{Filled: func(string) {}, engine: engine, log: log}
	r := &Restore{host: host, disk: d, id: rand.Text(), origin: origin, replace: replace}
	r.paths = map[string]restoredPath{}
	return r, r.Close(ctx)
}

// AtPath says that a volume of so many bytes is host data. Call it before the other methods. Such data is written only
// to a path that is missing or empty.
func (r *Restore) AtPath(p volumecopy.HostPath, bytes int64) {
	r.paths[p.Volume] = restoredPath{p, bytes, resolved(p.Path)}
}

// hasArrived reports whether an unfinished restore of the same backup has written all of some host data.
func (r *Restore) hasArrived(name string) bool {
	p, isHostData := r.paths[name]
	place := r.disk.place(name)
	return isHostData && place.has(unclaimedFile) && place.activated(r.origin) && !isVacant(p.resolved)
}

// checkPath refuses a path that links in other restored data could lead elsewhere.
func (r *Restore) checkPath(p restoredPath) error {
	isRedirected := resolved(p.Path) != p.resolved
	for name, other := range r.paths {
		isWithin := pathname.HasPrefix(p.Path, other.Path) ||
			isLink(p.Path) && pathname.HasPrefix(p.resolved, other.resolved)
		if isNested := name != p.Volume && isWithin; isNested || isRedirected {
			return volumecopy.Refuse(volumecopy.Unsupported, "the %s lies within other data of the backup", p)
		}
	}
	return nil
}

// conversationFor returns the request state that the import code needs (a conversation), although there is no leader.
// It may replace what an unfinished restore of the same backup has activated.
func (r *Restore) conversationFor(ctx context.Context, name string) *conversation {
	c := &conversation{Host: r.host, ctx: ctx, disk: r.disk, place: r.disk.place(name)}
	var origin string
	_, _ = c.place.read(unclaimedFile, &origin) // without a mark, the volume is somebody's
	c.req.ID, c.req.Volume, c.req.Replace = r.id, name, r.replace || origin == r.origin
	if p, ok := r.paths[name]; ok {
		c.req.Paths, c.disk, c.restores = []volumecopy.HostPath{p.HostPath}, r.disk.stagingFor(p.Path), true
		c.req.ID = r.origin // see hasArrived
	}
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
	case r.hasArrived(name):
		return nil
	}
	if p, ok := r.paths[name]; ok {
		if err := r.checkPath(p); err != nil {
			return err
		}
	}
	c := r.conversationFor(ctx, name)
	v, err := c.volume(ctx, name)
	if err != nil {
		return err
	}
	return c.checkTarget(ctx, v)
}

// CheckSpace refuses ordinary volumes of so many bytes, and the host data, if they do not fit. The bytes that are
// needed in otherDir count too if it is on the same file system.
func (r *Restore) CheckSpace(bytes int64, otherDir string, otherBytes int64) error {
	needed := map[uint64]int64{device(otherDir): otherBytes}
	needed[device(r.disk.volumes)] += bytes
	disks := []disk{r.disk}
	for _, name := range slices.Sorted(maps.Keys(r.paths)) {
		if d := r.disk.stagingFor(r.paths[name].Path); !r.hasArrived(name) {
			needed[device(d.staging)] += r.paths[name].bytes
			disks = append(disks, d)
		}
	}
	for _, d := range disks {
		if err := d.checkSpace(needed[device(d.staging)], "the backup"); err != nil {
			return err
		}
	}
	return nil
}

// Stage unpacks a volume that has passed Check, beside the engine's volumes.
func (r *Restore) Stage(ctx context.Context, name string, labels map[string]string, archive io.Reader) error {
	if r.hasArrived(name) {
		_, err := io.Copy(io.Discard, archive)
		return err
	}
	c := r.conversationFor(ctx, name)
	if err := c.newIncoming(); err != nil {
		return classify(err)
	}
	// The links were in the volume, so its containers need them.
	_, err := treecopy.Import(ctx, c.place.dir(incoming), archive, treecopy.ImportOptions{KeepOutsideLinks: true})
	if err != nil {
		return classify(err)
	}
	return c.recordImport(labels)
}

// Activate makes the staged files the engine's volume. Until a [Host] runs, the same backup may replace that unasked.
func (r *Restore) Activate(ctx context.Context, name string) error {
	if err := r.Check(ctx, name); err != nil { // the mark must not come beside data that was written meanwhile
		return err
	}
	c := r.conversationFor(ctx, name)
	if r.hasArrived(name) {
		return c.createVolume(ctx, name, r.paths[name].HostPath, nil) // it may have been pruned
	}
	if err := errors.Join(c.place.remove(activationFile), c.place.write(unclaimedFile, r.origin)); err != nil {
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
