package problems

import (
	"fmt"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// MissingVolumes has a finding for each volume that has gone from its node after it was moved or copied.
func MissingVolumes(snap *cluster.Snapshot, l *volumelist.List) (found []Finding) {
	for _, e := range l.Volumes {
		if old, hint := volumeplace.UnrestoredOn(snap, volumeplace.Place{Volume: e.Name, Node: e.NodeID}); old != "" {
			found = append(found, Warn("volumes", "To bring it back, "+hint+".",
				"the recovery has not restored volume %s from %s", e.Name, old).About("unrestored/"+e.Name+"/"+e.NodeID))
		}
		if !e.Gone {
			continue
		}
		report := Warn
		hint := fmt.Sprintf("If it was deleted on purpose, run 'miniswarm volume rm --node %s %s'", e.Node, e.Name)
		if len(e.Services) > 0 {
			report = Fail
			hint = "To give up the data, run " +
				volumeplace.GiveUpCommand(snap, volumeplace.Place{Volume: e.Name, Node: e.NodeID})
		}
		if back := volumeplace.RecoveryHint(snap, volumeplace.Place{Volume: e.Name, Node: e.NodeID}); back != "" {
			hint = strings.ToUpper(back[:1]) + back[1:] + ". " + hint
		} else {
			hint = "To recover from a backup, run " + volumeplace.FromBackup(e.Name) + ". " + hint
		}
		found = append(found, report("volumes", hint+".", "volume %s is missing: node %s no longer has it",
			e.Name, e.Node).About("missing/"+e.Name+"/"+e.NodeID).At(e.NodeID))
	}
	return found
}

// StaleCopies has a finding for each standby copy whose last renewal has failed or is overdue.
func StaleCopies(l *volumelist.List) (found []Finding) {
	for _, e := range l.Volumes {
		c := e.Copy
		if c == nil || c.Error == "" && !c.Overdue {
			continue
		}
		has, why := "there is no complete copy yet", "is overdue"
		if !c.Taken.IsZero() {
			has = "its data is from " + volumelist.Ago(l.Time, c.Taken)
		}
		if c.Error != "" {
			why = "has failed (" + c.Error + ")"
		}
		found = append(found, Warn("volumes",
			fmt.Sprintf("Run 'miniswarm volume copy %[1]s %[2]s' to try now, "+
				"or 'miniswarm volume rm --spare --node %[2]s %[1]s' to remove the copy.", e.Name, e.Node),
			"the renewal of the standby copy of volume %s on %s %s; %s", e.Name, e.NodeText(), why, has,
		).About("copy/"+e.Name+"/"+e.NodeID).At(e.NodeID))
	}
	return found
}
