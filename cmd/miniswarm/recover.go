package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/fullbackup"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/screen"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/base/plural"
	"github.com/miniswarm/miniswarm/manager/backup"
)

func recoverCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "Restore a cluster that has lost its machines or managers", Category: groupHealth,
		Description: `For disaster recovery after losing all machines, run it with --all on one empty
machine. It restores every service with its volumes, images, secrets and domains
from a backup made with 'miniswarm backup --all', and forgets the old nodes.
Nothing starts before the whole backup is verified, and an interrupted run can
be repeated.

Without --all, use it when half or more of the managers are permanently lost. If
their disks are intact, start those machines instead: then nothing is lost.

  1. On a surviving manager, run 'miniswarm recover --dry-run' to see what
     would be kept. If none is left, run it on the machine that will be the
     new manager, and add --from with a file from 'miniswarm backup'.
  2. Run it without --dry-run. This machine becomes the only manager.
  3. Follow the steps that the command prints.

Services, networks, secrets, configs, nodes, join tokens and certificates are
kept. Containers keep running, unless they are newer than the recovered data.

To test a backup alongside the live cluster, use --trial on a machine that is
not a node. Without --trial, the services would run a second time.`,
		UsageText: `miniswarm recover --all --from shop.backup --key-file backup.key
restic dump latest FILE | miniswarm recover --all --from - --key-file KEY
miniswarm recover --dry-run
miniswarm recover
miniswarm recover --from cluster.backup --key-file backup.key
miniswarm recover --trial --all --from shop.backup --key-file backup.key`,
		Flags: append(
			addressFlags(),
			&cli.BoolFlag{
				Name:  "all",
				Usage: "Disaster recovery: also restore the backup's volumes, and forget its nodes",
			},
			&cli.BoolFlag{Name: "dry-run", Usage: "Show what would be kept and lost without making changes"},
			&cli.BoolFlag{
				Name: "force", Aliases: []string{"f"},
				Usage: "Recover even if the cluster has a leader; this machine becomes the only manager",
			},
			&cli.StringFlag{Name: "format", Usage: `Format output using a Go template or "json"`},
			&cli.StringFlag{
				Name:  "from",
				Usage: "Restore this backup instead of the data on this manager's disk; - reads standard input",
			},
			&cli.StringFlag{
				Name:  flagKeyFile,
				Usage: "File with the recovery key or passphrase of the backup; prompts if omitted",
			},
			&cli.BoolFlag{
				Name:  "replace-volumes",
				Usage: "With --all, overwrite local volumes with those in the backup",
			},
			&cli.BoolFlag{
				Name:  "trial",
				Usage: "Restore the backup for inspection only, without starting tasks or jobs",
			},
		),
		Action: func(c *cli.Context) error {
			err := runRecover(e, c)
			if errors.Is(err, context.Canceled) && c.Bool("all") {
				fmt.Fprintln(e.stderr, "Interrupted. To finish the recovery, run the command again.")
			}
			return err
		},
	}
}

func runRecover(e *env, c *cli.Context) error {
	req := backup.RecoverRequest{
		FromBackup:    c.IsSet("from"),
		DryRun:        c.Bool("dry-run"),
		Force:         c.Bool("force"),
		ListenAddr:    c.String("listen-addr"),
		AdvertiseAddr: c.String("advertise-addr"),
		DataPathAddr:  c.String("data-path-addr"),
	}
	req.All, req.ReplaceVolumes = c.Bool("all"), c.Bool("replace-volumes")
	switch {
	case req.All && !req.FromBackup:
		return usageError("miniswarm recover: --all needs a backup; add --from FILE")
	case req.ReplaceVolumes && !req.All:
		return usageError("miniswarm recover: only --all restores volumes; add it, or omit --replace-volumes")
	}
	route := api.Recover
	if c.Bool("trial") {
		if !req.FromBackup {
			return usageError("miniswarm recover: --trial needs a backup; add --from FILE")
		}
		route = api.RecoverTrial
	}
	if file := c.String(flagKeyFile); file != "" && !req.FromBackup {
		text, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("cannot read the key file: %w", err)
		}
		req.UnlockKey = strings.TrimSpace(string(text))
	}
	var body io.Reader
	if req.FromBackup {
		body = e.stdin
		if name := c.String("from"); name != "-" { // open it before asking for the key
			f, err := os.Open(name)
			if err != nil {
				return fmt.Errorf("cannot open the backup: %w", err)
			}
			defer f.Close()
			if info, err := f.Stat(); err == nil && info.IsDir() {
				return fmt.Errorf("%s is a directory; give --from the file that 'miniswarm backup' wrote", name)
			}
			body = f
		}
		secret, err := backupSecret(e, c)
		if err != nil {
			return err
		}
		req.Secret = secret.Text()
	}
	header, err := json.Marshal(req)
	if err != nil {
		return err
	}
	var cl *client.Client
	if req.FromBackup {
		cl, _, err = connectOrStart(c.Context, e, c)
	} else {
		cl, err = newClient(c)
	}
	if err != nil {
		return err
	}
	defer cl.Close()
	answer, err := daemonclient.Open(c.Context, cl, route.Method(), route.Path(),
		http.Header{backup.RecoverHeader: {base64.URLEncoding.EncodeToString(header)}}, body)
	if err != nil {
		return withAdvice(err, c)
	}
	defer answer.Close()
	var report backup.Report
	if err := json.NewDecoder(answer).Decode(&report); err != nil {
		return fmt.Errorf("the result of the recovery did not arrive: %w; "+
			"check whether 'miniswarm info' shows this machine as the only manager; if not, try again", err)
	}
	if f := c.String("format"); f != "" {
		err := printFormatted(e.stdout, f, report)
		if err != nil && !report.DryRun {
			printReport(e.stderr, &report)
			return advice.Add(fmt.Errorf("the cluster is recovered (see above), but --format failed: %w", err),
				"Do not repeat the recovery.")
		}
		return cmp.Or(err, incomplete(report.All))
	}
	printReport(e.stdout, &report)
	return incomplete(report.All)
}

// backupSecret returns the recovery key or passphrase from the key file, or asks for it on the terminal.
func backupSecret(e *env, c *cli.Context) (backup.Secret, error) {
	if path := c.String(flagKeyFile); path != "" {
		return fullbackup.ReadKeyToOpen(path, e.stderr)
	}
	in, ok := e.stdin.(*os.File)
	if !ok || c.String("from") == "-" || !term.IsTerminal(int(in.Fd())) {
		return backup.Secret{}, usageError(
			"miniswarm recover: cannot ask for the backup's recovery key or passphrase, because standard input " +
				"is not a terminal or holds the backup; put it in a file and add --key-file FILE",
		)
	}
	text, err := readPassword(c.Context, e, in, "Recovery key or passphrase of the backup: ")
	if err != nil {
		return backup.Secret{}, fmt.Errorf("cannot read the backup's recovery key or passphrase from the terminal: "+
			"%w; try again, or put it in a file and add --key-file FILE", err)
	}
	return backup.ParseSecret(text)
}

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
	case r.All != nil && len(r.All.Missing) > 0:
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
		"Data", "%s at %s (%s ago)", choose(r.Backup != nil, "an object was last created or updated", "last changed"),
		r.LastChange.Local().Format(time.RFC3339), age(r.LastChange),
	)
	line("Kept", "%s, the CA, join tokens", countObjects(r.Objects))
	if r.Backup == nil && r.Index > r.Committed {
		line("", "also the last %s, whose confirmation by a majority is not on this disk (that is normal)",
			plural.Count(int(r.Index-r.Committed), "change"))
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
		line("CA", "this manager's certificate %s signed by %s", choose(r.DryRun, "would be", "is"), signerText(r))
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
