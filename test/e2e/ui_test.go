package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/gjson"
)

// The server of "miniswarm ui" follows a real cluster, explains it and changes it. Package ui tests the page itself.
func TestUI(t *testing.T) {
	c := sharedCluster(t)
	address := c.startUI(t, "vm1", "--allow-changes")
	// expect repeats a request until a part of its response contains a text, and returns the response.
	expect := func(path, body, part, text string) (reply gjson.Result) {
		t.Helper()
		eventually(t, path, stepTimeout, func() (err error) {
			reply, err = askUI(t, address+"api/"+path, body)
			if err == nil && !strings.Contains(reply.Get(part).String(), text) {
				return fmt.Errorf("%s lacks %q: %s", part, text, reply.Raw)
			}
			return err
		})
		return reply
	}
	live := func(view string) string { return "sources/live/" + view + "?step=1000000" }

	expect(live("map"), "", "managers.0.leader", "true")
	c.miniswarm(t, "vm1", "service", "create", "-d", "--name", "web", "-e", "PASSWORD=kept", c.prime+":1")
	service := expect(live("map"), "", "totals.running", "1").Get("services.0.id").String()
	const scale = `{"kind": "scale", "service": "web", "replicas": "2"}`
	foreseen := expect(live("preview"), scale, "answer", "1 replica would start.").Get("moves.0.to").String()
	expect(live("apply"), scale, "@this", "web is scaled to 2")
	task := expect(live("find")+"&text=web.2", "", "0.kind", "task").Get("0.id").String()
	node := expect(live("task")+"&id="+task, "", "answer", "web.2 went to "+foreseen).Get("task.nodeID").String()
	expect("logs?kind=service&id="+service, "", "lines", "web.2 | time=")
	expect("logs?kind=task&search=TIME&id="+task, "", "lines.0", "time=")
	expect("load?nodes="+node, "", "nodes.@values.#(memory>0)#|#(cpu>=0)", "memory")
	expect("charts?minutes=5&kind=service&id="+service, "", "marks.0.text", "web scaled from 1 to 2")
	expect("charts?minutes=5&kind=task&id="+task, "", "charts.#.title", "Memory")
	expect("charts?minutes=5&kind=node&id="+node, "", "charts.#.title", "Free disk")

	// The page only sees masked values. They must not end up in the service.
	s, _, err := c.swarm("vm1").ServiceInspectWithRaw(t.Context(), "web", swarm.ServiceInspectOptions{})
	if err != nil || !slices.Contains(s.Spec.TaskTemplate.ContainerSpec.Env, "PASSWORD=kept") {
		t.Errorf("after scaling, the service has %+v (%v)", s.Spec.TaskTemplate.ContainerSpec, err)
	}
}

// startUI runs "miniswarm ui" until the test ends, and returns its address.
func (c *testCluster) startUI(t *testing.T, host string, flags ...string) string {
	cmd := exec.CommandContext(t.Context(), c.binary,
		append([]string{"-H", c.swarm(host).DaemonHost(), "ui"}, flags...)...)
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed the command
	address, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatalf("read the address: %v", err)
	}
	return strings.TrimSpace(address)
}

// askUI posts a body, or sends a GET request if the body is empty.
func askUI(t *testing.T, url, body string) (gjson.Result, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return gjson.Result{}, err
	}
	resp, err := newConnections.Do(req)
	if err != nil {
		return gjson.Result{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return gjson.Result{}, fmt.Errorf("%s: %s", resp.Status, text)
	}
	return gjson.ParseBytes(text), err
}
