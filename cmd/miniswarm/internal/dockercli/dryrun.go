package dockercli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// planRequest has the changes of a dry run. It is the body of POST /miniswarm/plan.
type planRequest struct {
	Networks []network.CreateRequest
	Secrets  []plannedPayload
	Configs  []plannedPayload
	Services []plannedService
	Remove   []string
}

// plannedPayload is a secret or config that would be created.
type plannedPayload struct{ ID, Name string }

// plannedService is a service that would be created, or updated if it has an id.
type plannedService struct {
	ID       string `json:",omitempty"`
	Rollback bool   `json:",omitempty"`
	Spec     swarm.ServiceSpec
	// Resolved says that the image is what the real request would have.
	Resolved     bool   `json:",omitempty"`
	RegistryAuth string `json:",omitempty"`
}

// addPlanned adds a secret or config once.
func addPlanned(all []plannedPayload, name string) []plannedPayload {
	p := plannedPayload{ID: plannedID(name), Name: name}
	if slices.Contains(all, p) {
		return all
	}
	return append(all, p)
}

// plannedID returns the id of an object that a dry run does not create.
func plannedID(name string) string { return "planned-" + name }

const flagDryRun = "dry-run"

func addDryRunFlag(cmd *cobra.Command) {
	const usage = "Show what would change and which nodes would get the tasks, but change nothing"
	cmd.Flags().Bool(flagDryRun, false, usage)
}

// StartDryRun makes the client collect changes instead of making them, if the command has --dry-run.
func (c *recordingCLI) StartDryRun(cmd *cobra.Command) bool {
	dry, err := cmd.Flags().GetBool(flagDryRun)
	if err != nil || !dry {
		return false
	}
	c.mute = true
	c.recorder().plan = &planRequest{}
	return true
}

// PrintPlan asks the daemon for the result of the collected changes, and prints it.
func (c *recordingCLI) PrintPlan(ctx context.Context) error {
	// With the version, the daemon drops the same fields as from a real request.
	return printDryRun(ctx, c, "/v"+c.Client().ClientVersion()+"/miniswarm/plan", c.recorder().plan)
}

func printDryRun(ctx context.Context, rc *recordingCLI, path string, request any) error {
	rc.mute = false
	rec := rc.recorder()
	body, err := json.Marshal(request)
	if value, ok := errors.AsType[*json.UnsupportedValueError](err); ok { // NaN or infinity; a spec has no other floats
		return fmt.Errorf("invalid max-failure-ratio %s: use a number from 0 to 1", value.Str)
	}
	if err != nil {
		return fmt.Errorf("cannot encode the request for a dry run: %w; %s", err, advice.ReportBug)
	}
	answer, err := daemonclient.Do(ctx, rec.APIClient, http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return adviseUpgrade(err)
	}
	var plan struct{ Text string }
	if err := json.Unmarshal(answer, &plan); err != nil {
		return daemonclient.AdviseVersions(fmt.Errorf("cannot read the daemon's answer to the dry run: %w", err))
	}
	_, err = fmt.Fprintln(rc.Out(), strings.TrimRight(plan.Text, "\n"))
	return err
}

// adviseUpgrade adds what to do if the daemon does not know a route.
func adviseUpgrade(err error) error {
	if !apierror.NoSuchRoute.Caused(err) {
		return err
	}
	return advice.Add(err, "This manager or the leader is too old for this command. Upgrade miniswarm on the managers.")
}
