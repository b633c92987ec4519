package converge

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// logsTimeout limits the reading of output for a report.
const logsTimeout = 5 * time.Second

// OutputPrefix begins the lines of an error that quote a container.
const OutputPrefix = "  | "

const (
	// An excerpt is chosen from the last tailLines of a container's output, each cut to tailColumns.
	tailLines   = 300
	tailColumns = 500
	// maxOutputs limits how many services are quoted for a failure that none of them is known to have caused.
	maxOutputs = 4
)

// taskOutput quotes an excerpt of what a task's container wrote. It returns nil if there is nothing.
func taskOutput(ctx context.Context, cl client.APIClient, t swarm.Task) (quoted []string) {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout) // a rollback may be waiting
	defer cancel()
	// Docker's route leaves out a task that is still starting.
	query := url.Values{"stdout": {"1"}, "stderr": {"1"}, "tail": {strconv.Itoa(tailLines)}}
	logs, err := daemonclient.Get(ctx, cl, api.TaskLogs.URL(query, t.ID))
	if err != nil {
		return nil
	}
	var text bytes.Buffer
	_, _ = stdcopy.StdCopy(&text, &text, bytes.NewReader(logs)) // the lines before an error are still worth showing
	var lines []string
	for line := range strings.Lines(text.String()) {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, fmt.Sprintf("%.*s", tailColumns, screen.WithoutControls(line)))
		}
	}
	for _, line := range excerpt(lines) {
		quoted = append(quoted, OutputPrefix+line)
	}
	return quoted
}

// WithOutput adds to err the output of one running replica of each service that has changed. If none has, it takes the
// services with the given names.
func (r *Rollout) WithOutput(ctx context.Context, err error, names []string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), logsTimeout)
	defer cancel()
	suspects := r.filter(func(f *trackedService) bool { return !f.Unchanged })
	if len(suspects) == 0 {
		suspects = r.filter(func(f *trackedService) bool { return slices.Contains(names, f.Name) })
	}
	quoted := 0
	for _, f := range slices.Backward(suspects) { // those that depend on others are closer to the visitors
		tasks, _ := tasklist.Get(ctx, r.w.Client, "service", f.ID) // err matters more
		i := slices.IndexFunc(tasks, isRunning)
		if i < 0 || quoted == maxOutputs {
			continue
		}
		if output := taskOutput(ctx, r.w.Client, tasks[i]); output != nil {
			err = advice.Add(err, "Output of %s:\n%s", f.Name, strings.Join(output, "\n"))
			quoted++
		}
	}
	return err
}

func isRunning(t swarm.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning
}
