package recovery

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file reads a full backup for disaster recovery: a stream with the cluster's state first, followed by image blobs
// and volumes. Images and volumes are staged, that is, unpacked to a temporary location, and take effect only after the
// whole stream is verified. A Source is the data to recover from, and a Plan the recovered cluster in memory.

// logBytes is roughly what the new raft log takes. [Machine.Plan] checks the exact figure.
const logBytes = 128 << 20

// Volumes is the Docker Engine that gets the volumes of a backup: see volumehost.Restore.
type Volumes interface {
	AtPath(p volumecopy.HostPath, bytes int64)
	Check(ctx context.Context, name string) error
	CheckSpace(bytes int64, otherDir string, otherBytes int64) error
	Stage(ctx context.Context, name string, labels map[string]string, archive io.Reader) error
	Activate(ctx context.Context, name string) error
}

// fullBackup is what a full backup ('backup --all') has besides the cluster's state. It may come from a pipe, so it is
// read once.
type fullBackup struct {
	in *archive.Reader
	// readState returns a new copy of the state: a plan changes the one that it gets.
	readState func() (*Source, error)
	images    *imagestore.Staging
	// blobs has the digests that were read. volumes are those to restore, and after the end those that were read.
	blobs   map[string]bool
	volumes []archive.Volume
	index   archive.Index
	end     archive.End
	trial   bool
}

// OpenBackup reads the state from a backup of either kind. [Source.Unpack] must read the rest, and [Source.Close] must
// follow.
func OpenBackup(r io.Reader, secret backup.Secret, stateDir string) (*Source, error) {
	buffered := bufio.NewReader(r)
	if !archive.Detect(buffered) {
		return ReadBackup(buffered, secret)
	}
	in, err := archive.NewReader(buffered, secret.Text())
	if err != nil {
		return nil, err
	}
	part, err := in.Next()
	if err == io.EOF || err == nil && !part.State {
		err = errors.New("the backup does not begin with the cluster's state; use another backup")
	}
	if err != nil {
		return nil, err
	}
	sealed, err := io.ReadAll(part)
	if err != nil {
		return nil, err
	}
	w := &fullBackup{in: in, index: in.Index(), blobs: map[string]bool{}}
	w.images = imagestore.NewStaging(filepath.Join(stateDir, statedir.ImagesDir))
	w.readState = func() (*Source, error) {
		s, err := ReadBackup(bytes.NewReader(sealed), secret)
		if err == nil {
			s.full = w
		}
		return s, err
	}
	return w.readState()
}

// IsFullBackup reports whether the source is a backup of 'backup --all'.
func (s *Source) IsFullBackup() bool { return s.full != nil }

// Close deletes the images that were unpacked and not used.
func (s *Source) Close() {
	if s.full != nil {
		s.full.images.Close()
	}
}

// chooseVolumes makes Unpack restore volumes. It refuses if they would replace data or do not fit.
func (s *Source) chooseVolumes(ctx context.Context, to Volumes, stateDir string) error {
	w, snap := s.full, s.Salvaged.State.Snapshot()
	w.volumes = oneOfEachName(snap, w.index.Volumes)
	size, err := w.setPaths(snap, to)
	if err != nil {
		return err
	}
	var withData, occupied []string
	for _, v := range w.volumes {
		switch err := to.Check(ctx, w.localName(v)); {
		case err == nil:
		case volumecopy.CodeOf(err) != volumecopy.HasData:
			return fmt.Errorf("cannot restore volume %s: %w", v.Name, err)
		case w.goesToPath(v):
			occupied = append(occupied, v.Path)
		default:
			withData = append(withData, w.localName(v))
		}
	}
	if len(withData) > 0 {
		err = fmt.Errorf("this machine has data in volumes that the backup would replace: %s. Use another machine, "+
			"or add --replace-volumes to delete that data", strings.Join(withData, ", "))
	}
	if err = errors.Join(err, occupiedError(occupied)); err != nil || len(w.volumes) == 0 {
		return err
	}
	return to.CheckSpace(size, stateDir, w.imageBytes()+logBytes)
}

func (w *fullBackup) imageBytes() (size int64) {
	for _, b := range w.index.Blobs {
		size += b.Size
	}
	return size
}

// CheckImageSpace refuses a backup whose images do not fit.
func (s *Source) CheckImageSpace() error {
	if s.full == nil || len(s.full.index.Blobs) == 0 {
		return nil
	}
	return s.full.images.CheckFreeSpace(s.full.imageBytes())
}

// Unpack reads and verifies the rest of the backup. Unless dryRun is set, it stages the images and the chosen volumes.
func (s *Source) Unpack(ctx context.Context, to Volumes, dryRun bool) error {
	w := s.full
	if w == nil {
		return nil
	}
	var read []archive.Volume
	for {
		part, err := w.in.Next()
		switch {
		case err == io.EOF:
			w.volumes, w.end = slices.DeleteFunc(read, w.in.Discarded), w.in.End()
			return nil
		case err != nil:
			return err
		case part.Blob != nil:
			if w.blobs[part.Blob.Digest] = true; !dryRun {
				err = w.images.Put(cluster.Blob{Digest: part.Blob.Digest, Size: part.Blob.Size}, part)
			}
		case part.Volume != nil && hasVolume(w.volumes, part.Volume.Name, part.Volume.NodeID):
			if read = append(read, *part.Volume); !dryRun {
				err = to.Stage(ctx, w.localName(*part.Volume), part.Volume.Labels, part)
			}
			if w.in.Discarded(*part.Volume) { // the next copy replaces what is staged
				continue
			}
		}
		if err != nil {
			return err
		}
	}
}

func hasVolume(volumes []archive.Volume, name, node string) bool {
	return slices.ContainsFunc(volumes, func(v archive.Volume) bool { return v.Name == name && v.NodeID == node })
}

// lacks reports whether the backup should have the data of a place, but does not.
func (w *fullBackup) lacks(name, node string) bool {
	return slices.ContainsFunc(slices.Concat(w.end.Missing, w.end.Unsaved), func(o archive.Omission) bool {
		return o.Volume == name && o.NodeID == node
	})
}

// RestoreAll restores the volumes of a full backup, and returns the plan for its cluster. The volumes are activated
// only when all of the backup is verified. A dry run reads it too, and writes nothing.
func (m *Machine) RestoreAll(ctx context.Context, req backup.RecoverRequest, from *Source, to Volumes) (*Plan, error) {
	from.full.trial = req.Trial
	// Reading may take hours, so whatever can be refused is refused before.
	copied, err := from.full.readState()
	if err != nil {
		return nil, Unchanged(err)
	}
	check := req
	check.DryRun = true
	plan, err := m.Plan(ctx, check, copied)
	if err != nil {
		return nil, Unchanged(err)
	}
	refusal := plan.Report.Refused
	if err := cmp.Or(from.chooseVolumes(ctx, to, m.StateDir), from.CheckImageSpace()); err != nil {
		refusal = err.Error()
	}
	if refusal != "" && !req.DryRun {
		return nil, apierror.Conflict(NotBegun+"%s", refusal)
	}
	if err := from.Unpack(ctx, to, req.DryRun); err != nil {
		return nil, apierror.BadRequest(NotBegun+"%v", err)
	}
	if plan, err = m.Plan(ctx, req, from); err != nil {
		return nil, Unchanged(err)
	}
	if plan.Report.Refused = refusal; req.DryRun {
		return plan, nil
	}
	for _, v := range from.full.volumes {
		if err := to.Activate(ctx, from.full.localName(v)); err != nil {
			return nil, fmt.Errorf("the recovery did not finish: cannot create volume %s: %w\n"+
				"Fix the cause, then run the command again; an unfinished recovery is safe to repeat", v.Name, err)
		}
	}
	return plan, nil
}
