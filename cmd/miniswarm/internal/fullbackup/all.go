// Package fullbackup makes and checks a full backup: a cluster's state, stored images and volumes. It works through the
// API of any manager, and holds only the state in memory.
package fullbackup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// Options say where a backup goes, and how it is made.
type Options struct {
	Secret backup.Secret
	// File is the destination, "-" for Stdout, unless Command is set. Force allows to replace it.
	File  string
	Force bool
	// Command is a line for sh, which reads the backup. It gets an incomplete one only with KeepIncomplete.
	Command        string
	KeepIncomplete bool
	// Plain encrypts only the state.
	Plain    bool
	MaxPause time.Duration
	// Excluded are the names of volumes to leave out.
	Excluded []string
	// Stdout and Stderr are not escaped. Stderr gets progress and warnings.
	Stdout, Stderr io.Writer
}

// run is one backup.
type run struct {
	Options
	cl     client.APIClient
	out    *archive.Writer
	plan   contents.Plan
	result Result
	// unreachable has the IDs of the nodes that are not waited for, and anyManager if that holds for the leader.
	unreachable  map[string]bool
	longestPause time.Duration
	pausedVolume string // which had longestPause
}

func newRun(cl client.APIClient, o Options) *run {
	return &run{Options: o, cl: cl, unreachable: map[string]bool{}, result: Result{VolumeTimes: map[string]time.Time{}}}
}

// All makes a full backup, and returns when its destination has stored it. The backup may be incomplete: see
// [Result.Err]. After an error there is no backup.
func All(ctx context.Context, cl client.APIClient, o Options) (Result, error) {
	dest, err := openDestination(ctx, o)
	if err != nil {
		return Result{}, err
	}
	defer dest.discard()
	r := newRun(cl, o)
	counted := &counter{w: dest}
	if err = r.write(ctx, counted); err == nil {
		if r.result.Where, err = dest.keep(r.result.Err() == nil); err != nil {
			err = errors.Join(r.result.Err(), err) // an earlier incomplete backup must not hide the cause
		}
	}
	if err != nil && ctx.Err() != nil {
		return Result{}, ctx.Err()
	} else if err != nil {
		return Result{}, advice.Add(err, "No backup was made.")
	}
	r.result.Bytes = counted.bytes
	return r.result, nil
}

func (r *run) write(ctx context.Context, dest io.Writer) error {
	var state bytes.Buffer
	if _, err := FetchState(ctx, r.cl, r.Secret, &state); err != nil {
		return err
	}
	manifest, salvaged, err := backup.Read(bytes.NewReader(state.Bytes()), r.Secret)
	if err != nil {
		return err
	}
	snap := salvaged.State.Snapshot()
	for n := range snap.Nodes() {
		r.unreachable[n.ID] = n.Status.State == swarm.NodeStateDown
	}
	facts, err := r.findFacts(ctx, snap)
	if err != nil {
		return err
	}
	plan := contents.Of(snap, facts, r.Excluded...)
	r.result.Manifest, r.result.Taken = manifest, manifest.Taken
	r.result.LeftOut, r.result.Missing, r.result.Excludes = plan.LeftOut, plan.Missing, plan.Excludes
	r.plan = plan
	volumes, batches, err := r.inspect(ctx)
	if err != nil {
		return err
	}
	for _, text := range r.plan.Warnings {
		r.warn(text)
	}
	if err := r.refuseIncomplete(); err != nil {
		return err
	}
	r.out, err = archive.NewWriter(dest, r.Secret.Text(), archive.Index{
		ClusterID: manifest.ClusterID, Taken: manifest.Taken, Blobs: plan.Blobs, Volumes: volumes, LeftOut: r.result.LeftOut,
	}, r.Plain)
	if err != nil {
		return err
	}
	if err := r.out.State(state.Bytes()); err != nil {
		return err
	}
	// Images come first, which leaves the garbage collection little time to remove one that the state names.
	for _, b := range plan.Blobs {
		if err := r.saveBlob(ctx, b); err != nil {
			lost := archive.Omission{What: "file " + b.Digest + " of an image", Why: reason(err)}
			if err := r.recordMissing(ctx, lost); err != nil {
				return err
			}
		}
	}
	if err := r.saveBatches(ctx, batches); err != nil {
		return err
	}
	return r.writeEnd()
}

func (r *run) writeEnd() error {
	return r.out.Close(archive.End{
		Missing: r.result.Missing, Inconsistent: r.result.Inconsistent, Taken: r.result.VolumeTimes,
	})
}

// recordMissing records the data that an error leaves out of the backup. It returns an error if the backup must be
// aborted.
func (r *run) recordMissing(ctx context.Context, lost ...archive.Omission) error {
	if err := cmp.Or(ctx.Err(), r.out.Err()); err != nil {
		return err
	}
	if r.out.Broken() {
		return fmt.Errorf("cannot save %s", screen.Plain(lost[0].String()))
	}
	r.result.Missing = append(r.result.Missing, lost...)
	return r.refuseIncomplete()
}

// refuseIncomplete refuses to pass an incomplete backup to the --to-command program. A tool such as restic would treat
// it as complete, and eventually expire the older backups that have the missing data.
func (r *run) refuseIncomplete() error {
	if r.Command == "" || r.KeepIncomplete || r.result.Err() == nil {
		return nil
	}
	return advice.Add(r.result.Err(),
		"To pass the rest to the program, add --keep-incomplete. It cannot tell such a backup from a complete one.")
}

func (r *run) warn(text string) { fmt.Fprintln(r.Stderr, "Warning:", screen.Plain(text)) }

type counter struct {
	w     io.Writer
	bytes int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.bytes += int64(n)
	return n, err
}
