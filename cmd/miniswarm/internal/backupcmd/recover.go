package backupcmd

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
	"strings"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/fullbackup"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// RecoverCommand returns the command "miniswarm recover".
func RecoverCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "recover", Usage: "Restore a cluster that has lost its machines or managers",
		Category: cmdenv.GroupHealth,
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
			cmdenv.AddressFlags(),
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
				fmt.Fprintln(e.Stderr, "Interrupted. To finish the recovery, run the command again.")
			}
			return err
		},
	}
}

func runRecover(e *cmdenv.Env, c *cli.Context) error {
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
		return clikit.UsageError("miniswarm recover: --all needs a backup; add --from FILE")
	case req.ReplaceVolumes && !req.All:
		return clikit.UsageError("miniswarm recover: only --all restores volumes; add it, or omit --replace-volumes")
	}
	route := api.Recover
	if c.Bool("trial") {
		if !req.FromBackup {
			return clikit.UsageError("miniswarm recover: --trial needs a backup; add --from FILE")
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
		body = e.Stdin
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
		cl, _, err = cmdenv.ConnectOrStart(c.Context, e, c)
	} else {
		cl, err = cmdenv.NewClient(c)
	}
	if err != nil {
		return err
	}
	defer cl.Close()
	response, err := daemonclient.Open(c.Context, cl, route.Method(), route.Path(),
		http.Header{backup.RecoverHeader: {base64.URLEncoding.EncodeToString(header)}}, body)
	if err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	defer response.Close()
	var report backup.Report
	if err := json.NewDecoder(response).Decode(&report); err != nil {
		return fmt.Errorf("the result of the recovery did not arrive: %w; "+
			"check whether 'miniswarm info' shows this machine as the only manager; if not, try again", err)
	}
	if f := c.String("format"); f != "" {
		err := clikit.PrintFormatted(e.Stdout, f, report)
		if err != nil && !report.DryRun {
			printReport(e.Stderr, &report)
			return advice.Add(fmt.Errorf("the cluster is recovered (see above), but --format failed: %w", err),
				"Do not repeat the recovery.")
		}
		return cmp.Or(err, incomplete(report.All))
	}
	printReport(e.Stdout, &report)
	return incomplete(report.All)
}

// backupSecret returns the recovery key or passphrase from the key file, or asks for it on the terminal.
func backupSecret(e *cmdenv.Env, c *cli.Context) (backup.Secret, error) {
	if path := c.String(flagKeyFile); path != "" {
		return fullbackup.ReadKeyToOpen(path, e.Stderr)
	}
	in, ok := e.Stdin.(*os.File)
	if !ok || c.String("from") == "-" || !term.IsTerminal(int(in.Fd())) {
		return backup.Secret{}, clikit.UsageError(
			"miniswarm recover: cannot ask for the backup's recovery key or passphrase, because standard input " +
				"is not a terminal or holds the backup; put it in a file and add --key-file FILE",
		)
	}
	text, err := cmdenv.ReadPassword(c.Context, e, in, "Recovery key or passphrase of the backup: ")
	if err != nil {
		return backup.Secret{}, fmt.Errorf("cannot read the backup's recovery key or passphrase from the terminal: "+
			"%w; try again, or put it in a file and add --key-file FILE", err)
	}
	return backup.ParseSecret(text)
}
