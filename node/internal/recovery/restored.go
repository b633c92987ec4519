package recovery

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file builds the report of 'recover --all', which restores a full backup onto one new node: which volumes were
// restored, and why some services cannot start. before is the backup's state, and after the recovered one. If several
// nodes had a volume of the same name, only one is restored; the others are the report's Namesakes.

// reportFile has the report of 'recover --all', for a user who repeats the command because its response was lost.
const reportFile = "recovered.json"

// describe says what 'recover --all' makes of the backup's state. networks is [Machine.Networks].
func (w *fullBackup) describe(
	before, after *cluster.Snapshot, self string, networks map[string]string,
) *backup.Restored {
	r := &backup.Restored{}
	for n := range before.Nodes() {
		r.Forgotten = append(r.Forgotten, n.Name())
	}
	for _, v := range w.index.Volumes {
		named := backup.RestoredVolume{Name: v.Name, Node: v.Node, Size: v.Size, Path: v.Path}
		if hasVolume(w.volumes, v.Name, v.NodeID) {
			named.Name = w.localName(v)
			r.Volumes = append(r.Volumes, named)
		} else if !w.lacks(v.Name, v.NodeID) {
			r.Namesakes = append(r.Namesakes, named)
		}
	}
	for _, o := range w.end.Missing {
		r.Missing = append(r.Missing, o.String())
	}
	unsaved := w.end.Unsaved
	if !w.index.ListsUnsaved() {
		unsaved = contents.Of(before, contents.Facts{}).Missing
	}
	for _, o := range unsaved {
		r.Unsaved = append(r.Unsaved, o.What) // its advice was for the next backup
	}
	for _, o := range w.end.Inconsistent {
		r.Inconsistent = append(r.Inconsistent, o.String())
	}
	for _, o := range slices.Concat(w.index.LeftOut, w.end.LeftOut) {
		r.LeftOut = append(r.LeftOut, o.String())
	}
	ix := volumeplace.IndexOf(after)
	for s := range after.Services() {
		whys := append(awaitedData(before, after, ix, s, self, r), namedAfterNodes(before, s, after.Node(self))...)
		unfit := obstacles(after, s, after.Node(self), len(whys) > 0)
		for _, why := range slices.Concat(whys, unfit, missingBridges(after, s, self, networks)) {
			r.Waiting = append(r.Waiting, s.Spec.Name+": "+why)
		}
		for _, d := range domain.Claimed(&s.Spec) {
			r.Domains = append(r.Domains, d.Name)
		}
	}
	for _, list := range []*[]string{&r.Forgotten, &r.Waiting, &r.Domains} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return r
}

// awaitedData returns a message for each missing volume that a replica of the service waits for.
func awaitedData(
	before, after *cluster.Snapshot, ix *volumeplace.Index, s *cluster.Service, self string, r *backup.Restored,
) (whys []string) {
	var skipped []string
	for t := range after.TasksOfService(s.ID) {
		if !isReplica(after, t) || t.NodeID != "" {
			continue
		}
		d := ix.Decide(after, s, t)
		if d.Wait == "" || d.Node == self { // with an unmet constraint, only lost data is news
			continue
		}
		places := placesOf(after, t)
		if d.Cause != cluster.CauseVolumeLost || before.Node(d.Node) == nil || len(places) == 0 {
			whys = append(whys, d.Wait)
			continue
		}
		others := len(skipped)
		for _, p := range places {
			old := before.NodeName(p.Node)
			text := fmt.Sprintf("a replica waits for its volume %s from %s", p.Volume, old)
			same := func(v backup.RestoredVolume) bool { return v.Name == p.Volume && v.Node == old }
			if slices.ContainsFunc(r.Namesakes, same) {
				skipped = append(skipped, text+"; the steps below bring it back")
			} else if dir := volumeplace.DirectoryOf(s, p.Volume); dir != "" && p.Node != self {
				whys = append(whys, fmt.Sprintf("%s, which is the directory %s and is not in the backup; restore it "+
					"on this node, and before others join, run %s", text, dir, volumeplace.GiveUpCommand(after, p)))
			} else if p.Node != self && slices.Contains(volumeplace.Pins(after, s, t), p.Volume) {
				whys = append(whys, fmt.Sprintf("%s, which this backup lacks; take it from another with %s",
					text, volumeplace.FromBackup(p.Volume)))
			}
		}
		for _, p := range places {
			if p.Node == self && len(skipped) > others {
				whys = append(whys, fmt.Sprintf("a replica needs its volume %[1]s beside those that you import; "+
					"after the steps, run 'miniswarm volume move %[1]s NODE'", p.Volume))
			}
		}
	}
	return append(whys, skipped...)
}

// namedAfterNodes returns a sentence for each volume that the service would not ask for on the new node.
func namedAfterNodes(before *cluster.Snapshot, s *cluster.Service, self *cluster.Node) (whys []string) {
	for t := range before.TasksOfService(s.ID) {
		for _, name := range volumeplace.Names(t, before.Node(t.NodeID)) {
			if t.Wanted() && !slices.Contains(volumeplace.Names(t, self), name) {
				whys = append(whys, fmt.Sprintf("its volume %s is named after its old node, so the service does "+
					"not find it here; copy the data into the volume that is named after the new node", name))
			}
		}
	}
	return whys
}

// obstacles returns why the only node does not suit the service.
func obstacles(snap *cluster.Snapshot, s *cluster.Service, n *cluster.Node, lacksData bool) (whys []string) {
	p := s.Spec.TaskTemplate.Placement
	if p == nil {
		return nil
	}
	for _, text := range p.Constraints {
		if c, _ := scheduler.ParseConstraints([]string{text}); len(c) == 0 || c[0].Matches(n) {
			continue
		}
		hint := fmt.Sprintf("make this node meet it, or run 'miniswarm service update --constraint-rm %q %s'", text,
			s.Spec.Name)
		why := "no node meets its constraint " + text
		if task := &s.Spec.TaskTemplate; nodenetwork.IsPin(task, text) {
			why = fmt.Sprintf("it needs the %s of its old node", nodenetwork.Of(task))
			hint = "create that on the node that is to run it, and deploy the stack again"
		}
		if lacksData {
			hint = "import its data before you change that, or it starts without"
		}
		whys = append(whys, why+"; "+hint)
	}
	if unfit := scheduler.UnfitPlatforms(snap, *p); len(unfit) > 0 {
		whys = append(whys, "its image is not built for "+strings.Join(unfit, ", "))
	}
	return whys
}

// saveReport writes the report before the recovery is committed. The report is valid only if state.json has the same
// epoch, the number that identifies a recovery.
func saveReport(stateDir string, r *backup.Report) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return statedir.WriteFile(filepath.Join(stateDir, reportFile), text)
}

// EarlierReport returns the report of the 'recover --all' that has made this machine's cluster from the same backup,
// nil if there was none.
func EarlierReport(stateDir string, from *backup.Manifest, trial bool) *backup.Report {
	var r backup.Report
	text, _ := os.ReadFile(filepath.Join(stateDir, reportFile)) // without a report, the command refuses a member
	state, _ := statedir.Load(stateDir)
	if state == nil || json.Unmarshal(text, &r) != nil || r.All == nil || r.Backup == nil || r.Epoch != state.Epoch ||
		r.Trial != trial || r.Backup.ClusterID != from.ClusterID || !r.Backup.Taken.Equal(from.Taken) {
		return nil
	}
	r.All.Repeated = true
	return &r
}
