package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/go-units"
	"github.com/spf13/cobra"
)

// copyOut is "service cp" from a replica to a path on this machine. Docker's own code writes through links, so that a
// container could choose which files it overwrites. Here every path begins with a name that the user typed.
func copyOut(cmd *cobra.Command, r *replicaCLI, from, to string) error {
	ctx, flags := cmd.Context(), cmd.Flags()
	replica, source, _ := strings.Cut(from, ":")
	if err := cmp.Or(command.ValidateOutputPath(to), checkLinks(to)); err != nil {
		return err
	}
	read := source
	if follow, _ := flags.GetBool("follow-link"); follow {
		read = r.linkTarget(ctx, replica, source)
	}
	content, stat, err := r.engine.CopyFromContainer(ctx, replica, read)
	if err != nil {
		return err
	}
	defer content.Close()
	dir, name, err := copyDestination(to, topName(source), stat.Mode.IsDir())
	if err != nil {
		return err
	}
	quiet, _ := flags.GetBool("quiet")
	quiet = quiet || !flags.Changed("quiet") && !r.Out().IsTerminal()
	shows := !quiet && r.Err().IsTerminal()
	size, err := merge(ctx, dir, content, topName(read), name, func(size int64) {
		if shows {
			fmt.Fprintf(r.Err(), "Copying from container - %-8s\r", units.HumanSizeWithPrecision(float64(size), 3))
		}
	})
	if shows {
		fmt.Fprint(r.Err(), "\x1b[K") // erases the line
	}
	if err != nil {
		return fmt.Errorf("the copy of %s to %s is incomplete: %w", from, to, err)
	}
	if !quiet {
		fmt.Fprintln(r.Err(), "Successfully copied", units.HumanSizeWithPrecision(float64(size), 3), "to", to)
	}
	return nil
}

// linkTarget returns where a link in the replica leads, and any other path as it is.
func (r *replicaCLI) linkTarget(ctx context.Context, replica, source string) string {
	stat, err := r.engine.ContainerStatPath(ctx, replica, source)
	switch {
	case err != nil || stat.Mode&fs.ModeSymlink == 0: // the copy reports the error
		return source
	case path.IsAbs(stat.LinkTarget):
		return stat.LinkTarget
	}
	return path.Join(path.Dir(source), stat.LinkTarget)
}

// topName returns the name under which the engine packs a path. It is "" for a directory's content: DIR/. or /.
func topName(source string) string {
	if path.Base(source) == "." {
		return ""
	}
	_, name := path.Split(path.Join("/", source))
	return name
}

// copyDestination returns the directory and the name that a copy gets, by the rules of "docker cp".
func copyDestination(to, sourceName string, sourceIsDir bool) (dir, name string, err error) {
	clean := filepath.Clean(to)
	switch info, err := os.Stat(clean); {
	case err == nil && info.IsDir():
		return clean, sourceName, nil
	case err == nil && sourceIsDir:
		return "", "", fmt.Errorf("cannot copy a directory to the file %s; name a directory", to)
	case !sourceIsDir && namesDirectory(to):
		return "", "", fmt.Errorf("no such directory: %s; create it, or name a file", to)
	}
	return filepath.Dir(clean), filepath.Base(clean), nil
}

func namesDirectory(path string) bool {
	return strings.HasSuffix(filepath.ToSlash(path), "/") || filepath.Base(path) == "."
}

// checkLinks refuses a destination that is a symbolic link, or that lies behind one that an earlier copy may have left.
func checkLinks(to string) error {
	for path := filepath.Clean(to); path != filepath.Dir(path); path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		if mayBeCopied(info, path == filepath.Clean(to) && !namesDirectory(to)) {
			target, _ := os.Readlink(path)
			return fmt.Errorf("cannot copy to %s: %s is a link to %q, which an earlier copy may have left; "+
				"remove the link, or name its target if you mean that", to, path, target)
		}
	}
	return nil
}
