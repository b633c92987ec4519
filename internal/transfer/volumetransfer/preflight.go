package volumetransfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file has the checks that all requests for a volume transfer (a move, standby copy or failover) share, so that
// one that is bound to fail is rejected before any replica stops. An accepted transfer is stored in Raft, and the
// leader's [Coordinator] runs it. A user is a replica or job with data in a volume (users.go).

// preflight checks one request against one snapshot, and collects the changes and the response.
type preflight struct {
	snap  *cluster.Snapshot
	now   time.Time
	ids   cluster.IDs
	dry   bool
	brief bool // routine notes about single volumes are left out
	// draining has the nodes that are being drained, although they may still be active.
	draining []string
	// inspect asks a node about a volume, once in a request.
	inspect func(node, volume string) (volumecopy.Info, error)

	response api.TransferPlans
	changed  []*cluster.Volume
	// planned has the transfers that the request begins, each with its users.
	planned []plannedTransfer
}

type plannedTransfer struct {
	to    string
	infos map[string]volumecopy.Info
	users []user
}

// preflights returns a function that makes the preflights of one request. They share the nodes' responses.
func (c *Coordinator) preflights(ctx context.Context, dry bool) func(*cluster.Snapshot) *preflight {
	type place struct{ node, volume string }
	type reply struct {
		info volumecopy.Info
		err  error
	}
	replies := map[place]reply{}
	return func(snap *cluster.Snapshot) *preflight {
		inspect := func(node, volume string) (volumecopy.Info, error) {
			r, asked := replies[place{node, volume}]
			if !asked {
				if r.info, r.err = c.inspect(ctx, snap, node, volume); r.err != nil {
					name := snap.NodeName(node)
					why := strings.ReplaceAll(r.err.Error(), "node "+node, "node "+name)
					if volumecopy.CodeOf(r.err) == "" {
						why += "; try again when 'miniswarm node ls' shows it as Ready"
					}
					r.err = apierror.Unavailable("cannot measure volume %s on %s: %s", volume, name, why)
				}
				replies[place{node, volume}] = r
			}
			return r.info, r.err
		}
		if c.cfg.Measured != nil {
			snap = c.cfg.Measured(snap)
		}
		return &preflight{
			snap: snap, now: c.cfg.Now(), ids: c.cfg.IDs, dry: dry, inspect: inspect, draining: c.draining(snap),
		}
	}
}

// request plans, and commits the result unless it is a dry run.
func (c *Coordinator) request(ctx context.Context, dry bool, plan func(*preflight) error) (api.TransferPlans, error) {
	var p *preflight
	newPreflight := c.preflights(ctx, dry)
	build := func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		p = newPreflight(snap)
		if err := plan(p); err != nil || len(p.changed) == 0 {
			return &cluster.Txn{}, err
		}
		return p.txn(), nil
	}
	// Measuring may take long, so the changes are planned once more, on the newest state.
	snap, err := c.cfg.Store.Read(ctx)
	if err == nil {
		_, err = build(snap)
	}
	if err == nil && !dry {
		_, err = c.cfg.Store.Update(ctx, build)
		c.wake.Send()
	}
	if err != nil {
		return api.TransferPlans{}, err
	}
	return p.response, nil
}

func (p *preflight) txn() *cluster.Txn {
	txn := &cluster.Txn{Time: p.now, Guards: []cluster.Guard{
		{Kind: cluster.KindVolume, Index: p.snap.Modified(cluster.KindVolume)},
	}}
	for _, v := range p.changed {
		if p.snap.Volume(v.Name) == nil {
			txn.Changes = append(txn.Changes, cluster.CreateOf(v))
		} else {
			txn.Changes = append(txn.Changes, cluster.UpdateOf(v))
		}
	}
	return txn
}

// edit returns the volume as the request will store it.
func (p *preflight) edit(name string) *cluster.Volume {
	for _, v := range p.changed {
		if v.Name == name {
			return v
		}
	}
	v := editable(cmp.Or(p.snap.Volume(name), &cluster.Volume{Name: name}))
	p.changed = append(p.changed, v)
	return v
}

func (p *preflight) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(p.response.Notes, note) {
		p.response.Notes = append(p.response.Notes, note)
	}
}

func (p *preflight) name(node string) string { return p.snap.NodeName(node) }

func (p *preflight) names(nodes []string) string {
	var names []string
	for _, id := range nodes {
		names = append(names, p.name(id))
	}
	slices.SortFunc(names, scheduler.CompareNames)
	return strings.Join(names, ", ")
}

func (p *preflight) findNode(ref string) (string, error) {
	n, err := objects.FindLiveNode(p.snap, strings.TrimSpace(ref))
	if err != nil {
		return "", err
	}
	return n.ID, nil
}

// source returns the node with the current data. ref is the user's choice, which may be empty.
func (p *preflight) source(volume, ref string) (string, error) {
	if ref != "" {
		// A dead node can be meant too: a move may recover from a copy of its data.
		from, err := objects.Find[*cluster.Node](p.snap, cluster.KindNode, strings.TrimSpace(ref))
		if err != nil {
			return "", err
		}
		if v := p.snap.Volume(volume); v.OutdatedOn(from.ID) {
			err = apierror.Conflict("volume %s on %s is outdated: its data has moved to %s",
				volume, p.name(from.ID), p.name(v.Follow(from.ID)))
		}
		return from.ID, err
	}
	nodes := p.snap.VolumeNodes(volume)
	// Stored by 0.7: data that a failover has left behind under the name of the current volume.
	isLeftBehind := func(node string) bool { return replicadata.IsLeftBehind(p.snap, volume, node) }
	if current := slices.DeleteFunc(slices.Clone(nodes), isLeftBehind); len(current) > 0 {
		nodes = current
	}
	switch len(nodes) {
	case 0:
	case 1:
		return nodes[0], nil
	default:
		return "", apierror.Conflict("several nodes have a volume %s (%s); choose the source with --from NODE",
			volume, p.names(nodes))
	}
	for n := range p.snap.Nodes() { // a node may not have reported the volume yet
		if len(usersOf(p.snap, n.ID, []string{volume})) > 0 {
			return n.ID, nil
		}
	}
	return "", apierror.NotFound.Mark(apierror.New(http.StatusNotFound,
		"volume %s not found; %s", volume, cmp.Or(p.copyAdvice(volume), "'miniswarm volume ls' lists the volumes")))
}

// copyAdvice names the way to recover from a standby copy, "" if there is none.
func (p *preflight) copyAdvice(volume string) string {
	if v := p.snap.Volume(volume); v != nil {
		for _, c := range v.Copies {
			if !c.Taken.IsZero() && p.snap.Node(c.Node) != nil {
				return fmt.Sprintf("to recover from its standby copy, run 'miniswarm volume move %s %s --from-copy'",
					volume, p.name(c.Node))
			}
		}
	}
	return ""
}

// reachable refuses a node that cannot be asked about volumes.
func (p *preflight) reachable(node string) error {
	if why := absence(p.snap, node); why != "" {
		return apierror.Conflict("%s; bring the node back, or choose another one", why)
	}
	if n := p.snap.Node(node); n.TooOld() || !n.ReportsVolumes() {
		return apierror.Conflict("miniswarm on %s is too old to transfer volumes; upgrade it first", p.name(node))
	}
	return nil
}

// reachableSource is like reachable, but its error suggests how to recover from a standby copy or a backup.
func (p *preflight) reachableSource(volume, node string) error {
	why := absence(p.snap, node)
	if why == "" {
		return p.reachable(node)
	}
	if advice := p.copyAdvice(volume); advice != "" {
		return apierror.Conflict("cannot read volume %s: %s; wait for the node, or %s", volume, why, advice)
	}
	return apierror.Conflict("cannot read volume %s: %s, and there is no standby copy; bring the node back, "+
		"or recover from a backup with %s", volume, why, volumeplace.FromBackup(volume))
}

// usable refuses a node that takes no tasks.
func (p *preflight) usable(node string) error {
	if err := p.reachable(node); err != nil {
		return err
	}
	if a := p.snap.Node(node).Spec.Availability; a != "" && a != swarm.NodeAvailabilityActive {
		return apierror.Conflict("%[1]s has the availability %[2]s; choose another node, or run "+
			"'miniswarm node update --availability active %[1]s'", p.name(node), a)
	}
	return nil
}

// joinUnderway responds with the volume's transfer if that is what the request asks for.
func (p *preflight) joinUnderway(v *cluster.Volume, kind cluster.TransferKind, to string) bool {
	if v == nil || v.Transfer == nil || v.Transfer.Kind != kind || v.Transfer.To != to {
		return false
	}
	g := groupOf(p.snap, v)
	plan := api.TransferPlan{
		ID: g.ID, Kind: kind, Volumes: g.names(), From: p.name(g.From), To: p.name(to), Underway: true,
		Replicas: activeNames(usersOf(p.snap, g.From, g.names())),
	}
	for _, v := range g.volumes {
		plan.Bytes += v.Transfer.Size
	}
	p.response.Plans = append(p.response.Plans, plan)
	return true
}

// checkNoOtherTransfer refuses volumes that are in another transfer. A move takes the place of a copy that is being
// made.
func (p *preflight) checkNoOtherTransfer(volumes []string, kind cluster.TransferKind) error {
	for _, name := range volumes {
		v := p.snap.Volume(name)
		switch {
		case v == nil || v.Transfer == nil:
		case v.Transfer.Kind == cluster.TransferCopy && kind != cluster.TransferCopy:
			for _, v := range groupOf(p.snap, v).volumes {
				if v := p.edit(v.Name); v.Transfer != nil && v.Transfer.Kind == cluster.TransferCopy {
					abandonVolume(v, "a move replaced it", p.now)
				}
			}
		default:
			verb := "move"
			if v.Transfer.Kind == cluster.TransferCopy {
				verb = "copy"
			}
			return apierror.Conflict("a %[1]s of volume %[2]s to %[3]s is in progress; wait for it, "+
				"or run 'miniswarm volume %[1]s %[2]s --cancel'", verb, name, p.name(v.Transfer.To))
		}
	}
	return nil
}

// volumeSet has volumes that must be transferred together, because the same replicas use them. See [tied].
type volumeSet struct {
	from    string
	volumes []string
	users   []user
	infos   map[string]volumecopy.Info // by volume, on the source
}

// measure returns a volume with all that the users tie to it, if its source can be reached.
func (p *preflight) measure(volume, from string, all []user) (c volumeSet, err error) {
	if err := p.reachableSource(volume, from); err != nil {
		return c, err
	}
	names, users := tied(all, volume)
	c = volumeSet{from: from, users: users, infos: map[string]volumecopy.Info{}}
	for _, name := range names {
		info, err := p.inspect(from, name)
		switch {
		case err != nil:
			return c, err
		case info.Exists:
			c.volumes, c.infos[name] = append(c.volumes, name), info
		case p.snap.VolumeMissing(name, from):
			return c, apierror.Conflict("%s", missingText(p.snap, name, from))
		case name == volume:
			return c, apierror.NotFound.Mark(apierror.New(http.StatusNotFound,
				"%s has no volume %s; 'miniswarm volume ls' shows which nodes have it", p.name(from), name))
		}
	}
	return c, nil
}

// checkSpace refuses a target that cannot take the files. It returns the free space there.
func (p *preflight) checkSpace(c volumeSet, to string, kind cluster.TransferKind) (free int64, err error) {
	needed, left := map[uint64]int64{}, map[uint64]int64{} // by file system
	for _, name := range c.volumes {
		there, err := p.inspect(to, name)
		if err != nil {
			return 0, err
		}
		if err := volumecopy.Compatible(c.infos[name], there); err != nil {
			return 0, apierror.Conflict("cannot transfer %s to %s: %v", p.dataText(name), p.name(to), err)
		}
		size := c.infos[name].Bytes
		if kind == cluster.TransferCopy && there.Copy != nil {
			size = max(0, size-there.Copy.Bytes)
		}
		disk := there.Directory.FileSystem
		needed[disk], left[disk] = needed[disk]+size, there.Free-p.plannedBytes(to, disk)
	}
	for _, disk := range slices.Sorted(maps.Keys(needed)) {
		if needed[disk] > left[disk] {
			return 0, apierror.Conflict("%s has too little space for %s: %s needed, %s free; free some space there, "+
				"or choose another node", p.name(to), p.dataText(c.volumes...),
				humanize.Bytes(needed[disk]), humanize.Bytes(max(0, left[disk])))
		}
		free = max(free, left[disk]) // not the sum: a host path may be on the disk of the volumes
	}
	return free, nil
}

// plannedBytes returns the space that the request's transfers need on one file system of a node.
func (p *preflight) plannedBytes(node string, fileSystem uint64) (bytes int64) {
	for _, t := range p.planned {
		if t.to != node {
			continue
		}
		for name, info := range t.infos {
			if there, _ := p.inspect(node, name); there.Directory.FileSystem == fileSystem { // it has responded before
				bytes += info.Bytes
			}
		}
	}
	return bytes
}

// begin adds a transfer of the set of volumes to the changes and the response.
func (p *preflight) begin(c volumeSet, kind cluster.TransferKind, to string, free int64) *api.TransferPlan {
	id := p.ids.Next()
	plan := api.TransferPlan{Kind: kind, Volumes: c.volumes, From: p.name(c.from), To: p.name(to), Free: free}
	if !p.dry {
		plan.ID = id
	}
	for _, name := range c.volumes {
		plan.Bytes += c.infos[name].Bytes
		p.edit(name).Transfer = &cluster.VolumeTransfer{
			ID: id, Kind: kind, Step: cluster.StepCopy, From: c.from, To: to, Size: c.infos[name].Bytes, Began: p.now,
		}
	}
	plan.Replicas = activeNames(c.users)
	i := slices.IndexFunc(c.users, func(u user) bool { return len(u.volumes) > 1 })
	if areTied := i >= 0 && len(c.volumes) > 1; areTied && p.dry {
		who := c.users[i].service.Spec.Name
		if len(c.users[i].ofGroup) > 0 {
			who = "the placement group of " + who
		}
		p.notef("The %s are transferred together, because %s uses several of them.", volumesText(c.volumes), who)
	}
	p.planned = append(p.planned, plannedTransfer{to, c.infos, c.users})
	p.response.Plans = append(p.response.Plans, plan)
	return &p.response.Plans[len(p.response.Plans)-1]
}

func volumesText(names []string) string {
	if len(names) == 1 {
		return "volume " + names[0]
	}
	return "volumes " + strings.Join(names, ", ")
}
