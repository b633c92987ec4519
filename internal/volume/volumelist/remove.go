package volumelist

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file has the rules of 'volume rm'. One name can have several entries (list.go): current data, standby copies,
// and outdated data that a move has left behind, each on some node. An entry's Doubt says why it may be out of date,
// such as a node that is down. A removal is refused if the data is in use, and needs --force if it may be the last copy
// or would make outdated data current again.

// RemoveRequest says what to remove of the things that have one name.
type RemoveRequest struct {
	// Nodes limits the request to these nodes, by name or id.
	Nodes []string `json:",omitempty"`
	// Outdated and Standby limit it to copies of these kinds.
	Outdated bool `json:",omitempty"`
	Standby  bool `json:"Spare,omitempty"`
	// Force accepts what [Choose] otherwise refuses with the advice to give --force.
	Force  bool `json:",omitempty"`
	DryRun bool `json:",omitempty"`
}

// RemoveResponse is the response to a [RemoveRequest]: what was removed, or would be.
type RemoveResponse struct {
	Removed []Entry
	// Notes tell what follows from the removal.
	Notes []string `json:",omitempty"`
	// Error is why the rest of the request failed, after something was removed.
	Error string `json:",omitempty"`
}

// ErrStopping is part of a refusal that ends when tasks have stopped.
var ErrStopping = errors.New("is still stopping")

// Unreachable reports whether the entry's data cannot be deleted. The cluster can only forget it.
func (e Entry) Unreachable() bool { return e.Doubt == NodeDown || e.Doubt == NodeRemoved }

// HostDirectory returns the directory that miniswarm created for the volume, or "". It needs [List.Complete].
func (e Entry) HostDirectory() string {
	if e.Labels[cluster.LabelCreateFolder] != "true" {
		return ""
	}
	return e.Options["device"]
}

// Choose returns the entries of the list that a request means. It refuses the whole request if one must stay. The list
// has the entries of one name.
func Choose(snap *cluster.Snapshot, l *List, name string, req RemoveRequest) (a RemoveResponse, err error) {
	if len(l.Volumes) == 0 {
		return a, apierror.NotFound.Mark(apierror.New(http.StatusNotFound,
			"volume %s not found; 'miniswarm volume ls' shows the volumes of all nodes", name))
	}
	if err := checkNoTransfer(snap, name); err != nil {
		return a, err
	}
	if a.Removed, err = selectEntries(l, name, req); err != nil {
		return a, err
	}
	stays := slices.DeleteFunc(slices.Clone(l.Volumes), func(e Entry) bool {
		return slices.ContainsFunc(a.Removed, func(r Entry) bool { return r.NodeID == e.NodeID && r.State == e.State })
	})
	for _, e := range a.Removed {
		if err := checkUnused(snap, e, stays); err != nil {
			return a, err
		}
		if !req.Force {
			if err := checkWithoutForce(e, stays); err != nil {
				return a, err
			}
		}
		a.Notes = append(a.Notes, consequences(e, stays)...)
		for _, node := range awayWithOldData(snap, e, stays) {
			text := fmt.Sprintf("%s is down and may have an outdated copy, which counts as current if it returns", node)
			if !req.Force {
				return a, refuse("without %s, the cluster forgets the move; %s; start that node and remove its copy "+
					"first, or add --force", e, text)
			}
			a.Notes = append(a.Notes, "Node "+text+".")
		}
	}
	return a, nil
}

func refuse(format string, args ...any) error {
	return apierror.New(http.StatusConflict, format, args...)
}

func checkNoTransfer(snap *cluster.Snapshot, name string) error {
	if v := snap.Volume(name); v != nil && v.Transfer != nil {
		return refuse(
			"a %s of volume %s to %s is in progress; wait until it has finished ('miniswarm volume ls' shows it)",
			cmp.Or(v.Transfer.Kind, cluster.TransferMove), name, snap.NodeName(v.Transfer.To))
	}
	return nil
}

// selectEntries returns the entries that a request names. It never guesses.
func selectEntries(l *List, name string, req RemoveRequest) (chosen []Entry, err error) {
	byKind := req.Outdated || req.Standby
	nodes := req.Nodes
	if len(nodes) == 0 {
		nodes = []string{""}
	}
	for _, node := range nodes {
		found := slices.DeleteFunc(slices.Clone(l.Volumes), func(e Entry) bool {
			return node != "" && !e.IsOn(node) ||
				byKind && !(req.Outdated && e.State == Outdated || req.Standby && e.State == Standby)
		})
		switch {
		case len(found) == 0:
			return nil, apierror.NotFound.Mark(apierror.New(http.StatusNotFound,
				"volume %s has nothing that matches these options; it has:%s", name, choices(l)))
		case len(found) > 1 && !byKind:
			return nil, refuse("volume %s is in several places; specify which one to remove:%s", name, choices(l))
		}
		for _, e := range found {
			if !slices.ContainsFunc(chosen, func(c Entry) bool { return c.NodeID == e.NodeID && c.State == e.State }) {
				chosen = append(chosen, e)
			}
		}
	}
	return chosen, nil
}

// IsOn reports whether ref names the entry's node: by its host name in any case, or by its id.
func (e Entry) IsOn(ref string) bool {
	const shortID = 8 // a shorter beginning of an id could be a misspelled host name
	return strings.EqualFold(e.Node, ref) || e.NodeID == ref || len(ref) >= shortID && strings.HasPrefix(e.NodeID, ref)
}

// choices returns a line for each entry, with the options that name it.
func choices(l *List) (text string) {
	const most = 20
	for _, e := range l.Volumes[:min(len(l.Volumes), most)] {
		options := "--node " + e.Node
		if slices.ContainsFunc(l.Volumes, func(o Entry) bool { return o.NodeID != e.NodeID && o.IsOn(e.Node) }) {
			options = "--node " + e.NodeID
		}
		if e.State != Current {
			options += " --" + string(e.State)
		}
		text += fmt.Sprintf("\n  %-26s  %s, %s", options, e.SizeText(), e.Status(l.Time))
		if users := e.Users(); len(users) > 0 {
			text += ", used by " + strings.Join(users, ", ")
		}
	}
	if len(l.Volumes) > most {
		text += "\n  and more, see 'miniswarm volume ls'"
	}
	return text
}

// isCurrentAndReachable reports whether an entry is current data that can be reached.
func isCurrentAndReachable(e Entry) bool {
	return e.State == Current && (e.Doubt == "" || e.Doubt == NodeTooOld)
}

func isReplicaVolume(e Entry) bool {
	_, ok := replicadata.Parse(e.Name)
	return ok && e.State == Current
}

// checkUnused refuses an entry that is in use, or whose node cannot say so. A service that does not run can do without
// the entry if another node has the name, as after an import.
func checkUnused(snap *cluster.Snapshot, e Entry, stays []Entry) error {
	switch {
	case e.Unreachable():
		return nil
	case e.Gone && e.Doubt == Missing && len(e.Containers) == 0: // its services wait for it
	case isReplicaVolume(e) && len(e.Containers) == 0 && e.Doubt == "": // its service may start afresh, unless it runs
	case len(e.Services) > 0 && (e.Doubt != "" || !slices.ContainsFunc(stays, isCurrentAndReachable)):
		return refuse("%s is used by service %s; remove that service or its mount first", e, e.Services[0].Name)
	case len(e.Containers) > 0:
		return refuse("%s is used by container %s, which belongs to no service; run 'docker rm %[2]s' on %s first",
			e, e.Containers[0], e.Node)
	case e.Doubt == NodeTooOld:
		return refuse("node %s runs an older miniswarm, which cannot remove volumes; run 'docker volume rm %s' there",
			e.Node, e.Name)
	case e.Doubt == NoResponse:
		return apierror.New(http.StatusServiceUnavailable,
			"node %s or its Docker Engine is not responding; try again, and if this repeats, run 'miniswarm doctor'",
			e.Node)
	case e.State == Standby:
		return nil
	}
	for t := range snap.TasksOfNode(e.NodeID) {
		if !t.Live() || !slices.Contains(mountedBy(snap, t), e.Name) {
			continue
		}
		if t.OneOff != nil && t.Wanted() {
			return refuse("%s is used by a one-off task; wait for it to finish, or run 'miniswarm task stop %s'",
				e, t.ID)
		}
		replica := t.ServiceAnnotations.Name + "." + t.SlotName()
		if t.Wanted() && snap.Service(t.ServiceID) != nil && e.State == Current {
			return refuse("%s is used by replica %s; stop or remove its service, or wait until its update has finished",
				e, replica)
		}
		return fmt.Errorf("%s is used by replica %s, which %w; try again when it has stopped", e, replica, ErrStopping)
	}
	return nil
}

// checkWithoutForce refuses a removal that does something else than the user may think.
func checkWithoutForce(e Entry, stays []Entry) error {
	lost := slices.IndexFunc(stays, func(o Entry) bool { return o.State == Current && !isCurrentAndReachable(o) })
	away := func(o Entry) bool { return o.State == Current && o.Unreachable() }
	switch old := leftBehind(e, stays); {
	case len(e.Services) > 0 && (e.Unreachable() || e.Gone):
		return refuse("service %s waits for %s; to continue with a copy of it, run 'miniswarm volume move --from-copy %s "+
			"NODE'; to give up the data, add --force", e.Services[0].Name, e, e.Name)
	case e.Doubt == NodeDown:
		return refuse("node %s is down, so %s cannot be deleted; start the node, "+
			"or add --force to make the cluster forget it, which leaves the data on that disk", e.Node, e)
	case e.Doubt == NodeRemoved:
		return refuse("node %s was removed from the cluster, so %s cannot be deleted; "+
			"add --force to make the cluster forget it, which leaves the data on that disk", e.Node, e)
	case len(e.Services) > 0 && isReplicaVolume(e):
		return refuse("%s has the data of service %s, which does not run now; add --force to delete that data",
			e, e.Services[0].Name)
	case len(e.Services) > 0:
		return refuse("%s is used by service %s, which does not run there now; add --force to delete that data, "+
			"so that only the volume of that name on %s is left", e, e.Services[0].Name,
			stays[slices.IndexFunc(stays, isCurrentAndReachable)].Node)
	case len(old) > 0:
		return refuse("without %s, %s would count as current again; remove that first with --outdated, "+
			"or add --force to continue with the old data", e, old[0])
	case isCurrentAndReachable(e) && slices.ContainsFunc(stays, away) &&
		!slices.ContainsFunc(stays, isCurrentAndReachable):
		return refuse("%s may be all that is left, because the other volume of that name is on %s; "+
			"add --force to remove it anyway", e, stays[slices.IndexFunc(stays, away)].NodeText())
	case e.State != Current && lost >= 0 && !slices.ContainsFunc(stays, isCurrentAndReachable):
		return refuse("%s may be all that is left, because the current data is on %s; add --force to remove it anyway",
			e, stays[lost].NodeText())
	}
	return nil
}

// superseded reports whether e is out of reach, and other current data stays. Its outdated copies then stay outdated.
func superseded(e Entry, stays []Entry) bool {
	return e.Unreachable() && slices.ContainsFunc(stays, func(o Entry) bool {
		return o.State == Current && o.Doubt != NodeRemoved
	})
}

// leftBehind returns the outdated copies that count as current without e.
func leftBehind(e Entry, stays []Entry) []Entry {
	if superseded(e, stays) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(stays), func(o Entry) bool {
		return e.State != Current || o.State != Outdated || o.MovedTo != e.Node
	})
}

// awayWithOldData returns the nodes that are down and have outdated copies of e which the cluster was told to forget.
// Only the record of the move, which ends with e, says that these are outdated.
func awayWithOldData(snap *cluster.Snapshot, e Entry, stays []Entry) (nodes []string) {
	v := snap.Volume(e.Name)
	if v == nil || e.State != Current || superseded(e, stays) {
		return nil
	}
	for _, o := range v.Outdated {
		listed := slices.ContainsFunc(stays, func(s Entry) bool { return s.NodeID == o.Node && s.State == Outdated })
		if n := snap.Node(o.Node); o.MovedTo == e.NodeID && !listed && n != nil && n.Status.State == swarm.NodeStateDown {
			nodes = append(nodes, snap.NodeName(o.Node))
		}
	}
	return nodes
}

func consequences(e Entry, stays []Entry) (notes []string) {
	switch {
	case e.Doubt == NodeDown && e.State == Standby:
		notes = append(notes, fmt.Sprintf("If %s returns, it deletes the copy.", e.Node))
	case e.Doubt == NodeDown:
		notes = append(notes, fmt.Sprintf("If %s returns, it reports the volume again.", e.Node))
	case e.Labels[hostdata.LabelRegistered] != "":
		notes = append(notes, fmt.Sprintf("%s stays on %s, because miniswarm did not create it.",
			e.Options["device"], e.Node))
	case e.HostDirectory() != "" && e.State == Outdated:
		notes = append(notes,
			fmt.Sprintf("That includes the directory %s on %s, with all its files.", e.HostDirectory(), e.Node))
	case e.HostDirectory() != "":
		notes = append(notes, fmt.Sprintf("The directory %s stays on %s, with all its files.", e.HostDirectory(), e.Node))
	}
	for _, s := range e.Services {
		notes = append(notes, fmt.Sprintf("Service %s starts without that data from then on.", s.Name))
	}
	for _, o := range leftBehind(e, stays) {
		notes = append(notes, fmt.Sprintf("The outdated copy on %s counts as current from then on.", o.Node))
	}
	for _, o := range stays {
		if e.State == Current && o.State == Standby && o.Copy.From == e.Node {
			notes = append(notes,
				fmt.Sprintf("The standby copy on %s stays, and is not renewed; --spare removes it.", o.Node))
		}
	}
	return notes
}

// Forget returns the changes that take an entry out of the cluster's state. Unless the entry is unreachable, its data
// must be deleted, and its node's report must show that: otherwise outdated data would count as current.
func Forget(snap *cluster.Snapshot, e Entry) (changes []cluster.Change, err error) {
	if err := checkNoTransfer(snap, e.Name); err != nil {
		return nil, err
	}
	if e.State == Current {
		changes = volumeplace.GiveUp(snap, volumeplace.Place{Volume: e.Name, Node: e.NodeID})
	}
	if n := snap.Node(e.NodeID); n != nil && e.State != Standby {
		if _, has := n.Volume(e.Name); has {
			next := *n
			next.Description = cluster.WithVolumes(n.Description,
				slices.DeleteFunc(n.Volumes(), func(v cluster.NodeVolume) bool { return v.Name == e.Name }))
			changes = append(changes, cluster.UpdateOf(&next))
		}
	}
	v := snap.Volume(e.Name)
	if v == nil {
		return changes, nil
	}
	next := without(snap, *v, e)
	others := slices.DeleteFunc(snap.VolumeNodes(e.Name), func(id string) bool { return id == e.NodeID })
	if len(next.Outdated)+len(next.Copies)+len(next.Leftovers)+len(others) == 0 {
		return append(changes, cluster.RemoveSeen(v)), nil
	}
	return append(changes, cluster.UpdateOf(&next)), nil
}

// without returns what is decided about a volume when an entry is gone.
func without(snap *cluster.Snapshot, v cluster.Volume, e Entry) cluster.Volume {
	v.Outdated, v.Copies = slices.Clone(v.Outdated), slices.Clone(v.Copies)
	switch {
	case e.State == Standby:
		v.Copies = slices.DeleteFunc(v.Copies, func(c cluster.StandbyCopy) bool { return c.Node == e.NodeID })
		if e.Doubt == NodeDown {
			v.Leftovers = append(slices.Clip(v.Leftovers), cluster.VolumeLeftover{Node: e.NodeID, Copy: true})
		}
	case e.State == Outdated && e.Labels[hostdata.LabelRegistered] != "": // the files stay, and must never be used
	case e.State == Outdated && !e.LeftBehind:
		// A node that is down may return with the old data. A replica that last ran there follows the mark.
		onNode := func(l cluster.VolumeLeftover) bool { return l.Node == e.NodeID }
		if e.Doubt != NodeDown && !slices.ContainsFunc(v.Leftovers, onNode) && !isRemembered(snap, e) {
			v.Outdated = slices.DeleteFunc(v.Outdated, func(o cluster.OutdatedVolume) bool {
				return o.Node == e.NodeID
			})
		}
	default: // the name is free again, unless the entry is superseded
		v.Reported = slices.DeleteFunc(slices.Clone(v.Reported), func(id string) bool { return id == e.NodeID })
		others := slices.DeleteFunc(snap.VolumeNodes(e.Name), func(id string) bool {
			return id == e.NodeID || snap.Node(id) == nil
		})
		for i, o := range v.Outdated {
			if o.MovedTo == e.NodeID && e.Unreachable() && len(others) > 0 && !volumeplace.Unrestored(o) {
				v.Outdated[i].MovedTo = others[0]
			}
		}
		v.Outdated = slices.DeleteFunc(v.Outdated, func(o cluster.OutdatedVolume) bool { return o.MovedTo == e.NodeID })
		for i, c := range v.Copies {
			if c.From == e.NodeID { // a new, empty volume of that name must not overwrite the copy
				v.Copies[i].Schedule, v.Copies[i].Timezone, v.Copies[i].Error = "", "", ""
			}
		}
	}
	return v
}

// isRemembered reports whether the next task of a slot would look for its data in the entry.
// Tasks that are only history do not count: the mark keeps all tasks with that name away from the node, and nothing
// shows it once the data is gone.
func isRemembered(snap *cluster.Snapshot, e Entry) bool {
	for t := range snap.Tasks() {
		if t.OneOff == nil && volumeplace.Home(t) == e.NodeID && slices.Contains(mountedBy(snap, t), e.Name) &&
			volumeplace.Record(slices.Collect(snap.TasksOfSlot(t.ServiceID, t.Slot))) == t {
			return true
		}
	}
	return false
}
