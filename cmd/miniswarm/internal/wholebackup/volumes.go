package wholebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/base/bytesize"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// inspect asks the nodes, and returns the volumes that can be read. batches has the numbers of those that follow each
// other and are exported together.
func (r *run) inspect(ctx context.Context, plan contents.Plan) (volumes []archive.Volume, batches []int, err error) {
	for _, group := range plan.Groups {
		var found []archive.Volume
		nodes := map[string]volumecopy.Info{} // the sum of each node's volumes
		for _, v := range group {
			if plan.Removed[v.NodeID] {
				r.result.Missing = append(r.result.Missing, contents.Omit(v, "its node was removed; import the volume "+
					"from a backup, start its service without it by 'miniswarm service update --force', or exclude it"))
				continue
			}
			info, err := daemonclient.Read[volumecopy.Info](ctx, r.cl, api.VolumeContents, nil, v.NodeID, v.Name)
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
				info.Bytes += nodes[v.NodeID].Bytes
				info.Users = append(info.Users, nodes[v.NodeID].Users...)
				nodes[v.NodeID] = info
			}
		}
		parts, why := split(found, nodes)
		for _, part := range parts {
			volumes, batches = append(volumes, part...), append(batches, len(part))
		}
		if len(parts) > 1 {
			r.warn(fmt.Sprintf("The volumes %s are not from the same point in time, because %s.",
				strings.Join(locations(found), ", "), why))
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

// saveVolumes saves volumes as they were at one point in time.
func (r *run) saveVolumes(ctx context.Context, volumes []archive.Volume) error {
	all := r.startExports(ctx, volumes)
	defer all.close()
	for _, e := range all {
		if err := r.saveExport(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) saveExport(ctx context.Context, e *export) error {
	volumes := e.volumes
	saved, paused, err := r.readExport(e)
	for _, v := range volumes[:saved] {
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
	return r.goOn(ctx, err, lost...)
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

// reason returns the text of an error without the words that introduce a daemon's answer.
func reason(err error) string {
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok {
		return refusal.Message
	}
	return err.Error()
}
