package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/fullbackup"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// This file has "miniswarm backup --all". A full backup contains the stored images and the volumes as well as the
// cluster's state. Package fullbackup collects the data; this file has the flags and the output.

const (
	flagToCommand = "to-command"
	howToMakeKey  = "To make a key, run '(set -C; umask 077; head -c 32 /dev/urandom | base64 > %s)'.\n" +
		"Keep a copy of it outside the cluster."
)

// fullBackupFlags returns --all, and the flags that need it.
func fullBackupFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "all", Usage: "Include stored images and files, and all volumes"},
		&cli.BoolFlag{
			Name:  "no-encrypt-data",
			Usage: "Leave images and volumes unencrypted, for backup tools that deduplicate and encrypt",
		},
		&cli.StringFlag{
			Name:  flagToCommand,
			Usage: "Pipe the backup to this shell command instead of FILE; the command is killed if the backup fails",
		},
		&cli.BoolFlag{Name: "keep-incomplete", Usage: "Let --to-command keep an incomplete backup"},
		&cli.StringSliceFlag{Name: "exclude-volume", Usage: "Exclude the volume with this name, on all nodes"},
		&cli.StringFlag{
			Name: flagIfOlderThan, Usage: "Skip the backup if the last recorded one is newer than this, such as 4h",
		},
		&cli.DurationFlag{
			Name: "max-pause", Value: volumecopy.DefaultMaxPause, Usage: "Maximum time to pause a volume's containers",
		},
	}
}

func checkBackupUsage(c *cli.Context) error {
	wrong := func(text string) error {
		return clikit.UsageError("miniswarm backup: %s\nSee 'miniswarm backup --help'.", text)
	}
	for _, f := range fullBackupFlags()[1:] {
		if name := f.Names()[0]; c.IsSet(name) && c.Bool("check") {
			return wrong("--" + name + " is for a new backup, not for --check")
		} else if c.IsSet(name) && !c.Bool("all") {
			return wrong("--" + name + " needs --all")
		}
	}
	switch toCommand, pause := c.IsSet(flagToCommand), c.Duration("max-pause"); {
	case !toCommand && (c.NArg() != 1 || c.Args().First() == ""):
		return wrong("name one FILE, or - for standard output")
	case toCommand && c.NArg() > 0:
		return wrong("--to-command replaces FILE; put the whole command in quotes")
	case toCommand && strings.TrimSpace(c.String(flagToCommand)) == "":
		return wrong("--to-command is empty")
	case c.IsSet(flagIfOlderThan) && c.Args().First() == "-":
		return wrong("--if-older-than may write nothing, which a pipe would mistake for a backup; use --to-command")
	case pause <= 0 || pause > time.Hour:
		return wrong("--max-pause must be above 0 and at most 1h, such as 30s")
	case c.Bool("all") && !c.Bool("check") && c.String(flagKeyFile) == "":
		return wrong("--all needs --key-file\n" + fmt.Sprintf(howToMakeKey, "backup.key"))
	}
	return nil
}

func runFullBackup(e *cmdenv.Env, c *cli.Context, cl client.APIClient, secret backup.Secret) error {
	lock, err := newBackupLock(e, c, cl)
	if err != nil {
		return err
	}
	var r fullbackup.Result
	lock.Excludes = func() bool { return r.Excludes }
	err = lock.Do(c.Context, func() (_ api.SavedBackup, err error) {
		r, err = saveFullBackup(e, c, cl, secret)
		return api.SavedBackup{Bytes: r.Bytes, Volumes: len(r.Volumes)}, err
	})
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(e.Stderr, "Interrupted. No backup was made.")
	}
	return err
}

func saveFullBackup(
	e *cmdenv.Env, c *cli.Context, cl client.APIClient, secret backup.Secret,
) (fullbackup.Result, error) {
	r, err := fullbackup.All(c.Context, cl, fullbackup.Options{
		Secret: secret, File: c.Args().First(), Force: c.Bool("force"),
		Command: c.String(flagToCommand), KeepIncomplete: c.Bool("keep-incomplete"),
		Plain: c.Bool("no-encrypt-data"), MaxPause: c.Duration("max-pause"), Excluded: c.StringSlice("exclude-volume"),
		Stdout: screen.Raw(e.Stdout), Stderr: screen.Raw(e.Stderr),
	})
	if err != nil {
		return r, cmdenv.WithAdvice(err, c)
	}
	fmt.Fprintf(e.Stderr, "Wrote %s to %s.\n%s%s", humanize.Bytes(r.Bytes), r.Where, describeState(r.Manifest),
		r.Summarize())
	return r, r.Err()
}

func checkFullBackup(e *cmdenv.Env, c *cli.Context, in io.Reader) (err error) {
	var secret backup.Secret
	if c.IsSet(flagKeyFile) {
		if secret, err = fullbackup.ReadKeyToOpen(c.String(flagKeyFile), e.Stderr); err != nil {
			return err
		}
	}
	printProgress(e, "Reading and checking the backup...")
	r, err := fullbackup.Check(in, secret)
	switch {
	case errors.Is(err, archive.ErrNeedsKey):
		return fmt.Errorf("%w; to check it, add --key-file", err)
	case err != nil:
		return err
	case r.Manifest == nil:
		fmt.Fprint(e.Stdout, "All checksums are correct. To check the content as well, add --key-file.\n")
	case r.Err() != nil:
		fmt.Fprint(e.Stdout, "The data in the backup can be restored.\n", describeState(r.Manifest))
	case len(r.LeftOut) > 0:
		fmt.Fprint(e.Stdout, "The backup can be restored. It omits what is listed as \"Left out\".\n",
			describeState(r.Manifest))
	default:
		fmt.Fprint(e.Stdout, "The backup is complete and can be restored.\n", describeState(r.Manifest))
	}
	fmt.Fprint(e.Stdout, r.Describe())
	return r.Err()
}
