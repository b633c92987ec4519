package backupcmd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/docker/docker/client"
	"github.com/docker/go-units"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/atomicfile"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/fullbackup"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

const flagKeyFile = "key-file"

// BackupCommand returns the command "miniswarm backup".
func BackupCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "backup",
		Usage:     "Back up the cluster state, and with --all, images and volumes",
		ArgsUsage: "FILE|-",
		Category:  cmdenv.GroupHealth,
		Description: `Run it on any manager. The backup contains services, tasks, networks, secrets,
configs, nodes, join tokens and the cluster's certificates. With --all, it also
contains the images and files stored in the cluster, and the data of every
volume. To restore it, run 'miniswarm recover --from FILE', with --all for the
volumes.

The first line of a key file is a recovery key or a passphrase of your own
(8 characters or more). --all needs one. Otherwise, without --key-file, the
command encrypts the backup with a random password, the recovery key, and prints
that key once. Keep it: you need it to restore.`,
		UsageText: `miniswarm backup /srv/backup/cluster-$(date +%F)
miniswarm backup --all --key-file /root/backup.key /srv/backup/monday
miniswarm backup --check --key-file /root/backup.key /srv/backup/monday`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{
				Name:  "check",
				Usage: "Verify the checksums of an existing backup, and with --key-file, its content",
			},
			&cli.BoolFlag{Name: "force", Aliases: []string{"f"}, Usage: "Overwrite FILE if it exists"},
			&cli.StringFlag{
				Name: flagKeyFile, DefaultText: "generate a key and print it",
				Usage: "File with the key or passphrase that encrypts the backup",
			},
		}, fullBackupFlags()...),
		Action: func(c *cli.Context) error {
			if err := checkBackupUsage(c); err != nil {
				return err
			}
			if c.Bool("check") {
				return checkBackup(e, c)
			}
			return runBackup(c.Context, e, c)
		},
	}
}

// checkKeyEncoding is for a new backup, which must open with the key as its user would type it. A byte order mark
// cannot be dropped: it is part of the key of earlier backups.
func checkKeyEncoding(path, key string, warnings io.Writer) error {
	if !utf8.ValidString(key) {
		return fmt.Errorf("the key file %s is not in UTF-8, as after > in PowerShell 5; save it as UTF-8 without BOM", path)
	}
	if strings.HasPrefix(key, "\ufeff") {
		fmt.Fprintf(warnings, "Warning: %s begins with a byte order mark, which counts as part of the key. Only this "+
			"exact file can decrypt the backup.\n"+
			"For a key that can be typed, save it as UTF-8 without BOM, and back up again.\n", path)
	}
	return nil
}

func runBackup(ctx context.Context, e *cmdenv.Env, c *cli.Context) (err error) {
	name := c.Args().First()
	secret, isNew := backup.NewRecoveryKey(), true
	if path := c.String(flagKeyFile); path != "" {
		secret, err = fullbackup.ReadKeyFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			if c.Bool("all") {
				return advice.Add(err, howToMakeKey, path)
			}
			return advice.Add(err, "Create the file with a passphrase (8 characters or more) on its first line,\n"+
				"or omit --key-file to have a recovery key generated.")
		}
		if err != nil {
			return err
		}
		if err := checkKeyEncoding(path, secret.Text(), e.Stderr); err != nil {
			return err
		}
		key, _ := os.Stat(path) // SameFile takes nil
		if old, _ := os.Stat(name); name != "-" && os.SameFile(key, old) {
			return clikit.UsageError("miniswarm backup: %s is the key file; name another FILE for the backup", name)
		}
		isNew = false
	}
	if name != "-" && name != "" { // a trial, before the daemon makes a backup
		f, err := atomicfile.Create(name, c.Bool("force"), true)
		if err != nil {
			return err
		}
		f.Discard()
	}
	if f, ok := screen.Raw(e.Stdout).(*os.File); ok && name == "-" && term.IsTerminal(int(f.Fd())) {
		return clikit.UsageError(
			"miniswarm backup: cannot write a backup to the terminal; name a FILE, or redirect standard output",
		)
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	printProgress(e, "Creating the backup...")
	if c.Bool("all") {
		return runFullBackup(e, c, cl, secret)
	}
	if name == "-" {
		if _, err := fullbackup.FetchState(ctx, cl, secret, screen.Raw(e.Stdout)); err != nil {
			return cmdenv.WithAdvice(err, c)
		}
	} else {
		m, size, err := backupToFile(c, cl, secret)
		if err != nil {
			return cmdenv.WithAdvice(err, c)
		}
		fmt.Fprintf(e.Stderr, "Saved and verified %s (%s).\n%s", name, units.BytesSize(float64(size)),
			describeBackup(m))
	}
	if isNew {
		fmt.Fprintf(e.Stderr,
			"\nYou need this recovery key to restore the backup. It is shown only once:\n\n    %s\n\n", secret.Text())
	}
	return nil
}

// printProgress announces a slow step on a terminal. A passphrase alone takes seconds on a busy machine.
func printProgress(e *cmdenv.Env, text string) {
	if f, ok := screen.Raw(e.Stderr).(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprintln(f, text)
	}
}

// backupToFile checks a backup before it writes it. So a file with that name is always complete.
func backupToFile(c *cli.Context, cl client.APIClient, secret backup.Secret) (*backup.Manifest, int64, error) {
	var sealed bytes.Buffer
	size, err := fullbackup.FetchState(c.Context, cl, secret, &sealed)
	if err != nil {
		return nil, 0, err
	}
	m, _, err := backup.Read(bytes.NewReader(sealed.Bytes()), secret)
	if err != nil {
		return nil, 0, unverifiedBackup(err)
	}
	f, err := atomicfile.Create(c.Args().First(), c.Bool("force"), false)
	if err != nil {
		return nil, 0, err
	}
	defer f.Discard()
	if _, err := f.Write(sealed.Bytes()); err != nil {
		return nil, 0, fmt.Errorf("cannot save the backup: %w", err)
	}
	return m, size, f.Commit()
}

// unverifiedBackup returns the error for a new backup that fails its check. It drops the advice after the cause, which
// is meant for a backup that is being restored.
func unverifiedBackup(err error) error {
	cause, _, _ := strings.Cut(err.Error(), "; ")
	return fmt.Errorf("the new backup failed its check and was not saved: %s; run the command again", cause)
}

func checkBackup(e *cmdenv.Env, c *cli.Context) (err error) {
	in := io.Reader(e.Stdin)
	if name := c.Args().First(); name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("cannot check the backup: %w", err)
		}
		defer f.Close()
		in = f
	}
	input := fullbackup.Until(c.Context, in)
	defer func() {
		if input.Close(); err != nil && c.Context.Err() != nil { // the backup is not to blame
			err = c.Context.Err()
		}
	}()
	buffered := bufio.NewReader(input)
	if in = buffered; archive.Detect(buffered) {
		return checkFullBackup(e, c, in)
	}
	if !c.IsSet(flagKeyFile) {
		size, err := backup.Check(in)
		if err != nil {
			return err
		}
		fmt.Fprintf(e.Stdout,
			"The checksums of all %d bytes are correct. To check the content as well, add --key-file.\n", size)
		return nil
	}
	secret, err := fullbackup.ReadKeyToOpen(c.String(flagKeyFile), e.Stderr)
	if err != nil {
		return err
	}
	printProgress(e, "Decrypting and checking the backup...")
	m, _, err := backup.Read(in, secret)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Stdout, "The backup is complete and can be restored.\n%s", describeBackup(m))
	return nil
}

// describeBackup returns lines that say what a backup has.
func describeBackup(m *backup.Manifest) string {
	text := describeState(m)
	if m.Objects[cluster.KindImage.String()] > 0 {
		text += "  Images    only their names; if all managers are lost, push them or deploy their stacks again\n"
	}
	return text
}

func describeState(m *backup.Manifest) string {
	return fmt.Sprintf("  Cluster   %s, data version %d (higher is newer)\n"+
		"  Taken     %s on node %s (miniswarm %s)\n  Content   %s\n",
		m.ClusterID, m.Index, m.Taken.Local().Format(time.RFC3339), m.NodeID, m.Version, countObjects(m.Objects))
}

// countObjects returns the number of objects of each kind, in the order of the kinds' numbers. It leaves out the
// kinds that have none.
func countObjects(counts map[string]int) string {
	var parts []string
	for _, kind := range slices.Sorted(slices.Values(cluster.Kinds())) {
		name := kind.String()
		if kind == cluster.KindVolume { // the state knows only volumes that were moved or copied, and has no data
			name = "volume record"
		}
		if n := counts[kind.String()]; n > 0 {
			parts = append(parts, humanize.Count(n, name))
		}
	}
	return strings.Join(parts, ", ")
}
