package simulation

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// RecordCommand returns the command "miniswarm record".
func RecordCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:  "record",
		Usage: "Record the cluster state and scheduling decisions", Category: cmdenv.GroupTools, ArgsUsage: "FILE",
		Description: `Records until Ctrl-C, even if the leader changes. A FILE that ends in .gz
is compressed; - is standard output. Keys, tokens and the contents of secrets
and configs are omitted. Commands and the values of environment variables and
driver options are masked. Names, images, addresses, errors and most labels stay
readable.`,
		UsageText: `miniswarm record update.jsonl.gz
miniswarm record --duration 0s now.jsonl         # only the current state
miniswarm simulate --replay update.jsonl.gz`,
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "duration", Usage: "Stop after this time, such as 10m, instead of at Ctrl-C"},
			&cli.BoolFlag{Name: "force", Usage: "Overwrite FILE if it exists"},
		},
		Action: func(c *cli.Context) error { return runRecord(e, c) },
	}
}

func runRecord(e *cmdenv.Env, c *cli.Context) (err error) {
	if c.NArg() != 1 {
		return clikit.UsageError("miniswarm record needs the name of one file.\nSee 'miniswarm record --help'.")
	}
	ctx, stop := context.WithCancel(c.Context)
	defer stop()
	var file *recordingFile
	decisions, connected := 0, true
	for f, lost := range cmdenv.FollowCluster(ctx, c, recording.FollowReplayable) {
		switch {
		case lost != nil && file == nil:
			return cmdenv.WithAdvice(lost, c)
		case lost != nil && connected:
			fmt.Fprintf(e.Stderr, "The recording was interrupted: %s. Reconnecting.\n", errortext.FirstLine(lost))
		case lost == nil && !connected:
			fmt.Fprintln(e.Stderr, "Recording again. Decisions during the interruption may be missing.")
		case file == nil: // only now, so that a command that fails leaves no file
			if file, err = createRecording(c.Args().First(), c.Bool("force"), e.Stdout); err != nil {
				return err
			}
			if c.IsSet("duration") {
				time.AfterFunc(c.Duration("duration"), stop)
			}
			fmt.Fprintln(e.Stderr, "Recording. Press Ctrl-C to stop.")
		}
		if connected = lost == nil; f.Snapshot != nil { // an error comes with a frame that marks the gap
			if err = file.write(f); err != nil {
				break
			}
			decisions += len(f.Decisions)
		}
	}
	if file == nil {
		return ctx.Err()
	}
	if err = errors.Join(err, file.close()); err != nil {
		return fmt.Errorf("%w; recording has stopped, and the file is incomplete", err)
	}
	fmt.Fprintf(e.Stderr, "Recorded the cluster's state and %s of its leader.\n", humanize.Count(decisions, "decision"))
	return nil
}

// recordingFile is a recording that can be read after every frame, even if the command is killed. A frame is one step
// of the cluster's history: its state, the changes, and the leader's decisions.
type recordingFile struct {
	frames *recording.Writer
	zip    *gzip.Writer // nil without compression
	file   *os.File     // nil for standard output
}

func createRecording(name string, overwrite bool, out io.Writer) (r *recordingFile, err error) {
	r = &recordingFile{}
	if name != "-" {
		mode := os.O_EXCL
		if overwrite {
			mode = os.O_TRUNC
		}
		if r.file, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE|mode, 0o644); errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("%s already exists: choose another name, or add --force", name)
		} else if err != nil {
			return nil, fmt.Errorf("cannot create the recording: %w", err)
		}
		out = r.file
	}
	if strings.HasSuffix(strings.ToLower(name), ".gz") {
		r.zip = gzip.NewWriter(out)
		out = r.zip
	}
	r.frames = recording.NewWriter(out, nil)
	return r, nil
}

func (r *recordingFile) write(f simulate.Frame) error {
	if err := r.frames.Write(f); err != nil || r.zip == nil {
		return err
	}
	return r.zip.Flush()
}

func (r *recordingFile) close() (err error) {
	if r.zip != nil {
		err = r.zip.Close()
	}
	if r.file != nil {
		_ = r.file.Sync() // a pipe or a terminal cannot
		err = errors.Join(err, r.file.Close())
	}
	return err
}
