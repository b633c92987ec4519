package backupcmd

import (
	"context"
	"crypto/rand"
	"os"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/backuplock"
	"github.com/miniswarm/miniswarm/internal/base/timetext"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

const flagIfOlderThan = "if-older-than"

// newBackupLock returns this command's handle on the cluster's backup lock (a "turn" in the API). With it, the command
// waits for other backups and reports its own.
func newBackupLock(e *cmdenv.Env, c *cli.Context, cl client.APIClient) (backuplock.Run, error) {
	host, _ := os.Hostname() // it is only shown
	run := backuplock.Run{
		BackupRun: api.BackupRun{ID: rand.Text(), Host: host}, Messages: e.Stderr,
		Take: func(ctx context.Context, run api.BackupRun) (api.BackupTurnResponse, error) {
			a, err := daemonclient.BackupTurn(ctx, cl, run)
			return a, cmdenv.WithAdvice(err, c)
		},
		End: func(ctx context.Context, run api.BackupRun) error {
			_, err := daemonclient.Do(ctx, cl, api.EndBackupTurn.Method(), api.EndBackupTurn.Path(), run)
			return err
		},
	}
	if text := c.String(flagIfOlderThan); text != "" {
		var ok bool
		if run.IfOlderThan, ok = timetext.Duration(text); !ok || run.IfOlderThan < 0 {
			return run, clikit.UsageError("miniswarm backup: invalid --if-older-than %q: use a time such as 4h", text)
		}
	}
	return run, nil
}
