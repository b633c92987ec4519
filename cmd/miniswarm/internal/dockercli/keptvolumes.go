package dockercli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// tellKeptVolumes makes "service rm" and "stack rm" say which volumes stay where. The removal does not depend on that,
// so errors, such as those of an older leader, only leave the line out.
func tellKeptVolumes(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list := func() ([]volumelist.Entry, error) {
			l, err := daemonclient.Read[volumelist.List](cmd.Context(), rc.Client(), api.Volumes, nil)
			return slices.DeleteFunc(l.Volumes, func(e volumelist.Entry) bool { return len(e.Services) == 0 }), err
		}
		before, _ := list()
		err := run(cmd, args)
		if len(before) == 0 {
			return err
		}
		if after, listErr := list(); listErr == nil {
			fmt.Fprint(rc.Err(), keptVolumes(before, after))
		}
		return err
	}
}

// keptVolumes returns the line about the volumes whose last service was removed, "" if there are none. The arguments
// are the entries that services use.
func keptVolumes(before, after []volumelist.Entry) string {
	const most = 6
	var kept []string
	for _, e := range before {
		same := func(a volumelist.Entry) bool { return a.Name == e.Name && a.NodeID == e.NodeID }
		if !slices.ContainsFunc(after, same) {
			kept = append(kept, e.Name+" on "+e.NodeText())
		}
	}
	if len(kept) == 0 {
		return ""
	}
	if len(kept) > most {
		kept = append(kept[:most], fmt.Sprintf("and %d more", len(kept)-most))
	}
	return fmt.Sprintf("Volumes stay, with their data: %s. 'miniswarm volume rm' deletes them.\n",
		strings.Join(kept, ", "))
}
