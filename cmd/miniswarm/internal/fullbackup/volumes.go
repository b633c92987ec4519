package fullbackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file saves the volumes of a full backup. A group has the volumes that must be from the same point in time. A
// batch is the part of a group that can be exported together, with one export for each node (export.go). A volume that
// is not saved is LeftOut if that is intended. Otherwise it is Missing, which fails the backup.

// inspect queries the nodes, and returns the volumes that can be read, ordered by batch. batches has the number of
// volumes in each batch.
func (r *run) inspect(ctx context.Context) (volumes []archive.Volume, batches []int, err error) {
	for _, group := range r.plan.Groups {
		found, infos, err := r.inspectGroup(ctx, group)
		if err != nil {
			return nil, nil, err
		}
		for _, part := range r.batchesOf(found, infos) {
			for i := range part {
				part[i].Batch = len(batches) + 1
			}
			volumes, batches = append(volumes, part...), append(batches, len(part))
		}
	}
	return volumes, batches, ctx.Err()
}

// volumeInfos has what the nodes say about volumes.
type volumeInfos map[volumeplace.Place]volumecopy.Info

// inspectGroup returns the volumes that can be read, and records why the others cannot.
func (r *run) inspectGroup(ctx context.Context, group []archive.Volume) ([]archive.Volume, volumeInfos, error) {
	var found []archive.Volume
	infos := volumeInfos{}
	for _, v := range group {
		if r.plan.Removed[v.NodeID] {
			r.omit(v, "its node was removed; import the volume from a backup, or give it up with 'miniswarm volume rm'")
			continue
		}
		info, err := r.inspectVolume(ctx, v)
		isLocal := info.Exists && !info.Elsewhere
		switch {
		case apierror.NoSuchRoute.Caused(err):
			return nil, nil, err
		case err != nil:
			r.omit(v, reason(err))
		case r.plan.Devices[v.Name] && !isLocal: // the plan names it already
		case !info.Exists:
			r.omit(v, contents.WhyGone(v))
		case info.Elsewhere && v.IsNamed() && !(info.OnDisk && r.plan.IsWritten(v)):
			r.result.LeftOut = append(r.result.LeftOut, contents.Omit(v,
				"it uses a host directory that no stack lists, NFS or another driver"))
		case info.Unsupported != "":
			r.omit(v, info.Unsupported)
		default:
			r.result.Missing = append(r.result.Missing, r.plan.Uncopied(v, info)...)
			v.Labels, v.Size = info.Labels, info.Bytes
			found, infos[contents.PlaceOf(v)] = append(found, v), info
		}
	}
	return found, infos, nil
}

// omit records a volume that should have been saved.
func (r *run) omit(v archive.Volume, why string) {
	r.result.Missing = append(r.result.Missing, r.plan.Lack(v, why))
}

// batchesOf divides a group into batches, and records if that separates what belongs together.
func (r *run) batchesOf(group []archive.Volume, infos volumeInfos) [][]archive.Volume {
	hasWriters := false
	nodes := map[string]volumecopy.Info{} // the sum of each node's volumes
	for _, v := range group {
		info := infos[contents.PlaceOf(v)]
		hasWriters = hasWriters || slices.ContainsFunc(info.Users, func(u volumecopy.User) bool { return u.Writes })
		info.Bytes += nodes[v.NodeID].Bytes
		info.Users = slices.Concat(info.Users, nodes[v.NodeID].Users)
		nodes[v.NodeID] = info
	}
	parts, why := split(group, nodes)
	if len(parts) > 1 && hasWriters {
		r.result.Inconsistent = append(r.result.Inconsistent, archive.Omission{
			What: "volumes " + strings.Join(locations(group), ", "),
			Why: "saved at different times, because " + why + ", or name those that need no backup in the label " +
				settings.BackupExclude.Label,
		})
	}
	return parts
}

// split divides a group into the parts that its nodes can export together. The volumes of a node follow each other. If
// there are several parts, why has the cause and the remedy.
func split(group []archive.Volume, nodes map[string]volumecopy.Info) (parts [][]archive.Volume, why string) {
	for _, onNode := range byNode(group) {
		if nodes[onNode[0].NodeID].PausesForTransfer() {
			why = onNode[0].Node + " has no space for a copy; free some space there"
		}
		parts = append(parts, onNode)
	}
	if why == "" && len(parts) > 1 {
		parts = [][]archive.Volume{slices.Concat(parts...)}
	}
	return parts, why
}

// byNode returns the volumes of each node, in the order in which the nodes first appear.
func byNode(volumes []archive.Volume) (nodes [][]archive.Volume) {
	for _, v := range volumes {
		i := slices.IndexFunc(nodes, func(onNode []archive.Volume) bool { return onNode[0].NodeID == v.NodeID })
		if i < 0 {
			nodes = append(nodes, []archive.Volume{v})
		} else {
			nodes[i] = append(nodes[i], v)
		}
	}
	return nodes
}

func (r *run) saveBatches(ctx context.Context, batches []int) error {
	volumes := r.out.Index().Volumes
	for _, size := range batches {
		if err := r.saveVolumes(ctx, volumes[:size]); err != nil {
			return err
		}
		volumes = volumes[size:]
	}
	if r.longestPause > 0 {
		fmt.Fprintf(r.Stderr, "Longest pause: %s, for %s.\n", r.longestPause.Round(time.Millisecond), r.pausedVolume)
	}
	return nil
}

// saveVolumes saves volumes as they were at one point in time. A retry therefore repeats all of them.
func (r *run) saveVolumes(ctx context.Context, volumes []archive.Volume) error {
	for attempt := 1; ; attempt++ {
		all := r.startExports(ctx, volumes)
		interrupted := r.readExports(ctx, all, attempt < maxAttempts)
		all.close()
		if interrupted == nil {
			return r.recordExports(ctx, all)
		}
		r.warn(fmt.Sprintf("Retrying %s after an interruption: %s", strings.Join(locations(volumes), ", "),
			reason(interrupted)))
		var err error
		if volumes, err = r.out.Discard(volumes); err != nil {
			return err
		}
	}
}

// readExports returns an error only if the batch should be retried. Other errors stay in their exports.
func (r *run) readExports(ctx context.Context, all exports, mayRetry bool) error {
	for _, e := range all { // before anything is written that a retry would discard
		if mayRetry && r.awaitRetry(ctx, e, all) {
			return e.err
		}
	}
	for _, e := range all {
		r.readExport(e)
		if mayRetry && r.awaitRetry(ctx, e, all) {
			return e.err
		}
		if r.out.Broken() {
			break
		}
	}
	return nil
}

func (r *run) recordExports(ctx context.Context, all exports) error {
	for _, e := range all {
		if err := r.recordExport(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) recordExport(ctx context.Context, e *export) error {
	volumes, saved := e.volumes, e.saved
	for _, v := range volumes[:saved] {
		if !e.result.Taken.IsZero() {
			r.result.VolumeTimes[v.Dir] = e.result.Taken
		}
	}
	r.result.Volumes = append(r.result.Volumes, volumes[:saved]...)
	if e.result.Paused > r.longestPause {
		r.longestPause, r.pausedVolume = e.result.Paused, screen.Plain(volumes[0].Title())
	}
	read, all := len(r.result.Volumes), len(r.out.Index().Volumes)
	if completesTenth := 10*read/all > 10*(read-saved)/all; completesTenth {
		fmt.Fprintf(r.Stderr, "Read %d of %s.\n", read, humanize.Count(all, "volume"))
	}
	if e.err == nil {
		return nil
	}
	if ctx.Err() == nil {
		r.warn("Cannot save " + humanize.FirstFew(locations(volumes[saved:]), 1) + ": " + reason(e.err))
	}
	var lost []archive.Omission
	for _, v := range volumes[saved:] {
		lost = append(lost, r.plan.Lack(v, reason(e.err)))
	}
	return r.recordMissing(ctx, lost...)
}

func locations(volumes []archive.Volume) (all []string) {
	for _, v := range volumes {
		all = append(all, v.Name+" on "+v.Node)
	}
	return all
}

func names(volumes []archive.Volume) (all []string) {
	for _, v := range volumes {
		all = append(all, v.Name)
	}
	return all
}

// reason returns the text of an error without the prefix that marks a daemon's response.
func reason(err error) string {
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok {
		return refusal.Message
	}
	return err.Error()
}
