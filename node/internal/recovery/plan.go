// Package recovery implements recovery from a lost quorum, and disaster recovery from a backup. It turns the data of a
// cluster that has lost its managers into a cluster whose only manager is this machine.
//
// [Machine.Plan] reads the source and works out the new cluster in memory. [Machine.Write] puts it on disk. A crash
// at any moment leaves the former state or the recovered one: see [Finish]. Package node stops the running manager
// before and starts the new one afterwards.
//
// [OpenBackup] also reads full backups, which include images and volumes, and [Machine.RestoreAll] restores these
// volumes.
package recovery

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// Machine is the machine on which a cluster is recovered.
type Machine struct {
	StateDir    string
	Credentials *identity.Store
	Keys        *datakeys.Store
	IDs         cluster.IDs
	Now         func() time.Time
	Logger      *slog.Logger
	// NewState returns the state of a new membership. Addresses that are empty come from the daemon's flags.
	NewState func(listen, advertise, data string, find hostaddr.Finder) (*statedir.State, error)
	// ManagerRuns says that this machine's manager is running. It ends before anything is written.
	ManagerRuns bool
	Survivors   *Survivors
	// Description is that of the node which 'recover --all' makes of this machine.
	Description swarm.NodeDescription
	// Networks has the drivers of the engine's own networks by name, for 'recover --all'.
	Networks map[string]string
}

// Plan is a recovered cluster that is ready to be written.
type Plan struct {
	Report   backup.Report
	salvaged *raftstore.Salvaged
	state    *statedir.State
	// self is this machine as the only member of the new raft group.
	self protocol.Member
	// credentials are this machine's new credentials as a manager, nil if its present ones are good enough.
	credentials *identity.Credentials
	// newKeys says that this machine has no data keys that it can use.
	newKeys bool
	// survivors are the other managers that are alive, by node id.
	survivors map[string]bool
	// full is as in [Source]. all says that its volumes are restored, and its nodes forgotten.
	full *fullBackup
	all  bool
}

// Plan works out the recovered cluster from a backup, or from this machine's disk if from is nil. It writes nothing.
// A dry run asks no external CA for a certificate.
func (m *Machine) Plan(ctx context.Context, req backup.RecoverRequest, from *Source) (*Plan, error) {
	own, err := m.readLocalState(req, from != nil)
	if err != nil {
		return nil, err
	}
	if from == nil {
		if from, err = readDisk(m.StateDir, own.member, m.Keys, m.Logger); err != nil {
			return nil, err
		}
	}
	p := &Plan{
		Report: backup.Report{DryRun: req.DryRun, Trial: req.Trial}, salvaged: from.Salvaged, newKeys: !own.hasKeys,
		full: from.full, all: req.All,
	}
	p.describeSource(from)
	snap := p.salvaged.State.Snapshot()
	c := snap.Cluster()
	if c == nil {
		return nil, apierror.BadRequest("there is no cluster to recover: " +
			"this manager had not received the cluster's data when the other managers were lost. " +
			"Recover on another manager, or use a backup: miniswarm recover --from FILE")
	}
	if own.member && own.id.ClusterID != "" && own.id.ClusterID != c.ID {
		return nil, apierror.Unavailable("this machine is part of cluster %s, and the backup is of cluster %s: "+
			"recover on another machine, or first run 'miniswarm leave --force', "+
			"which deletes this node's tasks and cluster data", own.id.ClusterID, c.ID)
	}
	if !req.All {
		p.Report.NodeID = m.ownNodeID(own, from)
	}
	former := own.state
	if n := snap.Node(p.Report.NodeID); former == nil && n != nil {
		former = addressesOf(n)
	}
	if p.state, err = m.chooseAddresses(req, former); err != nil {
		return nil, err
	}
	p.describeDamage(own, m.StateDir)
	if !hostaddr.IsLocal(p.state.AdvertiseAddr) {
		p.Report.Warnings = append(p.Report.Warnings, fmt.Sprintf("no interface of this machine has the advertised "+
			"address %s: other nodes reach this manager only if a router forwards that address here",
			p.state.AdvertiseAddr))
	}
	if err := m.identify(ctx, p, own.credentials, c); err != nil {
		return nil, err
	}
	if !req.Trial {
		p.survivors = m.Survivors.find(ctx, snap, p.Report.NodeID)
	}
	if req.All && !req.Force {
		if err := p.refuseSurvivors(snap); err != nil {
			return nil, err
		}
	}
	if err := m.makeOnlyManager(p, former, snap); err != nil {
		return nil, err
	}
	if req.Trial {
		if err := m.checkTrial(p, own); err != nil {
			return nil, err
		}
	}
	return m.checkDiskSpace(p)
}

// describeDamage reports the files of this machine that the recovery does without.
func (p *Plan) describeDamage(own *localState, stateDir string) {
	r := &p.Report
	for _, name := range own.damaged {
		r.Warnings = append(r.Warnings, fmt.Sprintf("%s cannot be used, and goes to %s",
			name, filepath.Join(stateDir, AsideDir)))
	}
	if own.state == nil && r.NodeID != "" {
		r.Warnings = append(r.Warnings, fmt.Sprintf("this node's former --listen-addr is lost with %s; it listens on %s",
			statedir.StateFile, p.state.ListenAddr))
	}
}

// checkDiskSpace refuses a plan that does not fit on the disk. A dry run only reports it.
func (m *Machine) checkDiskSpace(p *Plan) (*Plan, error) {
	missing, err := m.spaceMissing(p)
	if missing != "" && !p.Report.DryRun {
		return nil, apierror.New(http.StatusInsufficientStorage, "nothing was changed: %s", missing)
	}
	p.Report.Refused = missing
	return p, err
}

// describeSource reports how far the data reach, and what may be missing.
func (p *Plan) describeSource(from *Source) {
	s, r := from.Salvaged, &p.Report
	if r.Backup = from.Backup; r.Backup != nil {
		r.MayMiss = "all changes since the backup was taken, at " + r.Backup.Taken.Local().Format(time.RFC3339)
	} else if Voters(s.Members) > 1 {
		r.MayMiss = "changes that had not reached this manager's disk, if there were any"
	}
	for _, m := range s.Members {
		r.Known = append(r.Known, m.Addr)
	}
	slices.Sort(r.Known)
	if w := from.full; w != nil && !p.all && len(w.index.Volumes) > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("the backup also has %s, which only --all restores; "+
			"'miniswarm volume import VOLUME NODE --from-backup FILE' takes one",
			humanize.Count(len(w.index.Volumes), "volume")))
	}
	r.Term, r.Index, r.Committed, r.LastChange = s.Term, s.Index, s.Committed, s.LastChange()
}

// Voters counts the members that vote.
func Voters(members []protocol.Member) (n int) {
	for _, m := range members {
		if !m.Learner {
			n++
		}
	}
	return n
}

// identify gives this machine a node id unless it has one, and a certificate as a manager unless its own is good
// enough.
func (m *Machine) identify(ctx context.Context, p *Plan, own *identity.Credentials, c *cluster.Cluster) (err error) {
	r := &p.Report
	r.ClusterID = c.ID
	if r.NodeID == "" {
		r.NodeID, r.NewNode = m.IDs.Next(), true
	}
	p.self = raftstore.NewMember(r.NodeID, p.state.AdvertiseAddr)
	id := identity.Identity{NodeID: r.NodeID, ClusterID: c.ID, Role: identity.Manager}
	if own != nil && own.Identity == id && own.CheckTime(m.Now()) == nil && !p.newKeys {
		return nil
	}
	if r.ExternalCAs = identity.SigningURLs(c); len(r.ExternalCAs) > 0 {
		r.HasKey = identity.HasKey(c)
		if r.DryRun {
			return nil
		}
	}
	var current identity.Period
	if own != nil && own.Identity == id {
		current = own.Period()
	}
	if p.credentials, err = m.certify(ctx, c, id, current, r); err != nil {
		return fmt.Errorf("make a certificate for this manager: %w", err)
	}
	return nil
}

// makeOnlyManager edits the objects: this machine is the only manager.
func (m *Machine) makeOnlyManager(p *Plan, former *statedir.State, snap *cluster.Snapshot) error {
	r, state := &p.Report, p.state
	c := *snap.Cluster()
	c.Epoch = m.nextEpoch(&c, former)
	txn := &cluster.Txn{Time: m.Now()}
	if p.all {
		txn.Changes = p.replaceNodes(snap, &c, txn.Time)
	} else {
		moves, warnings := volumetransfer.GiveUpMoves(snap, txn.Time)
		txn.Changes = append(p.otherNodes(snap, txn.Time), moves...)
		r.Warnings = append(r.Warnings, warnings...)
	}
	if r.Backup != nil {
		txn.Changes = append(txn.Changes, p.stopWaitingOneOffs(snap)...)
	}
	txn.Changes = append(txn.Changes, cluster.UpdateOf(&c), p.ownNode(snap.Node(r.NodeID), m.Description))
	r.Warnings = append(r.Warnings, imageWarnings(snap, m.StateDir, p.full)...)
	if _, err := p.salvaged.State.Apply(txn, p.salvaged.Index+1); err != nil {
		return fmt.Errorf("make this machine the only manager: %w", err)
	}
	if p.all {
		moved := movePins(p.salvaged.State.Snapshot(), p.full.bridgeNodes(snap), r.NodeID)
		pins := &cluster.Txn{Time: txn.Time, Changes: moved}
		if _, err := p.salvaged.State.Apply(pins, p.salvaged.Index+1); err != nil {
			return fmt.Errorf("move the services on bridge networks to this machine: %w", err)
		}
		r.All = p.full.describe(snap, p.salvaged.State.Snapshot(), r.NodeID, m.Networks)
	}
	r.Addr, r.Epoch, r.Objects = state.AdvertiseAddr, c.Epoch, backup.Count(p.salvaged.State.Snapshot())
	for _, g := range c.Grants {
		r.Grants = append(r.Grants, g.Name)
	}
	state.RaftID, state.Epoch = p.self.RaftID, c.Epoch
	state.Managers = []protocol.ManagerAddr{{NodeID: r.NodeID, Addr: state.AdvertiseAddr}}
	return nil
}

// stopWaitingOneOffs keeps the commands of "service run --detach" from running long after they were given, or twice.
func (p *Plan) stopWaitingOneOffs(snap *cluster.Snapshot) (changes []cluster.Change) {
	for t := range snap.OneOffs("") {
		if t.OneOff.Detached && t.Wanted() && cluster.Before(t.Status.State, swarm.TaskStateRunning) {
			changes = append(changes, cluster.PatchTask(t.ID, cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}))
			p.Report.Warnings = append(p.Report.Warnings, fmt.Sprintf("one-off task %s had not started when the backup "+
				"was taken, and is stopped; repeat its 'miniswarm service run' if it is still needed", t.FullName()))
		}
	}
	return changes
}

// nextEpoch returns an epoch that is greater than any that this machine has seen. Nodes follow the greatest one.
func (m *Machine) nextEpoch(c *cluster.Cluster, former *statedir.State) uint64 {
	var random [2]byte // two recoveries at the same moment get different epochs
	rand.Read(random[:])
	seen := c.Epoch
	if former != nil {
		seen = max(seen, former.Epoch)
	}
	return cluster.NextEpoch(seen, m.Now(), binary.BigEndian.Uint16(random[:]))
}

// ownNode creates this machine's node as a manager, or makes a manager of its existing one.
func (p *Plan) ownNode(existing *cluster.Node, description swarm.NodeDescription) cluster.Change {
	n := &cluster.Node{}
	if existing != nil {
		*n = *existing
	} else {
		n.ID, n.Description = p.self.NodeID, description
		n.Spec.Availability, n.Spec.Labels = swarm.NodeAvailabilityActive, map[string]string{}
		n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: p.state.DataAddr}
	}
	n.Role, n.Spec.Role = swarm.NodeRoleManager, swarm.NodeRoleManager
	n.RaftID, n.ManagerAddr, n.DataAddr = p.self.RaftID, p.state.AdvertiseAddr, p.state.DataAddr
	if p.Report.Trial {
		n.Spec.Availability = swarm.NodeAvailabilityDrain
	}
	if existing != nil {
		return cluster.UpdateOf(n)
	}
	return cluster.CreateOf(n)
}

// chooseAddresses returns the requested addresses, else the former ones that this machine still has, else those of a
// new cluster.
func (m *Machine) chooseAddresses(req backup.RecoverRequest, former *statedir.State) (*statedir.State, error) {
	listen, advertise, data := req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr
	if listen == statedir.DefaultListenAddr {
		listen = "" // Docker's client sends the default if the user gave no address
	}
	if former != nil {
		if listen == "" && hostaddr.IsLocal(former.ListenAddr) {
			listen = former.ListenAddr
		}
		// The advertised address may be a router's. It still holds if the machine has kept its other address.
		if advertise == "" && (hostaddr.IsLocal(former.AdvertiseAddr) || hostaddr.IsLocal(former.DataAddr)) {
			advertise = former.AdvertiseAddr
		}
		if data == "" && hostaddr.IsLocal(former.DataAddr) {
			data = former.DataAddr
		}
	}
	state, err := m.NewState(listen, advertise, data, hostaddr.Sole("recover"))
	if err == nil && !hostaddr.IsLocal(state.ListenAddr) {
		return nil, apierror.BadRequest("this machine does not have the address %s to listen on: "+
			"choose one that it has with --listen-addr", state.ListenAddr)
	}
	return state, err
}

// checkTrial makes testing a restore ('recover --trial') safe: it refuses a trial that the real cluster would notice. A
// trial has a greater epoch (recovery number) than the real cluster, so nodes that find it would switch to it.
func (m *Machine) checkTrial(p *Plan, own *localState) error {
	r := &p.Report
	switch {
	case r.Backup == nil:
		return apierror.BadRequest("a trial needs a backup: add --from FILE")
	case own.member || !r.NewNode || raftstore.Exists(filepath.Join(m.StateDir, statedir.RaftDir)):
		return apierror.Conflict("this machine is a node of a cluster, or has the data of one: " +
			"try the backup on another machine")
	case slices.Contains(r.Known, r.Addr):
		return apierror.Conflict("%s is the address of a manager in the backup, so the real nodes would find the trial "+
			"and stop their tasks: choose another address or port with --advertise-addr and --listen-addr", r.Addr)
	}
	return nil
}

// imageWarnings warns of stored images that this machine lacks, and of image files that the cluster has no record of.
func imageWarnings(snap *cluster.Snapshot, stateDir string, full *fullBackup) (warnings []string) {
	var arriving map[string]bool
	if full != nil {
		arriving = full.blobs
	}
	dir := filepath.Join(stateDir, statedir.ImagesDir)
	if n := imagestore.Lacking(dir, snap, arriving); n > 0 {
		warnings = append(warnings, fmt.Sprintf("this machine lacks %s that the cluster keeps: "+
			"push them or deploy their stacks again, or copy the files in %s from a former manager before it rejoins",
			humanize.Count(n, "image"), dir))
	}
	if n := imagestore.Unrecorded(dir, snap); n > 0 {
		warnings = append(warnings, fmt.Sprintf("%s has %s of images that the recovered cluster does not know, such "+
			"as those pushed after the backup; they are deleted an hour after the daemon starts: "+
			"push them or deploy their stacks again, or copy the directory first", dir, humanize.Count(n, "file")))
	}
	return warnings
}
