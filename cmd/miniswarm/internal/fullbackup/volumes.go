package fullbackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/base/bytesize"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// This file saves the volumes of a full backup. A group has the volumes that must be from the same point in time. A
// batch is the part of a group that can be exported together, with one export for each node (export.go). A volume that
// is not saved is either LeftOut, which is intended, or Missing, which makes the backup incomplete.

// inspect queries the nodes, and returns the volumes that can be read, ordered by batch. batches has the number of
// volumes in each batch.
func (r *run) inspect(ctx context.Context, plan contents.Plan) (volumes []archive.Volume, batches []int, err error) {
	for _, group := range plan.Groups {
		var found []archive.Volume
		hasWriters := false
		nodes := map[string]volumecopy.Info{} // the sum of each node's volumes
		for _, v := range group {
			if plan.Removed[v.NodeID] {
				r.result.Missing = append(r.result.Missing, contents.Omit(v, "its node was removed; import the volume "+
					"from a backup, start its service without it by 'miniswarm service update --force', or exclude it"))
				continue
			}
			info, err := r.inspectVolume(ctx, v)
			// An older node does not say whether a volume that it cannot read is elsewhere.
			unclear := info.Unsupported != "" && !info.ExportsTogether
			switch {
			case apierror.NoSuchRoute.Caused(err):
				return nil, nil, err
			case err != nil:
				r.result.Missing = append(r.result.Missing, contents.Omit(v, reason(err)))
			case plan.Devices[v.Name] && (!info.Exists || info.Elsewhere || unclear): // the plan names it already
			case !info.Exists:
				r.result.Missing = append(r.result.Missing, contents.Deleted(v))
			case info.Elsewhere:
				r.result.LeftOut = append(r.result.LeftOut, contents.Omit(v,
					"it uses a host directory, NFS or another driver"))
			case unclear:
				r.result.Missing = append(r.result.Missing, contents.Omit(v, info.Unsupported+"; upgrade miniswarm on "+
					v.Node+", so that backups can leave out what is not on its disk"))
			case info.Unsupported != "":
				r.result.Missing = append(r.result.Missing, contents.Omit(v, info.Unsupported))
			default:
				v.Labels, v.Size = info.Labels, info.Bytes
				found = append(found, v)
				hasWriters = hasWriters || slices.ContainsFunc(info.Users, func(u volumecopy.User) bool { return u.Writes })
				info.Bytes += nodes[v.NodeID].Bytes
				info.Users = append(info.Users, nodes[v.NodeID].Users...)
				nodes[v.NodeID] = info
			}
		}
		parts, why := split(found, nodes)
		for _, part := range parts {
			for i := range part {
				part[i].Batch = len(batches) + 1
			}
			volumes, batches = append(volumes, part...), append(batches, len(part))
		}
		if len(parts) > 1 && hasWriters {
			r.result.Inconsistent = append(r.result.Inconsistent, archive.Omission{
				What: "volumes " + strings.Join(locations(found), ", "), Why: "saved at different times, because " + why,
			})
		}
	}
	return volumes, batches, ctx.Err()
}

// split divides a group into the parts that its nodes can export together. The volumes of a node follow each other. If
// there are several parts, why has the cause and the remedy.
func split(group []archive.Volume, nodes map[string]volumecopy.Info) (parts [][]archive.Volume, why string) {
	for _, onNode := range byNode(group) {
		name, node := onNode[0].Node, nodes[onNode[0].NodeID]
		switch {
		case !node.Synchronizes:
			why = name + " or the leader runs an older miniswarm; upgrade it"
		case node.PausesForTransfer():
			why = name + " has no space for a copy; free some space there"
		}
		if node.ExportsTogether {
			parts = append(parts, onNode)
		} else {
			parts = slices.AppendSeq(parts, slices.Chunk(onNode, 1))
		}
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
	volumes, saved, paused := e.volumes, e.saved, e.result.Paused
	for _, v := range volumes[:saved] {
		if !e.result.Taken.IsZero() {
			r.result.VolumeTimes[v.Dir] = e.result.Taken
		}
		text := fmt.Sprintf("Read volume %s on %s (%s)", v.Name, v.Node, bytesize.Text(v.Size))
		if paused > 0 {
			text += fmt.Sprintf(", with a pause of %s", paused.Round(time.Millisecond))
		}
		fmt.Fprintln(r.Stderr, screen.Plain(text)+".")
	}
	r.result.Volumes = append(r.result.Volumes, volumes[:saved]...)
	var lost []archive.Omission
	for _, v := range volumes[saved:] {
		lost = append(lost, contents.Omit(v, ""))
	}
	return r.recordMissing(ctx, e.err, lost...)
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
