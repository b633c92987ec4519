package dockercli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file tells the versions of a service apart in Docker's tables, while several of them run.

// readVersions returns the versions of the services that run several, by service id. It returns none after an error:
// the table is right without them.
func readVersions(ctx context.Context, cl client.APIClient) map[string][]*cluster.ServiceVersion {
	versions, _ := daemonclient.Read[map[string][]*cluster.ServiceVersion](ctx, cl, api.ServiceVersions, nil)
	return versions
}

// printServiceVersions says which versions of a service run, if there are several.
func printServiceVersions(w io.Writer, service string, versions []*cluster.ServiceVersion) {
	var parts []string
	for _, v := range versions {
		if v.Active {
			parts = append(parts, fmt.Sprintf("%d of %s", v.Running, v.VersionName))
		}
	}
	if len(parts) > 0 {
		fmt.Fprintf(w, "%s has %d versions; running replicas: %s\n", service, len(parts), strings.Join(parts, ", "))
	}
}

// showTaskVersions makes a command that prints a table of tasks name their versions.
func showTaskVersions(rc *recordingCLI, list *cobra.Command) {
	run := list.RunE
	list.RunE = func(cmd *cobra.Command, args []string) error {
		if !printsTable(cmd, rc.ConfigFile().TasksFormat) {
			return run(cmd, args)
		}
		return rc.editOutput(func() error { return run(cmd, args) }, func(table string) string {
			return withVersionColumn(table, readVersions(cmd.Context(), rc.Client()))
		})
	}
}

// withVersionColumn adds a column to Docker's table of tasks, if any of them belongs to one of the services. It is the
// last one, so that the others stay where scripts expect them.
func withVersionColumn(table string, services map[string][]*cluster.ServiceVersion) string {
	names := map[string]string{}
	for _, versions := range services {
		for id, name := range cluster.VersionsByTask(versions) {
			names[id[:min(len(id), shortID)]] = name.String()
		}
	}
	header, rows, _ := strings.Cut(table, "\n")
	var edited strings.Builder
	t, named := screen.Table(&edited), false
	fmt.Fprintf(t, "%s\tVERSION\n", header)
	for row := range strings.Lines(rows) {
		name := names[row[:min(len(row), shortID)]]
		named = named || name != ""
		fmt.Fprintf(t, "%s\t%s\n", strings.TrimSuffix(row, "\n"), name)
	}
	if !named {
		return table
	}
	_ = t.Flush() // a strings.Builder does not fail
	return edited.String()
}
