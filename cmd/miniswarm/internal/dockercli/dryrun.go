package dockercli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file implements --dry-run. Docker's command runs as usual with its output muted, but its API client
// (recordingClient) collects the changes in a plan instead of sending them. The daemon then simulates that plan.

// addPlanned adds a secret or config once.
func addPlanned(all []dryrun.Object, name string) []dryrun.Object {
	p := dryrun.Object{ID: plannedID(name), Name: name}
	if slices.Contains(all, p) {
		return all
	}
	return append(all, p)
}

// plannedID returns the id of an object that a dry run does not create.
func plannedID(name string) string { return "planned-" + name }

const flagDryRun = "dry-run"

func addDryRunFlag(cmd *cobra.Command) {
	const usage = "Preview the changes and task placement without applying them"
	cmd.Flags().Bool(flagDryRun, false, usage)
}

// StartDryRun makes the client collect changes instead of making them, if the command has --dry-run.
func (c *recordingCLI) StartDryRun(cmd *cobra.Command) bool {
	dry, err := cmd.Flags().GetBool(flagDryRun)
	if err != nil || !dry {
		return false
	}
	c.mute = true
	c.recorder().plan = &dryrun.Request{}
	return true
}

// Rehearse calls run as a dry run that prints nothing.
func (c *recordingCLI) Rehearse(run func() error) error {
	rec, out, errs := c.recorder(), c.out, c.err
	c.out, c.err, rec.plan = streams.NewOut(io.Discard), streams.NewOut(io.Discard), &dryrun.Request{}
	defer func() { c.out, c.err, rec.plan = out, errs, nil }()
	return run()
}

// PrintPlan asks the daemon for the result of the collected changes, and prints it. For a stack's release, it returns
// the table of the services.
func (c *recordingCLI) PrintPlan(
	ctx context.Context, release *api.BeginRequest, unbuilt ...string,
) ([]api.ServiceRow, error) {
	c.recorder().plan.Release, c.recorder().plan.Unbuilt = release, unbuilt
	plan, err := daemonclient.Plan(ctx, c.recorder().APIClient, c.recorder().plan)
	return plan.Table, printDryRun(c, plan, err)
}

func printDryRun(rc *recordingCLI, plan api.Summary, err error) error {
	rc.mute = false
	if value, ok := errors.AsType[*json.UnsupportedValueError](err); ok { // NaN or infinity; a spec has no other floats
		return fmt.Errorf("invalid max-failure-ratio %s: use a number from 0 to 1", value.Str)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(rc.Out(), strings.TrimRight(plan.Text, "\n"))
	return err
}
