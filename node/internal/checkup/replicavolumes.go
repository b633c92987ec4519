package checkup

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// These checks cover anonymous volumes and writable files. Nothing has failed yet, so their warnings have no subject,
// and send no alert.

// UnnamedVolumes has a warning for each path of a service whose data is lost with the replica.
func UnnamedVolumes(snap *cluster.Snapshot, unnamed []volumereport.Unnamed) (found []problems.Finding) {
	byName := map[string]problems.Finding{}
	for _, v := range unnamed {
		t := snap.Task(v.TaskID)
		if t == nil || t.JobIteration != nil {
			continue
		}
		s := snap.Service(t.ServiceID)
		if s == nil || !settings.StayWithVolumes.Bool(s.Spec.Labels) || replicadata.IsProtected(snap, t) {
			continue
		}
		hint := fmt.Sprintf("Save it with 'miniswarm service cp %s:%s DIR', mount a named volume for it, "+
			"and copy it back. If the data is disposable, mount a tmpfs there.", s.Spec.Name, v.Target)
		when := "is replaced"
		if replicadata.Kept(snap, s) {
			hint, when = "Upgrade miniswarm on its node, which then keeps the data as a volume.", "leaves its node"
		}
		byName[s.Spec.Name+" "+v.Target] = problems.Warn(volumesCheck, hint, "service %s has data at %s in an anonymous "+
			"volume or a writable file; it has no backup, and is lost when the replica %s", s.Spec.Name, v.Target, when)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		found = append(found, byName[name])
	}
	return found
}

// FailingOver asks for a decision about each single replica that would start without its data after a node failure.
func FailingOver(snap *cluster.Snapshot) (found []problems.Finding) {
	pin := pinOf(snap)
	for s := range snap.Services() {
		if !replicadata.IsSingle(s) || replicadata.Waits(snap, s) {
			continue
		}
		volumes := replicadata.Volumes(volumeplace.Next(snap, s, volumeplace.SingleSlot(snap, s)))
		if i := slices.IndexFunc(volumes, replicadata.Volume.HasData); i >= 0 && pin(s) == "" {
			hint := fmt.Sprintf(`To make it wait for its data, add %s: "true" to its deploy.labels. `+
				`If the data is only a cache, use "false".`, cluster.LabelStayWithVolumes)
			found = append(found, problems.Warn(volumesCheck, hint, "service %s starts without its data in %s if its "+
				"node fails, because it was first deployed before miniswarm 0.8", s.Spec.Name, volumes[i].Target))
		}
	}
	return found
}
