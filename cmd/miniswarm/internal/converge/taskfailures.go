package converge

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// taskFailures prints why tasks failed while a command waits for their service. Docker's progress display does not
// show the error, or nothing at all if the next task has started already.
type taskFailures struct {
	service string    // its name
	since   time.Time // by the managers' clock; earlier failures are not about this command
}

// print shows the error of the task that failed last.
func (f *taskFailures) print(tasks []swarm.Task, out *progressPrinter) {
	var last *swarm.Task
	for i := range tasks {
		t := &tasks[i]
		if !tasklist.HasEnded(t.Status.State) || t.Status.Err == "" || t.UpdatedAt.Before(f.since) {
			continue
		}
		if last == nil || last.UpdatedAt.Before(t.UpdatedAt) {
			last = t
		}
	}
	if last == nil {
		return
	}
	name := fmt.Sprintf("%s.%d", f.service, last.Slot)
	if last.Slot == 0 {
		name = f.service
	}
	if last.NodeID != "" {
		name += " on " + out.nodeName(last.NodeID)
	}
	out.failure(name, withTaskAdvice(f.service, last.Status.Err))
}

// taskAdvice says what to do about frequent errors of tasks. The first row that fits counts; %s is the service.
var taskAdvice = []struct {
	code   *statuscode.Code
	advice string
}{
	// It comes first, because the error has the check's output, which may be any text.
	{statuscode.Unhealthy, "it failed its health check; if it only starts slowly, raise healthcheck.start_period " +
		"or --health-start-period; for the program's own output, run 'miniswarm service logs %s'"},
	{statuscode.ReadyTimeout, "to see the output, run 'miniswarm service logs %s'; " +
		"if it only needs more time, raise --update-ready-timeout, or the label miniswarm.update.ready-timeout; " +
		"if this is intended, set it to off"},
	{statuscode.PullRefused, "check the image's name; for a private image, run 'docker login', then use " +
		"--with-registry-auth with 'service create', 'service update', or 'stack deploy'"},
	{statuscode.NoBindSource, "the path must exist on every node; a named volume needs no path"},
	{statuscode.OverMemoryLimit, "raise --limit-memory, or deploy.resources.limits.memory in a Compose file"},
	{statuscode.NodeOutOfMemory, "to keep memory free for it, set --reserve-memory"},
	{statuscode.NonZeroExit, "to see the output, run 'miniswarm service logs %s'"},
}

// withTaskAdvice adds to the error of a task what to do about it, if that is known.
func withTaskAdvice(service, text string) string {
	text = strings.TrimSpace(text)
	for _, a := range taskAdvice {
		if a.code.In(text) {
			return text + " (" + strings.ReplaceAll(a.advice, "%s", service) + ")"
		}
	}
	return text
}

// withTaskError adds the error of the failed task to a text about a paused update.
func withTaskError(ctx context.Context, cl client.APIClient, text string) string {
	id := statuscode.TaskFailed.Object(text)
	if id == "" {
		return text
	}
	t, _, err := cl.TaskInspectWithRaw(ctx, id)
	switch {
	case err != nil: // the task history does not have it any more
		return text
	case t.Status.Err != "":
		return text + ": " + strings.TrimSpace(t.Status.Err)
	case t.Status.State == swarm.TaskStateComplete:
		return text + ", which exited with code 0; its command must keep running"
	}
	return text + ", which ended by itself too soon, without an error message"
}

// explainPausedUpdate adds the error of the failed task to an error about a paused update.
func explainPausedUpdate(ctx context.Context, cl client.APIClient, err error) error {
	if err == nil {
		return nil
	}
	if text := withTaskError(ctx, cl, err.Error()); text != err.Error() {
		return fmt.Errorf("%w%s", err, strings.TrimPrefix(text, err.Error()))
	}
	return err
}
