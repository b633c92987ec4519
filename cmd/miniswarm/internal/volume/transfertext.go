package volume

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// This file formats the plans and the progress of volume transfers. A transfer moves a volume, makes a standby copy on
// another node, or fails over to such a copy (a restore). Data is copied in passes, and the replicas stop or pause only
// for the last one.

func printPlans(out io.Writer, response api.TransferPlans, dryRun bool) {
	for _, p := range response.Plans {
		fmt.Fprintln(out, planText(p, dryRun, time.Now()))
	}
	for _, note := range response.Notes {
		fmt.Fprintln(out, note)
	}
}

func planText(p api.TransferPlan, dryRun bool, now time.Time) string {
	volumes, replicas := volumesText(p.Volumes), strings.Join(p.Replicas, ", ")
	tense := func(real, dry string) string {
		if dryRun {
			return dry
		}
		return real
	}
	sizes := fmt.Sprintf("%s from %s to %s: %s, and %s are free there.",
		volumes, p.From, p.To, humanize.Bytes(p.Bytes), humanize.Bytes(p.Free))
	var text, then string
	switch {
	case p.Done:
		return fmt.Sprintf("The data of %s is already on %s.", volumes, p.To)
	case p.Underway:
		return fmt.Sprintf("The %s of %s from %s to %s is already in progress.", verb(p.Kind), volumes, p.From, p.To)
	case p.Kind == cluster.TransferRestore && p.Taken.IsZero():
		text = fmt.Sprintf("%s with the data that %s has in %s (%s).\nThe data on %s %s abandoned.",
			tense("Continuing", "Would continue"), p.To, volumes, humanize.Bytes(p.Bytes), p.From,
			tense("is", "would be"))
		then = "start on " + p.To
	case p.Kind == cluster.TransferRestore:
		text = fmt.Sprintf("%s from the copy of %s on %s (%s). It is from %s, %s ago.\n"+
			"What was written on %s since then %s abandoned.", tense("Continuing", "Would continue"), volumes, p.To,
			humanize.Bytes(p.Bytes), p.Taken.Local().Format("2006-01-02 15:04:05 MST"), ageText(now.Sub(p.Taken)), p.From,
			tense("is", "would be"))
		then = "start on " + p.To
	case p.Kind == cluster.TransferCopy:
		text, then = tense("Copying ", "Would copy ")+sizes, "be paused for the last pass"
	default:
		text, then = tense("Moving ", "Would move ")+sizes, "stop for the last pass, and start on "+p.To
	}
	if replicas != "" {
		text += fmt.Sprintf("\n%s %s %s.", replicas, tense("will", "would"), then)
	}
	return text
}

func stepText(t api.Transfer) string {
	switch {
	case t.Ended && t.Error != "":
		return "starting the replicas on " + t.From + " again"
	case t.Ended:
		return "starting the replicas on " + t.To
	case t.Waiting != "":
		return "waiting: " + t.Waiting
	case t.Step == cluster.StepCopy && t.Kind == cluster.TransferRestore:
		return "getting the images"
	case t.Step == cluster.StepCopy:
		return "copying"
	case t.Step == cluster.StepFinish:
		return "copying and verifying what has changed"
	case t.Step == cluster.StepActivate:
		return "switching to " + t.To
	}
	return "stopping the replicas"
}

// barText returns the progress of the running pass, "" if there is none.
func barText(t api.Transfer) string {
	const width = 20
	if t.Ended || t.Total <= 0 || t.Waiting != "" {
		return ""
	}
	done := int(min(max(t.Done, 0), t.Total) * width / t.Total)
	text := fmt.Sprintf(" [%-*s] %s/%s", width, strings.Repeat("=", done), humanize.Bytes(t.Done), humanize.Bytes(t.Total))
	if t.Pass > 1 {
		text += fmt.Sprintf(", pass %d", t.Pass)
	}
	return text
}

// verb returns the command that makes a transfer of the kind.
func verb(kind cluster.TransferKind) string {
	if kind == cluster.TransferCopy {
		return "copy"
	}
	return "move"
}

func volumesText(names []string) string {
	if len(names) == 1 {
		return "volume " + names[0]
	}
	return "volumes " + strings.Join(names, ", ")
}

func secondsText(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

func ageText(d time.Duration) string { return strings.ToLower(units.HumanDuration(max(0, d))) }
