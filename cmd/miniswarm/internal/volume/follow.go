package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/streams"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file waits for the transfers of "volume move" and "volume copy", which the leader runs, and prints their
// progress and results. A transfer moves a volume, makes a standby copy on another node, or fails over to such a copy
// (a restore). A plan is the leader's description of one transfer.

const (
	transferPoll = 200 * time.Millisecond
	// managerTimeout is how long the command retries without a response, as during an election or a daemon restart.
	managerTimeout = time.Minute
)

// followPlans shows the progress of transfers, and reports their ends. If the caller drains a node, it is no error
// that a move has lost its target to another drain, and several moves are reported briefly.
func followPlans(ctx context.Context, dc CLI, plans []api.TransferPlan, quiet, drains bool) error {
	var errs []error
	var slowest api.CarriedReplica
	var moved []string // not yet reported; they share at most ten lines
	brief := drains && len(plans) > 1
	for i, plan := range plans {
		if plan.ID == "" {
			continue
		}
		name := cmp.Or(humanize.FirstFew(plan.Replicas, 1), volumesText(plan.Volumes))
		line := progressLine{out: dc.Terminal(), name: name, brief: brief}
		began, announced := time.Now(), make(map[bool]bool) // by Ended: first the data is awaited, then the replicas
		t, err := awaitTransfer(ctx, dc, plan.ID, func(t api.Transfer) {
			plans[i].Done = t.Ended // then it cannot be canceled
			if !quiet && !announced[t.Ended] && time.Since(began) >= converge.LongWait {
				began, announced[t.Ended] = time.Now(), true
				line.clear()
				announceLongWait(dc.Out(), name, t)
			}
			if !quiet {
				line.show(t)
			}
		})
		line.clear()
		for _, r := range t.Replicas {
			if r.Away > slowest.Away {
				slowest = r
			}
		}
		isRoutine := t.Kind == cluster.TransferMove && reportEnd(io.Discard, t, plan.Done) == nil
		switch {
		case err != nil && brief:
			fmt.Fprintln(dc.Err(), "Stopped waiting. Each unfinished move continues; 'miniswarm volume ls' lists them.\n"+
				"Repeat the command to follow them, or cancel one with:\n    miniswarm volume move VOLUME --cancel")
			return errors.Join(append(errs, err)...)
		case err != nil:
			fmt.Fprint(dc.Err(), stoppedWaitingText(plans[i:]))
			return errors.Join(append(errs, err)...)
		case t.ToDrained && drains:
			fmt.Fprintf(dc.Out(), "The move of %s needs another target: %s.\n", name, t.Error)
		case !brief || !isRoutine:
			errs = append(errs, reportEnd(dc.Out(), t, plan.Done))
		default:
			moved = append(moved, name+" to "+t.To)
		}
		if completesTenth := 10*(i+1)/len(plans) > 10*i/len(plans); completesTenth && len(moved) > 0 {
			fmt.Fprintf(dc.Out(), "Moved %s (%d of %d).\n", strings.Join(moved, ", "), i+1, len(plans))
			moved = nil
		}
	}
	if brief && slowest.Away > 0 {
		fmt.Fprintf(dc.Out(), "Longest downtime: %s, for %s.\n", secondsText(slowest.Away), slowest.Name)
	}
	return errors.Join(errs...)
}

// announceLongWait says what a transfer waits for.
func announceLongWait(out io.Writer, name string, t api.Transfer) {
	what := name + ": " + stepText(t)
	for _, r := range t.Replicas {
		if !r.Running {
			what += "; " + r.Name + ": " + r.Problem
		}
	}
	fmt.Fprintln(out, "Waiting:", screen.Plain(what))
}

// awaitTransfer returns the transfer when it has ended, and its replicas run or are stuck.
func awaitTransfer(ctx context.Context, dc CLI, id string, show func(api.Transfer)) (api.Transfer, error) {
	starting := func(r api.CarriedReplica) bool { return !r.Running && !r.Stuck }
	for lastResponse := time.Now(); ; {
		t, err := daemonclient.Read[api.Transfer](ctx, dc.Client(), api.InspectTransfer, nil, id)
		refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
		switch {
		case err == nil && t.Ended && !slices.ContainsFunc(t.Replicas, starting):
			return t, nil
		case err == nil:
			lastResponse = time.Now()
			show(t)
		case refused && refusal.Status == http.StatusNotFound, time.Since(lastResponse) > managerTimeout:
			return t, err
		}
		if !retry.Sleep(ctx, transferPoll) {
			return t, context.Cause(ctx)
		}
	}
}

// reportEnd returns an error unless the data has arrived and the replicas run with it. earlier is set if another
// command has seen the end.
func reportEnd(out io.Writer, t api.Transfer, earlier bool) error {
	volumes := volumesText(t.Volumes)
	switch {
	case t.Error != "" && t.Kind == cluster.TransferCopy:
		return advice.Add(fmt.Errorf("%s was not copied to %s: %s", volumes, t.To, t.Error),
			"An earlier copy there is still intact; 'miniswarm volume ls' shows its age.")
	case t.Error != "":
		err := fmt.Errorf("the move of %s to %s failed: %s", volumes, t.To, t.Error)
		if t.Kind == cluster.TransferRestore {
			return advice.Add(err, "No data was discarded. Fix the cause, then repeat the command.")
		}
		return errors.Join(advice.Add(err, "The data stays on %s. Fix the cause, then repeat the command.", t.From),
			reportReplicas(out, t, t.From))
	case t.Kind == cluster.TransferCopy:
		fmt.Fprintf(out, "%s has a standby copy of %s (%s).", t.To, volumes, humanize.Bytes(t.Size))
		if t.Paused > 0 {
			fmt.Fprintf(out, " Its containers were paused for %s.", t.Paused.Round(time.Millisecond))
		}
		fmt.Fprintln(out)
		return nil
	case earlier:
		return reportReplicas(io.Discard, t, t.To)
	}
	fmt.Fprintf(out, "The data of %s is now on %s.\n", volumes, t.To)
	err := reportReplicas(out, t, t.To)
	if !t.FromRemoved {
		lost := "that earlier state"
		if t.Kind == cluster.TransferRestore {
			lost = "it, with all writes that the copy lacks"
		}
		fmt.Fprintf(out, "What is left on %s is outdated, and no replica uses it. To delete %s, run:\n"+
			"    miniswarm volume rm --outdated %s --node %[1]s\n", t.From, lost, strings.Join(t.Volumes, " "))
	}
	return err
}

func reportReplicas(out io.Writer, t api.Transfer, node string) error {
	var errs []error
	for _, r := range t.Replicas {
		switch service := r.Name[:max(0, strings.LastIndex(r.Name, "."))]; {
		case !r.Running:
			errs = append(errs, advice.Add(fmt.Errorf("%s does not run on %s: %s", r.Name, node, r.Problem),
				"'miniswarm service ps %s' shows its tasks.", service))
		case t.Kind == cluster.TransferRestore: // the replica may have been down long before
			fmt.Fprintf(out, "%s runs on %s.\n", r.Name, node)
		default:
			fmt.Fprintf(out, "%s runs on %s; downtime was %s.\n", r.Name, node, secondsText(r.Away))
		}
	}
	return errors.Join(errs...)
}

// stoppedWaitingText says what becomes of transfers for which the command no longer waits.
func stoppedWaitingText(plans []api.TransferPlan) string {
	var b strings.Builder
	for _, p := range plans {
		if !p.Done {
			fmt.Fprintf(&b, "Stopped waiting. The %[1]s of %[2]s to %[3]s continues. Repeat the command to follow "+
				"it, or cancel it with:\n"+
				"    miniswarm volume %[1]s %[4]s --cancel\n",
				verb(p.Kind), volumesText(p.Volumes), p.To, p.Volumes[0])
		}
	}
	return b.String()
}

// progressLine shows a transfer: in place on a terminal, and otherwise with a line for each step.
type progressLine struct {
	out        *streams.Out
	name, last string
	brief      bool // only a step that waits for something gets a line
}

func (l *progressLine) show(t api.Transfer) {
	text := l.name + ": " + stepText(t)
	if l.out.IsTerminal() {
		_, width := l.out.GetTtySize()
		fmt.Fprint(l.out, "\r\x1b[2K"+screen.Cut(text+barText(t), int(cmp.Or(width, 80))-1))
	} else if getsLine := !l.brief || t.Waiting != ""; getsLine && text != l.last {
		fmt.Fprintln(l.out, screen.Plain(text))
	}
	l.last = text
}

func (l *progressLine) clear() {
	if l.out.IsTerminal() && l.last != "" {
		fmt.Fprint(l.out, "\r\x1b[2K")
	}
}
