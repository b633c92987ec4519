package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// escapeCodes clears the screen in two ways, sets the title, overwrites the line and turns the text around.
const escapeCodes = "\x1b[2J\u009b2J\x1b]0;TITLE\a\r\u202eEND"

// serveEscapeCodes serves a cluster that has escape codes wherever people and containers choose a text.
func serveEscapeCodes(t *testing.T) (host string) {
	t.Helper()
	dir := t.TempDir()
	f := startFake(t, dir)
	labels := map[string]string{"k": escapeCodes, "com.docker.stack.namespace": "s"}
	f.member, f.nodes[0].Spec.Labels, f.nodes[0].Description.Hostname = true, labels, escapeCodes
	for name, stack := range map[string]string{"web": "s", "other": escapeCodes} {
		f.services = append(f.services, swarm.Service{ID: name + "id", Spec: swarm.ServiceSpec{
			Annotations: swarm.Annotations{
				Name: name, Labels: map[string]string{"k": escapeCodes, "com.docker.stack.namespace": stack},
			},
			TaskTemplate: swarm.TaskSpec{
				ContainerSpec: &swarm.ContainerSpec{Image: "fails"},
				RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone},
			},
			Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		}, UpdateStatus: &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: escapeCodes}})
	}
	named := swarm.Annotations{Name: "x", Labels: labels}
	f.secrets = []swarm.Secret{{ID: "x", Spec: swarm.SecretSpec{Annotations: named}}}
	f.configs = []swarm.Config{{ID: "x", Spec: swarm.ConfigSpec{Annotations: named, Data: []byte(escapeCodes)}}}
	f.networks = []network.Summary{{ID: "x", Name: "x", Driver: escapeCodes, Scope: "swarm"}}

	rest := f.routes()
	quoted, _ := json.Marshal(escapeCodes)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := json.NewEncoder(w).Encode
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/events"):
			_ = response(events.Message{Actor: events.Actor{Attributes: labels}})
		case strings.HasSuffix(path, "/doctor"):
			_ = response(problems.Report{Hostname: escapeCodes, Findings: []problems.Finding{
				problems.Warn("tasks", escapeCodes, "%s", escapeCodes),
			}})
		case strings.HasSuffix(path, "/explain"), strings.HasSuffix(path, "/plan"):
			_ = response(map[string]string{"Text": escapeCodes})
		case strings.HasSuffix(path, "/logs"):
			details := "com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t "
			fmt.Fprintln(stdcopy.NewStdWriter(w, stdcopy.Stdout), details+escapeCodes)
		case strings.HasSuffix(path, "/tasks"):
			tasks := httptest.NewRecorder()
			r.URL.RawQuery = "" // the fake has no tasks for a node
			rest.ServeHTTP(tasks, r)
			const usualError = `"task: non-zero exit (1)"`
			_, _ = io.WriteString(w, strings.ReplaceAll(tasks.Body.String(), usualError, string(quoted)))
		default:
			rest.ServeHTTP(w, r)
		}
	})}
	socket := filepath.Join(dir, "e.sock")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close(); <-done })
	return "unix://" + socket
}

// expectText checks that output shows the escape codes, as text.
func expectText(t *testing.T, output string) {
	t.Helper()
	if strings.ContainsAny(output, "\x1b\u009b\a\r\u202e") || !strings.Contains(output, `]0;TITLE\u0007`) {
		t.Errorf("the escape codes are not shown as text: %q", output)
	}
}

func TestEscapeCodesStayText(t *testing.T) {
	const node = "node000000000000000000001"
	for _, line := range []string{
		"service ls", "service ps --no-trunc web", "service ps --no-trunc --format {{.Error}} web",
		"service inspect --pretty web", "service inspect --format pretty web", "service explain web",
		"service scale --dry-run web=2", "service update --force web",
		"service create --name new --restart-condition none fails",
		"stack ls", "stack ps --no-trunc s", "stack services s",
		"node ls", "node ps --no-trunc " + node, "node inspect --pretty " + node,
		"secret inspect --pretty x", "secret ls --format {{.Labels}}", "config inspect --pretty x", "network ls",
		"doctor", "events",
	} {
		t.Run(line, func(t *testing.T) {
			_, out, errs := callAt(t, serveEscapeCodes(t), strings.Fields(line)...)
			expectText(t, out+errs)
		})
	}
}

func TestJSONKeepsEscapeCodes(t *testing.T) {
	host := serveEscapeCodes(t)
	want, _ := json.Marshal(escapeCodes)
	for _, line := range []string{
		"service inspect web", "service inspect --format json web", "secret inspect x", "network ls --format json",
		"doctor --format json", "events --format json",
	} {
		_, out, _ := callAt(t, host, strings.Fields(line)...)
		expectText(t, out)
		var value any
		err := json.Unmarshal([]byte(out), &value)
		if again, _ := json.Marshal(value); err != nil || !strings.Contains(string(again), string(want)) {
			t.Errorf("%s lacks the true value (%v): %s", line, err, out)
		}
	}
}

func TestDataKeepsEscapeCodes(t *testing.T) {
	host := serveEscapeCodes(t)
	for _, args := range [][]string{
		{"service", "logs", "--raw", "web"},
		{"stack", "logs", "--raw", "s"},
		{"config", "inspect", "--format", `{{printf "%s" .Spec.Data}}`, "x"},
	} {
		if _, out, errs := callAt(t, host, args...); out != escapeCodes+"\n" {
			t.Errorf("%s: %q %q", args, out, errs)
		}
	}
}
