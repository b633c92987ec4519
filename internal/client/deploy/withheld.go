package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// A writable directory of the project is deployed as a volume, which starts with the directory's files (its seed). An
// edit is a later change to those files. A node withholds an edit that it cannot safely copy into the volume, for
// example because a task has changed the same file. An obstacle is a reason that applies to the whole volume. This file
// collects the withheld edits, to tell the user which file changes are not deployed.

// edits tracks which of a release's edits have been withheld.
type edits struct {
	// services are those whose volumes are checked at the end, because a task may write until it has stopped.
	services []string
	// directories maps volume names to the project's directories. It is nil in a rollback.
	directories map[string]string
	// edited has the volumes whose directories have changed in this deployment.
	edited   []string
	withheld []cluster.WithheldEdit
	// authored has the withheld files of this release that a person has changed.
	authored []string
}

// check adds the edits that the nodes have withheld, or will withhold.
func (e *edits) check(ctx context.Context, env Env) {
	if len(e.services) == 0 {
		return
	}
	response, err := daemonclient.BindSources(ctx, env.Client(), api.SourcesRequest{SeedsOf: e.services})
	if err != nil {
		fmt.Fprintf(env.Err(), "Warning: cannot check whether mounted directories were updated: %s\n", env.Describe(err))
	}
	e.add(response.Nodes)
}

func (e *edits) add(nodes []api.NodeSources) {
	for _, n := range nodes {
		for _, volume := range n.Volumes {
			files := n.Edits[volume].Withheld
			isOfThisRelease := e.directories == nil || slices.Contains(e.edited, volume)
			isWithheld := n.Obstacles[volume] != "" || len(files) > 0 && isOfThisRelease
			if !isWithheld {
				continue
			}
			if isOfThisRelease {
				e.authored = append(e.authored, n.Edits[volume].Authored...)
			}
			e.withheld = slices.DeleteFunc(e.withheld, func(w cluster.WithheldEdit) bool { return w.Volume == volume })
			e.withheld = append(e.withheld,
				cluster.WithheldEdit{Volume: volume, Directory: e.directories[volume], Files: files})
		}
	}
}

// failure returns an error if a person's work was withheld although no check before the release had foreseen it.
func (e *edits) failure() error {
	if len(e.authored) == 0 {
		return nil
	}
	return fmt.Errorf("the replicas lack this release's version of %s, because tasks have written to the volume; "+
		"copy it with 'miniswarm service cp'", projectfiles.FileList(e.authored))
}

// sentence names the withheld edits, or is empty.
func (e *edits) sentence() string {
	if len(e.withheld) == 0 {
		return ""
	}
	return "Edits NOT deployed: " + DescribeWithheld(e.withheld)
}

// print reports the withheld edits, for a command that prints no summary.
func (e *edits) print(env Env) {
	if text := e.sentence(); text != "" {
		fmt.Fprintln(env.Err(), text)
	}
}

// DescribeWithheld lists withheld edits on one line.
func DescribeWithheld(withheld []cluster.WithheldEdit) string {
	var names []string
	for _, w := range withheld {
		name := cmp.Or(w.Directory, "volume "+w.Volume)
		if len(w.Files) > 0 {
			name += " (" + projectfiles.FileList(w.Files) + ")"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}
