package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/atomicfile"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

type exportOptions struct {
	output, node           string
	standby, force, dryRun bool
	maxPause               time.Duration
}

func exportCommand(dc CLI) *cobra.Command {
	var o exportOptions
	cmd := &cobra.Command{
		Use:   "export [OPTIONS] VOLUME",
		Short: "Export a volume as a tar archive",
		Long: `Export a crash-consistent snapshot of a volume as a tar archive.

If containers write to the volume, its node makes a copy first, and pauses them
while it reads the last changes. The file appears only when it is complete.`,
		Args: cli.ExactArgs(1), ValidArgsFunction: completeVolumes(dc),
		Example: "  miniswarm volume export shop_db -o db.tar\n" +
			"  miniswarm volume export shop_db -o - | gzip > db.tar.gz",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("node") && o.node == "" {
				return errors.New("--node is empty; specify a node name or ID")
			}
			if cmd.Flags().Changed("output") && o.output == "" {
				return errors.New("--output is empty; name a file, or - for standard output")
			}
			return export(cmd.Context(), dc, args[0], o)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&o.output, "output", "o", "-", `Write to a file, or "-" for stdout`)
	f.StringVar(&o.node, "node", "", "Export from this node, even if its data is outdated or a standby copy")
	f.BoolVar(&o.standby, "spare", false, "Export the standby copy")
	f.BoolVarP(&o.force, "force", "f", false, "Overwrite the file if it exists")
	f.DurationVar(&o.maxPause, "max-pause", volumecopy.DefaultMaxPause, "Maximum time to pause the volume's containers")
	f.BoolVar(&o.dryRun, "dry-run", false, "Show the size and which containers would be paused, without exporting")
	return cmd
}

func export(ctx context.Context, dc CLI, name string, o exportOptions) error {
	var out io.Writer = dc.Out()
	var file *atomicfile.File
	if o.output != "-" {
		var err error
		if file, err = atomicfile.Create(o.output, o.force, o.dryRun); err != nil {
			return err
		}
		defer file.Discard()
		out = file
	} else if dc.Out().IsTerminal() && !o.dryRun {
		return atomicfile.ErrTerminal
	}
	query := url.Values{"node": {o.node}, "spare": {strconv.FormatBool(o.standby)}, "max-pause": {o.maxPause.String()}}
	plan, link, err := openArchive(ctx, dc, api.ExportVolume, name, query, o.dryRun)
	if err != nil {
		return err
	}
	if o.dryRun {
		fmt.Fprintf(dc.Out(), "Would export volume %s from %s (%s).\n", name, plan.Node, humanize.Bytes(plan.Bytes))
		if len(plan.Pauses) > 0 {
			fmt.Fprintf(dc.Out(), "Would copy it on %s first if there is room (%s free), and pause %s for at most %s.\n",
				plan.Node, humanize.Bytes(plan.Free), screen.Plain(strings.Join(plan.Pauses, ", ")), o.maxPause)
		}
		return nil
	}
	defer link.Close()
	status := statusLine{out: dc.Err()}
	a, err := link.Await(out, func(p volumecopy.Progress) {
		switch {
		case p.Paused:
			status.print("Reading the last changes while paused")
		case p.Pass > 0:
			status.show(fmt.Sprintf("Copying on %s, pass %d", plan.Node, p.Pass), p.Done, plan.Bytes)
		default:
			status.show("Exporting", p.Done, plan.Bytes)
		}
	})
	status.clear()
	switch {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case err != nil && (file == nil || file.Streams()):
		return advice.Add(err, "The archive is incomplete; do not use it.")
	case err != nil:
		return advice.Add(err, "%s was not written.", o.output)
	case file != nil:
		if err := file.Commit(); err != nil {
			return err
		}
	}
	fmt.Fprint(dc.Err(), exportText(name, plan, a.Result))
	return nil
}

func exportText(name string, plan api.ArchivePlan, r volumecopy.Result) string {
	text := fmt.Sprintf("Exported volume %s from %s (%s).", name, plan.Node, humanize.Bytes(r.Bytes))
	if r.Paused > 0 {
		text += fmt.Sprintf(" Its containers were paused for %s.", r.Paused.Round(time.Millisecond))
	}
	if r.OutsideLinks > 0 {
		text += fmt.Sprintf("\nIt has %s pointing outside the volume, so its import needs --keep-outside-links.",
			humanize.Count(r.OutsideLinks, "symbolic link"))
	}
	return text + "\n"
}
