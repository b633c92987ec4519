package main

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestServiceListNamesPausedUpdates(t *testing.T) {
	f := startFake(t, t.TempDir())
	f.member = true
	host := "unix://" + f.socket
	for _, name := range []string{"web", "back", "fine"} {
		code, _, errs := callAt(t, host, "service", "create", "--detach", "--quiet",
			"--label", "com.docker.stack.namespace=of-"+name, "--name", name, "image:1")
		if code != 0 {
			t.Fatal(errs)
		}
	}
	f.services[0].UpdateStatus = &swarm.UpdateStatus{
		State:   swarm.UpdateStatePaused,
		Message: "update paused due to failure or early termination of task abc",
	}
	f.services[1].UpdateStatus = &swarm.UpdateStatus{
		State:   swarm.UpdateStateRollbackPaused,
		Message: "no previous specification",
	}
	f.services[2].UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateCompleted, Message: "update completed"}

	code, table, said := callAt(t, host, "service", "ls")
	want := "web: update paused due to failure or early termination of task abc\n" +
		"  To see why:               miniswarm service ps web\n" +
		"  To undo the update:       miniswarm service rollback web\n" +
		"  To continue the update:   miniswarm service update web\n" +
		"back: rollback paused: no previous specification\n" +
		"  To see why:               miniswarm service ps back\n" +
		"  To continue the rollback: miniswarm service update back\n"
	if code != 0 || said != want || strings.Count(table, "\n") != 4 || strings.Contains(table, "paused") {
		t.Errorf("code %d, table:\n%s\nstderr:\n%s\nwant:\n%s", code, table, said, want)
	}
	for _, args := range [][]string{
		{"-q"}, {"--quiet"}, {"--format", "{{.Name}}"}, {"--format", "json"}, {"--format", "table {{.Name}}"},
	} {
		code, _, said := callAt(t, host, append([]string{"service", "ls"}, args...)...)
		if code != 0 || said != "" {
			t.Errorf("service ls %v: code %d, stderr %q", args, code, said)
		}
	}
	if code, _, said := callAt(t, host, "stack", "services", "of-back"); code != 0 ||
		!strings.HasPrefix(said, "back: rollback paused") || strings.Contains(said, "web") {
		t.Errorf("stack services: code %d, stderr %q", code, said)
	}
	f.member = false
	if code, _, said := callAt(t, host, "service", "ls"); code == 0 || strings.Contains(said, "paused") {
		t.Errorf("without a cluster: code %d, %q", code, said)
	}
}

// The error of a paused update has the error of the task that made it pause.
func TestPausedUpdateNamesTheTaskError(t *testing.T) {
	for image, why := range map[string]string{
		"fails:1":     "failed: task: non-zero exit (1)",
		"completes:1": "exited with code 0",
	} {
		f := startFake(t, t.TempDir())
		f.member = true
		host := "unix://" + f.socket
		if code, _, errs := callAt(t, host, "service", "create", "--detach", "--name", image[:4], "any"); code != 0 {
			t.Fatal(errs)
		}
		svc := &f.services[len(f.services)-1]
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		svc.UpdateStatus.Message = "update paused due to failure or early termination of task " + taskID(1, f.version+1)
		code, out, errs := callAt(t, host, "service", "update", "--image", image, image[:4])
		if code != exitFailed || strings.Contains(out, "exit") ||
			!strings.Contains(errs, "update paused; "+image[:4]+".1 on vm1 "+why+"\n") {
			t.Errorf("%s: code %d, %s", image, code, errs)
		}
	}
}
