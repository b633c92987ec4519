package converge

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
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

// taskAdvice says what to do about frequent errors of tasks. Text is a part of the error; %s stands for the service.
var taskAdvice = []struct{ text, advice string }{
	{"bind source path does not exist", "the path must exist on every node; a named volume needs no path"},
	{"unhealthy container", "it failed its health check; to see the output, run 'miniswarm service logs %s'"},
	{"out of memory (limit", "raise --limit-memory, or deploy.resources.limits.memory in a Compose file"},
	{"out of memory on", "to keep memory free for it, set --reserve-memory"},
	{"non-zero exit", "to see the output, run 'miniswarm service logs %s'"},
}

// registryRefusal matches the ways in which engines and registries refuse a pull without valid credentials.
var registryRefusal = regexp.MustCompile(`(?i)no basic auth credentials|pull access denied|failed to authorize|` +
	`authentication required|401 Unauthorized|403 Forbidden|[:(] ?(unauthorized|denied)\b`)

// withTaskAdvice adds to the error of a task what to do about it, if that is known.
func withTaskAdvice(service, text string) string {
	text = strings.TrimSpace(text)
	if registryRefusal.MatchString(text) {
		return text + " (check the image's name; for a private image, run 'docker login', then use " +
			"--with-registry-auth with 'service create', 'service update', or 'stack deploy')"
	}
	for _, a := range taskAdvice {
		if strings.Contains(text, a.text) {
			return text + " (" + strings.ReplaceAll(a.advice, "%s", service) + ")"
		}
	}
	return text
}

// failedTask finds the task that made the daemon pause an update.
var failedTask = regexp.MustCompile(`failure or early termination of task (\w+)`)

// withTaskError adds the error of the failed task to a text about a paused update.
func withTaskError(ctx context.Context, cl client.APIClient, text string) string {
	m := failedTask.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	t, _, err := cl.TaskInspectWithRaw(ctx, m[1])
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
