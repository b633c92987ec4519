package backupcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// This file prints the report of "miniswarm recover", which makes this machine the cluster's only manager. In the
// report, All is set after a disaster recovery (--all), and its Namesakes are volumes that were skipped because another
// has the same name. Dropped has the old managers, and Awaited the workers that have yet to reconnect.

// printReport prints what was recovered, or would be, and the next steps.
func printReport(w io.Writer, r *backup.Report) {
	switch {
	case r.All != nil && r.All.Repeated:
		fmt.Fprint(w, "This machine has already restored this backup, so nothing was changed. This was the result:\n\n")
	case r.Refused != "":
		fmt.Fprintf(w, "This was a dry run. Without --dry-run, the recovery would be refused:\n%s.\n\n", r.Refused)
	case r.DryRun:
		fmt.Fprint(w, "This was a dry run; nothing was changed. To recover the cluster, omit --dry-run.\n\n")
	case r.Trial:
		fmt.Fprint(w, "The backup is restored as a trial. All nodes are drained, so no task and no job starts.\n\n")
	case r.All != nil && len(r.All.Missing)+len(r.All.Unsaved) > 0:
		fmt.Fprint(w, "The cluster is recovered, but without some of its data. This machine is its only node.\n\n")
	case r.All != nil && len(r.All.Namesakes) > 0:
		fmt.Fprint(w, "The cluster is recovered, but some volumes need additional nodes: follow the steps below.\n\n")
	case r.All != nil:
		fmt.Fprint(w, "The cluster is recovered with its data. This machine is its only node.\n\n")
	default:
		fmt.Fprint(w, "The cluster is recovered. This machine is its only manager.\n\n")
	}
	line := func(label, format string, args ...any) {
		fmt.Fprintf(w, "  %-9s %s\n", label, fmt.Sprintf(format, args...))
	}
	line("Cluster", "%s", r.ClusterID)
	line("Manager", "%s at %s", r.NodeID, r.Addr)
	if b := r.Backup; b != nil {
		line(
			"Source", "backup of %s (%s ago) from node %s", b.Taken.Local().Format(time.RFC3339), age(b.Taken),
			b.NodeID,
		)
	} else {
		line("Source", "disk of this manager, version %d of the cluster's data", r.Index)
	}
	// A backup does not record when objects were removed.
	line(
		"Data", "%s at %s (%s ago)",
		clikit.Choose(r.Backup != nil, "an object was last created or updated", "last changed"),
		r.LastChange.Local().Format(time.RFC3339), age(r.LastChange),
	)
	line("Kept", "%s, the CA, join tokens", countObjects(r.Objects))
	if r.Backup == nil && r.Index > r.Committed {
		line("", "also the last %s, whose confirmation by a majority is not on this disk (that is normal)",
			humanize.Count(int(r.Index-r.Committed), "change"))
		line("", "If a command failed when the majority was lost, check whether it took effect after all.")
	}
	line("Lost", "%s", cmp.Or(r.MayMiss, "nothing"))
	for i, d := range r.Dropped {
		label := ""
		if i == 0 {
			label = "Dropped"
		}
		line(label, "manager %s at %s", strings.TrimSpace(d.Hostname+" "+d.NodeID), d.Addr)
	}
	if r.All != nil {
		printRestored(r.All, line)
	}
	if len(r.Awaited) > 0 {
		line("Awaited", "%s", screen.Plain(strings.Join(r.Awaited, ", ")))
	}
	if len(r.ExternalCAs) > 0 {
		line("CA", "this manager's certificate %s signed by %s",
			clikit.Choose(r.DryRun, "would be", "is"), signerText(r))
	}
	for _, text := range r.Warnings {
		line("Warning", "%s", text)
	}
	if !r.DryRun {
		fmt.Fprint(w, "\nNext steps:\n")
		printSteps(w, recoverySteps(r))
	}
}

// recoverySteps returns what to do after a recovery.
func recoverySteps(r *backup.Report) []string {
	if r.Trial {
		return trialSteps(r.All)
	}
	var steps []string
	if r.NotSigned != "" {
		steps = append(steps, "Start the external CA again: until then no node can join or renew its certificate.\n"+
			"This manager's new certificate is valid and need not be replaced.\n"+
			"If the CA is lost, let the managers sign: miniswarm update --external-ca ''")
	}
	if len(r.Grants) > 0 {
		steps = append(steps, "Put back the lines in ~/.ssh/authorized_keys for these keys, unless this machine has them: "+
			screen.Plain(strings.Join(r.Grants, ", "))+"\n"+
			"The cluster keeps only their grants. With the FLAGS from 'miniswarm access ls', this prints a line again:\n"+
			"miniswarm access create NAME FLAGS --ssh-key FILE")
	}
	if r.All != nil {
		return append(steps, restoredSteps(r.All, r.Addr)...)
	}
	if !slices.Contains(r.Known, r.Addr) {
		steps = append(
			steps,
			"The other nodes do not know the address of this manager. On each of them, run:\nminiswarm rejoin "+r.Addr,
		)
	}
	if len(r.Awaited) > 0 {
		wait := fmt.Sprintf("Disconnected workers keep their tasks until they are back; "+
			"'miniswarm node ls' shows them.\n"+
			"For one that is lost, end the wait: miniswarm node update --availability drain NODE\n"+
			"The wait ends automatically once no node has come back for %d minutes.", r.AwaitedMinutes)
		if slices.Contains(r.Known, r.Addr) {
			wait += "\nOn any that does not reconnect, run: miniswarm rejoin " + r.Addr
		}
		steps = append(steps, wait)
	}
	if len(r.Dropped) > 0 {
		returning := "An old manager that returns becomes a worker, and deletes its copy of the cluster's data.\n" +
			"If it stays Down"
		if r.NewNode && !slices.Contains(r.Known, r.Addr) {
			returning = "An old manager can rejoin as a worker, which deletes its copy of the cluster's data.\n" +
				"When one is back"
		}
		steps = append(steps, returning+", run on that machine: miniswarm rejoin "+r.Addr,
			"Remove old managers that will not come back: miniswarm node rm --force NODE")
	}
	return append(steps, "Add managers, so that the cluster survives the loss of this one:\n"+
		"miniswarm node promote NODE, or 'miniswarm token manager' for new machines")
}

// printSteps prints numbered steps.
func printSteps(w io.Writer, steps []string) {
	for i, s := range steps {
		fmt.Fprintf(w, "  %d. %s\n", i+1, strings.ReplaceAll(s, "\n", "\n     "))
	}
}

// signerText returns who signs the certificate of this machine if the cluster has external CAs.
func signerText(r *backup.Report) string {
	external := "external CA " + strings.Join(r.ExternalCAs, ", ")
	switch {
	case r.NotSigned != "":
		return "the cluster's own CA key, because the external CA failed (see Next steps): " + r.NotSigned
	case !r.DryRun:
		return external
	case r.HasKey:
		return external + "; if that CA is down, this machine would sign with its copy of the cluster's CA key"
	}
	return external + ", which must answer: this machine does not have the cluster's own CA key"
}

func age(t time.Time) time.Duration { return max(time.Since(t), 0).Round(time.Second) }
