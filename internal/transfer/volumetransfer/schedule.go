package volumetransfer

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
)

// This file renews standby copies of volumes on their cron schedules. A renewal is a transfer that updates the copy on
// c.Node from the volume on c.From.

func parseSchedule(expression, zone string) (*jobschedule.Schedule, error) {
	return jobschedule.Parse(map[string]string{cluster.LabelSchedule: expression, cluster.LabelScheduleTimezone: zone})
}

// nextRenewal returns when a standby copy is to be renewed, zero for never.
func nextRenewal(c cluster.StandbyCopy) time.Time {
	schedule, _ := parseSchedule(c.Schedule, c.Timezone) // requests with invalid schedules are refused
	if schedule == nil {
		return time.Time{}
	}
	return schedule.Next(c.Tried)
}

// due reports whether a standby copy is to be renewed. However many times were missed, that is so once.
func due(c cluster.StandbyCopy, now time.Time) bool {
	at := nextRenewal(c)
	return !at.IsZero() && !now.Before(at) || c.Schedule != "" && wallclock.FutureDate(c.Tried, now)
}

// renewal returns the changes that begin the first renewal that is due, or record why it cannot begin.
func renewal(snap *cluster.Snapshot, now time.Time, ids cluster.IDs) []cluster.Change {
	for v := range snap.Volumes() {
		for _, c := range v.Copies {
			if v.Transfer != nil || !due(c, now) {
				continue
			}
			// The volumes of one service are copied in one pause, so that their copies fit together.
			var g group
			names, _ := tied(usersOn(snap, c.From), v.Name)
			for _, name := range names {
				if standby := standbyOn(snap.Volume(name), c.Node); standby != nil && standby.From == c.From {
					g.volumes = append(g.volumes, snap.Volume(name))
				}
			}
			if slices.ContainsFunc(g.volumes, func(v *cluster.Volume) bool { return v.Transfer != nil }) {
				continue
			}
			// While a node is away, the renewal stays due. It begins when the node is back.
			switch away := cmp.Or(absence(snap, c.From), absence(snap, c.Node)); away {
			case "":
				return renew(snap, g, c, ids.Next(), now)
			case c.Error:
			default:
				return g.change(func(v *cluster.Volume) { standbyOn(v, c.Node).Error = away })
			}
		}
	}
	return nil
}

func renew(snap *cluster.Snapshot, g group, c cluster.StandbyCopy, id string, now time.Time) []cluster.Change {
	why := ""
	for _, v := range g.volumes {
		if v.OutdatedOn(c.From) {
			why = "the data on " + snap.NodeName(c.From) + " is outdated"
		} else if snap.VolumeMissing(v.Name, c.From) {
			why = missingText(snap, v.Name, c.From)
		}
	}
	return g.change(func(v *cluster.Volume) {
		standby := standbyOn(v, c.Node)
		if standby.Tried = now; why != "" {
			standby.Error = why
			return
		}
		v.Transfer = &cluster.VolumeTransfer{
			ID: id, Kind: cluster.TransferCopy, Step: cluster.StepCopy, From: c.From, To: c.Node, Size: standby.Size, Began: now,
		}
	})
}
