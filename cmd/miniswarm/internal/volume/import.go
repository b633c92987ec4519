package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

type importOptions struct {
	input                       string
	force, outsideLinks, dryRun bool
	backup                      backupOptions
}

func importCommand(dc CLI) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import [OPTIONS] VOLUME NODE",
		Short: "Import a volume from a tar archive or a backup",
		Long: `Create a volume on a node from a tar archive, which may be compressed with gzip,
or from a backup made with 'miniswarm backup --all'.

The node unpacks the archive beside the volume, and then swaps the two. An
import that fails or is interrupted before that changes nothing.`,
		Args: cli.ExactArgs(2),
		Example: "  miniswarm volume import shop_db vm2 -i db.tar\n" +
			"  tar -C /srv/site -c . | miniswarm volume import site vm1 -i -\n" +
			"  miniswarm volume import shop_db vm2 --from-backup shop.backup --key-file KEY",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.backup.file == "" && o.backup != backupOptions{}:
				return errors.New("--key-file, --from-volume and --from-node need --from-backup FILE")
			case o.backup.file != "" && cmd.Flags().Changed("input"):
				return errors.New("--input and --from-backup both name what to read; omit one of them")
			case o.backup.file != "":
				o.input, o.outsideLinks = o.backup.file, true // the links were in the volume, so its containers need them
			}
			return importArchive(cmd.Context(), dc, args[0], args[1], o)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&o.input, "input", "i", "-", `Read from a tar archive, or "-" for stdin`)
	f.BoolVarP(&o.force, "force", "f", false, "Replace the volume's existing data on the node")
	f.BoolVar(&o.outsideLinks, "keep-outside-links", false,
		"Allow symbolic links that point outside the volume; the import never follows them")
	f.StringVar(&o.backup.file, "from-backup", "", `Restore the volume from this backup, or "-" for stdin`)
	f.StringVar(&o.backup.keyFile, "key-file", "", "File with the recovery key or passphrase of the backup")
	f.StringVar(&o.backup.volume, "from-volume", "", "Name of the volume in the backup, if different")
	f.StringVar(&o.backup.node, "from-node", "", "Source node, if the backup contains the volume from several nodes")
	f.BoolVar(&o.dryRun, "dry-run", false, "Check the volume and the node without importing")
	return cmd
}

// openInput returns the archive and its size, 0 if that is not known.
func openInput(dc CLI, o importOptions) (io.ReadCloser, int64, error) {
	if o.input == "-" {
		if dc.In().IsTerminal() && (!o.dryRun || o.backup.file != "") {
			return nil, 0, errors.New("cannot read a tar archive from the terminal; " +
				"name a file with -i, or redirect standard input")
		}
		return io.NopCloser(dc.In()), 0, nil
	}
	info, err := os.Stat(o.input)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read the archive %q: %w", o.input, errors.Unwrap(err))
	}
	if info.IsDir() {
		return nil, 0, fmt.Errorf("%s is a directory; to import its files, run "+
			"'tar -C %[1]s -c . | miniswarm volume import VOLUME NODE'", o.input)
	}
	f, err := os.Open(o.input)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read the archive: %w", err)
	}
	return f, info.Size(), nil
}

func importArchive(ctx context.Context, dc CLI, name, node string, o importOptions) error {
	file, size, err := openInput(dc, o)
	if err != nil {
		return err
	}
	defer file.Close()
	if o.backup.file == "" {
		return sendArchive(ctx, dc, name, node, importSource{Reader: file, size: size}, o)
	}
	v, err := openBackupVolume(file, name, o.backup, dc.Err())
	if err != nil {
		return err
	}
	if o.dryRun { // only its end shows whether the backup has all of it
		if err := v.untilFinal(func() error { return volumecopy.CopyData(io.Discard, v) }); err != nil {
			return err
		}
	}
	in := importSource{Reader: v, size: v.Size}
	if v.Name == name {
		in.nodeID = v.NodeID
	}
	fmt.Fprintln(dc.Out(), v.origin())
	return v.untilFinal(func() error { return sendArchive(ctx, dc, name, node, in, o) })
}

// importSource is a tar archive.
type importSource struct {
	io.Reader
	size   int64  // 0 if it is not known
	nodeID string // the node that had the volume, if it comes from a backup
}

func sendArchive(ctx context.Context, dc CLI, name, node string, in importSource, o importOptions) error {
	query := url.Values{"node": {node}, "force": {strconv.FormatBool(o.force)}, "size": {fmt.Sprint(in.size)},
		"keep-outside-links": {strconv.FormatBool(o.outsideLinks)}, "from": {in.nodeID}}
	plan, link, err := openArchive(ctx, dc, api.ImportVolume, name, query, o.dryRun)
	if err != nil {
		return err
	}
	replaced := ""
	if plan.Replaces {
		replaced = fmt.Sprintf(", replacing the existing data (%s)", humanize.Bytes(plan.Bytes))
	}
	if o.dryRun {
		fmt.Fprintf(dc.Out(), "Would import volume %s on %s (%s free)%s.\n", name, plan.Node, humanize.Bytes(plan.Free),
			replaced)
		return nil
	}
	defer link.Close()
	status, sent := statusLine{out: dc.Terminal()}, false
	a, err := link.Feed(func(w io.Writer) error {
		err := sendInput(link.Context(), w, in, func(done int64) { status.show("Importing", done, in.size) })
		sent = err == nil
		return err
	}, nil)
	status.clear()
	switch responded := a.Refusal != nil || a.Error != ""; {
	case err == nil:
		fmt.Fprintf(dc.Out(), "Imported volume %s on %s (%s)%s.\n", name, plan.Node, humanize.Bytes(a.Result.Bytes),
			replaced)
		return nil
	case volumecopy.CodeOf(err) == volumecopy.OutsideLink:
		return advice.Add(err, "If the volume's containers need such links, add --keep-outside-links.")
	case responded:
		return err
	case sent:
		return fmt.Errorf("the import did not report a result: %v; the volume has either its old data or the "+
			"archive's, so run the command again", err)
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("cannot import volume %s: %w; nothing was changed", name, err)
}

// sendInput returns when ctx ends, even while a read of the input blocks. The goroutine then ends with the next read,
// or with the process.
func sendInput(ctx context.Context, w io.Writer, in io.Reader, progress func(done int64)) error {
	r, pipe := io.Pipe()
	defer r.Close()
	defer context.AfterFunc(ctx, func() { pipe.CloseWithError(context.Cause(ctx)) })()
	go func() { pipe.CloseWithError(volumecopy.CopyData(pipe, in)) }()
	return volumecopy.CopyData(&countingWriter{w: w, progress: progress}, r)
}

type countingWriter struct {
	w        io.Writer
	done     int64
	progress func(int64)
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.done += int64(n)
	c.progress(c.done)
	return n, err
}
