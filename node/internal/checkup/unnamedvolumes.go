package checkup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// AskForUnnamed returns a node's volumes without a name that hold data. A silent node has its own finding.
func AskForUnnamed(ctx context.Context, dial volumereport.Dial, nodeID string) []volumereport.Unnamed {
	ctx, cancel := context.WithTimeout(ctx, volumereport.AskLimit)
	defer cancel()
	if a, err := volumereport.Ask(ctx, dial, nodeID, volumereport.Question{Unnamed: true}); err == nil {
		return a.Unnamed
	}
	return nil
}

// UnnamedVolumes has a warning for each path of a service whose data ends with the replica. Nothing has failed yet, so
// the warnings have no subject, and send no alert.
func UnnamedVolumes(snap *cluster.Snapshot, unnamed []volumereport.Unnamed) (found []doctor.Finding) {
	byName := map[string]doctor.Finding{}
	for _, v := range unnamed {
		t := snap.Task(v.TaskID)
		if t == nil {
			continue
		}
		s := snap.Service(t.ServiceID)
		if s == nil || s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil ||
			!settings.StayWithVolumes.Bool(s.Spec.Labels) {
			continue
		}
		cure := fmt.Sprintf("Save it with 'miniswarm service cp %s:%s DIR', mount a named volume at that path, "+
			"and copy it back. If it may be lost, mount a tmpfs there.", s.Spec.Name, v.Target)
		byName[s.Spec.Name+" "+v.Target] = doctor.Bad(volumesCheck, cure, "service %s has data at %s in a volume "+
			"without a name; the data is lost when the replica is replaced", s.Spec.Name, v.Target)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		found = append(found, byName[name])
	}
	return found
}
