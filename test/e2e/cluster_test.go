package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// Swarm's tools find the containers of services by these labels. miniswarm sets the same ones.
const (
	serviceLabel = "com.docker.swarm.service.name"
	taskLabel    = "com.docker.swarm.task.id"
)

// stepTimeout only ends a wait that hangs. On an idle machine most waits take a second or two.
const stepTimeout = 90 * time.Second

// testCluster is a lab with a cluster on some of its hosts.
type testCluster struct {
	*lab.Lab
	binary string // the miniswarm command
	hosts  []lab.Host
	// managers and workers are hosts in the cluster; spare hosts belong to no cluster.
	managers, workers, spare []string
	// downgraded hosts have run an earlier release.
	downgraded []string
	// prime and witness are images. Tags 1 and 2 are two versions for updates; h1 and h2 are the same versions with a
	// health check.
	prime, witness string
	// env is added to the environment of commands that run in the hosts; see withEnv.
	env []string
	// read is the number of bytes of each daemon's log that were already searched for panics.
	read map[string]int64
	// clean is the lastingState of a shared cluster before its first test.
	clean lastingState
	// dataPathFlags are for the commands that make a host a node.
	dataPathFlags []string
}

// createCluster creates the cluster with 'miniswarm init' and the join command that it prints.
func (c *testCluster) createCluster(t *testing.T) {
	t.Helper()
	args := []string{"init", "--advertise-addr", "eth0"}
	if encryptShared {
		args = append(args, "--encrypt")
	}
	out := c.miniswarm(t, "vm1", args...)
	id := between(out, "Swarm initialized: current node (", ") is now a manager.")
	if len(id) != 25 {
		t.Errorf("init prints no node id of 25 characters:\n%s", out)
	}
	_, line, _ := strings.Cut(out, "\n    miniswarm ")
	line, _, _ = strings.Cut(line, "\n")
	for _, w := range c.workers {
		got := strings.TrimSpace(c.miniswarm(t, w, c.joinFor(w, strings.Fields(line)...)...))
		if got != "This node joined a swarm as a worker." {
			t.Errorf("join on %s printed: %s", w, got)
		}
	}
	c.waitAllReady(t)
}

// joinFor completes a join command for a host. Up to 0.9, it cannot choose between two interfaces.
func (c *testCluster) joinFor(host string, command ...string) []string {
	if slices.Contains(c.downgraded, host) {
		return slices.Insert(command, 1, "--advertise-addr", "eth0")
	}
	return command
}

// withDataPath completes the command init, join or recover.
func (c *testCluster) withDataPath(command ...string) []string {
	return slices.Insert(command, 1, c.dataPathFlags...)
}

// waitAllReady waits until every node of the cluster is Ready and Active.
func (c *testCluster) waitAllReady(t *testing.T) {
	t.Helper()
	eventually(t, "nodes are Ready", stepTimeout, func() error { return c.checkReady(t.Context()) })
}

func (c *testCluster) checkReady(ctx context.Context) error { return c.checkReadyOn(ctx, c.leader()) }

func (c *testCluster) checkReadyOn(ctx context.Context, manager string) error {
	nodes, err := c.swarm(manager).NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	ready := 0
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			ready++
		}
	}
	if want := len(c.managers) + len(c.workers); ready != want || len(nodes) != want {
		return fmt.Errorf("%d of %d nodes are Ready and Active; %d are known", ready, want, len(nodes))
	}
	return nil
}

// waitReconnected waits until restarted daemons have a session with the leader and have applied their routes. The list
// of nodes does not show that: a node stays Ready throughout its grace period.
func (c *testCluster) waitReconnected(t *testing.T, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		eventually(t, host+" has reconnected", stepTimeout, func() error { return c.checkReconnected(t.Context(), host) })
	}
}

func (c *testCluster) checkReconnected(ctx context.Context, host string) error {
	_, err := fetchBody(ctx, c.swarm(host).HTTPClient(), http.MethodGet, "http://"+client.DummyHost+"/readyz", nil)
	return err
}

// allowSilence lets nodes be silent for a minute before they are set Down, until the test ends. It is for tests about a
// node that is back within the grace period: with the default of three seconds, they would assert how fast the machine
// restarts a daemon. The dispatcher's tests check the period itself, on virtual time.
func (c *testCluster) allowSilence(t *testing.T) {
	t.Helper()
	c.miniswarm(t, c.leader(), "update", "--dispatcher-heartbeat", "20s")
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		defer cancel()
		if out, err := c.Output(ctx, c.leader(), c.binary, "update", "--dispatcher-heartbeat", "1s"); err != nil {
			t.Errorf("reset the heartbeat to the default: %v %s", err, out)
		}
	})
}

// leader returns a manager whose daemon runs without an injected fault. It need not lead: every manager responds to
// every request.
func (c *testCluster) leader() string {
	for _, m := range c.managers {
		if h, err := c.Host(m); err == nil && h.Daemon && !h.Cut && len(h.Faults) == 0 {
			return m
		}
	}
	return c.managers[0]
}

// restore starts every host and daemon again, removes the objects that a test has created, and waits until their
// containers are gone. It returns an error if something cannot be removed.
func (c *testCluster) restore(ctx context.Context) error {
	for _, h := range c.hosts {
		now, err := c.Host(h.Name)
		if err != nil {
			return err
		}
		if now.Cut {
			err = c.Heal(ctx, h.Name)
		}
		if err := errors.Join(err, c.Start(ctx, h.Name)); err != nil {
			return err
		}
	}
	api := c.swarm(c.leader())
	if err := wait.Within(ctx, stepTimeout, func() error { return c.activate(ctx) }); err != nil {
		return fmt.Errorf("nodes: %w", err)
	}
	services, err := api.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return err
	}
	for _, s := range services {
		if err := api.ServiceRemove(ctx, s.ID); err != nil {
			return err
		}
	}
	secrets, err := api.SecretList(ctx, swarm.SecretListOptions{})
	if err != nil {
		return err
	}
	for _, s := range secrets {
		if err := api.SecretRemove(ctx, s.ID); err != nil {
			return err
		}
	}
	configs, err := api.ConfigList(ctx, swarm.ConfigListOptions{})
	if err != nil {
		return err
	}
	for _, f := range configs {
		if err := api.ConfigRemove(ctx, f.ID); err != nil {
			return err
		}
	}
	if err := wait.Within(ctx, stepTimeout, func() error { return c.removeServices(ctx) }); err != nil {
		return fmt.Errorf("left over: %w", err)
	}
	if err := wait.Within(ctx, stepTimeout, func() error { return c.removeVolumes(ctx) }); err != nil {
		return fmt.Errorf("left over: %w", err)
	}
	return nil
}

// removeVolumes removes the volumes that the cluster knows, which would draw the replicas of later tests to their
// nodes.
// It returns an error unless there were none.
func (c *testCluster) removeVolumes(ctx context.Context) error {
	out, err := c.Output(ctx, c.leader(), c.binary, "volume", "ls", "--format", "{{.Name}} {{.Hostname}} {{.State}}")
	errs := []error{err}
	for line := range strings.Lines(out) {
		var name, node, state string
		if _, err := fmt.Sscan(line, &name, &node, &state); err != nil {
			return fmt.Errorf("the list of volumes has the line %q: %w", line, err)
		}
		argv := []string{c.binary, "volume", "rm", "--force", "--node", node, name}
		if state != "current" {
			argv = append(argv, "--"+state)
		}
		_, err := c.Output(ctx, c.leader(), argv...)
		errs = append(errs, fmt.Errorf("volume %s on %s", name, node), err)
	}
	return errors.Join(errs...)
}

// activate makes every node Active. It returns an error unless all nodes are Ready.
func (c *testCluster) activate(ctx context.Context) error {
	api := c.swarm(c.leader())
	nodes, err := api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.Spec.Availability != swarm.NodeAvailabilityActive {
			activate := func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive }
			if err := c.updateNode(ctx, n.ID, activate); err != nil {
				return err
			}
		}
	}
	return c.checkReady(ctx)
}

// updateNode changes the spec of the node with a name or id.
func (c *testCluster) updateNode(ctx context.Context, node string, change func(*swarm.NodeSpec)) error {
	api := c.swarm(c.leader())
	return wait.Update(ctx, func() error {
		n, _, err := api.NodeInspectWithRaw(ctx, node)
		if err != nil {
			return err
		}
		change(&n.Spec)
		return api.NodeUpdate(ctx, n.ID, n.Version, n.Spec)
	})
}

// removeServices removes the networks. It returns an error while a network is in use, or while an engine has a
// container or file of a service.
func (c *testCluster) removeServices(ctx context.Context) error {
	api := c.swarm(c.leader())
	networks, err := api.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("scope", "swarm"))})
	if err != nil {
		return err
	}
	for _, n := range networks {
		if n.Ingress {
			continue
		}
		if err := api.NetworkRemove(ctx, n.ID); err != nil {
			return err
		}
	}
	for _, h := range c.hosts {
		if files, err := c.taskFiles(ctx, h.Name); err != nil || files != "" {
			return fmt.Errorf("files of tasks on %s: %q, %w", h.Name, files, err)
		}
		all, err := c.taskContainers(ctx, h.Name, true)
		if err != nil {
			return err
		}
		for _, one := range all {
			return fmt.Errorf("container %s (%s) on %s", one.Names[0], one.State, h.Name)
		}
	}
	return nil
}

// checkUndamaged searches what the daemons have logged since the last call for panics and data races.
func (c *testCluster) checkUndamaged() error {
	var errs []error
	for _, h := range c.hosts {
		data, err := os.ReadFile(h.DaemonLog)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		fresh := data[min(c.read[h.Name], int64(len(data))):]
		c.read[h.Name] = int64(len(data))
		for _, bad := range []string{"panic", "fatal error:", "DATA RACE"} {
			if at := bytes.Index(fresh, []byte(bad)); at >= 0 {
				errs = append(errs, fmt.Errorf("the daemon of %s: %s", h.Name, fresh[at:min(at+4000, len(fresh))]))
			}
		}
	}
	return errors.Join(errs...)
}

// showLogs prints the last lines of the daemons' logs.
func (c *testCluster) showLogs(t *testing.T) {
	for _, h := range c.hosts {
		data, err := os.ReadFile(h.DaemonLog)
		if err != nil {
			t.Log(err)
			continue
		}
		var lines []string
		for line := range strings.Lines(string(data)) {
			if strings.Contains(line, " level=") { // leave out goroutine dumps
				lines = append(lines, line)
			}
		}
		t.Logf("==> daemon of %s\n%s", h.Name, strings.Join(lines[max(0, len(lines)-60):], ""))
	}
}

// taskContainers lists the running containers of services on a host's engine. With all, it includes those that do not
// run.
func (c *testCluster) taskContainers(ctx context.Context, host string, all bool) ([]container.Summary, error) {
	return c.engine(host).ContainerList(ctx, container.ListOptions{
		All:     all,
		Filters: filters.NewArgs(filters.Arg("label", taskLabel)),
	})
}

// swarm returns a client of a host's miniswarm daemon, engine one of its Docker Engine.
func (c *testCluster) swarm(host string) *client.Client  { return c.dial(host, true) }
func (c *testCluster) engine(host string) *client.Client { return c.dial(host, false) }

func (c *testCluster) dial(host string, daemon bool) *client.Client {
	h, err := c.Host(host)
	socket := h.EngineSocket
	if daemon {
		socket = h.DaemonSocket
	}
	if err != nil {
		socket = "/nonexistent/" + host // the first request fails with this path
	}
	// Every request has a connection of its own: the next fault then breaks no idle connection, and no daemon has to
	// keep one. If a daemon hangs, the request fails in the end, even if the caller sets no time limit.
	short := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: stepTimeout}}
	cl, err := client.NewClientWithOpts(client.WithHTTPClient(short), client.WithHost("unix://"+socket),
		client.WithAPIVersionNegotiation())
	if err != nil {
		panic(err) // cannot happen: the address is well-formed
	}
	return cl
}

// withEnv returns the same cluster for commands that have these variables (NAME=value) in their environment.
func (c *testCluster) withEnv(env ...string) *testCluster {
	also := *c
	also.env = append(slices.Clone(c.env), env...)
	return &also
}

// Output runs a command inside a host and returns what it printed.
func (c *testCluster) Output(ctx context.Context, host string, argv ...string) (string, error) {
	if len(c.env) > 0 {
		argv = slices.Concat([]string{"env"}, c.env, argv)
	}
	return c.Lab.Output(ctx, host, argv...)
}

// runOn is like Output, but ends the test if the command fails.
func (c *testCluster) runOn(t *testing.T, host string, argv ...string) string {
	t.Helper()
	out, err := c.Output(t.Context(), host, argv...)
	if err != nil {
		t.Fatalf("%s: %s: %v\n%s", host, strings.Join(argv, " "), err, out)
	}
	return out
}

// miniswarm runs the miniswarm command inside a host and returns its output. If the command fails, the test ends.
func (c *testCluster) miniswarm(t *testing.T, host string, args ...string) string {
	t.Helper()
	out, err := c.tryMiniswarm(t, host, args...)
	if err != nil {
		t.Fatalf("miniswarm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (c *testCluster) tryMiniswarm(t *testing.T, host string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	return c.Output(ctx, host, append([]string{c.binary}, args...)...)
}

// docker runs the stock docker command inside a host against the miniswarm daemon and returns its output. If the
// command fails, the test ends.
func (c *testCluster) docker(t *testing.T, host string, args ...string) string {
	t.Helper()
	out, err := c.tryDocker(t, host, args...)
	if err != nil {
		t.Fatalf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (c *testCluster) tryDocker(t *testing.T, host string, args ...string) (out string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	// Docker's commands read an object and write it back, and fail if the leader has changed it in between.
	err = wait.Update(ctx, func() (err error) {
		out, err = c.Output(ctx, host, append([]string{"docker", "-H", "unix:///run/miniswarm.sock"}, args...)...)
		return err
	})
	return out, err
}

// replica is a running container of a service, as its engine reports it.
type replica struct {
	host, id, name, image, task string
	started                     string
}

// replicas lists the running containers of a service on all hosts whose engine runs, sorted by host and name.
func (c *testCluster) replicas(t *testing.T, service string) []replica {
	t.Helper()
	all, err := c.tryReplicas(t.Context(), service)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func (c *testCluster) tryReplicas(ctx context.Context, service string) ([]replica, error) {
	var all []replica
	for _, h := range c.hosts {
		if now, err := c.Host(h.Name); err != nil || !now.Engine {
			continue
		}
		list, err := c.engine(h.Name).ContainerList(ctx, container.ListOptions{
			Filters: filters.NewArgs(filters.Arg("label", serviceLabel+"="+service)),
		})
		if err != nil {
			return nil, fmt.Errorf("containers of %s: %w", h.Name, err)
		}
		for _, one := range list {
			d, err := c.engine(h.Name).ContainerInspect(ctx, one.ID)
			if errdefs.IsNotFound(err) {
				continue // removed since it was listed
			}
			if err != nil {
				return nil, fmt.Errorf("containers of %s: %w", h.Name, err)
			}
			all = append(all, replica{
				host:    h.Name,
				id:      d.ID,
				name:    strings.TrimPrefix(d.Name, "/"),
				image:   d.Config.Image,
				task:    d.Config.Labels[taskLabel],
				started: d.State.StartedAt,
			})
		}
	}
	slices.SortFunc(all, func(a, b replica) int { return strings.Compare(a.host+" "+a.name, b.host+" "+b.name) })
	return all, nil
}

// waitRunning waits until a service has exactly n tasks and n containers, and every task runs in one of them.
func (c *testCluster) waitRunning(t *testing.T, service string, n int) []replica {
	t.Helper()
	var all []replica
	eventually(t, fmt.Sprintf("%s runs %d replicas", service, n), stepTimeout, func() (err error) {
		all, err = c.checkConverged(t.Context(), service, n)
		return err
	})
	return all
}

func (c *testCluster) checkConverged(ctx context.Context, service string, n int) ([]replica, error) {
	tasks, err := c.tasks(ctx, service)
	if err != nil {
		return nil, err
	}
	all, err := c.tryReplicas(ctx, service)
	if err != nil {
		return nil, err
	}
	live := map[string]bool{}
	for _, task := range tasks {
		if task.Status.State == swarm.TaskStateRunning {
			live[task.ID] = true
		}
	}
	if len(all) != n || len(tasks) != n || len(live) != n {
		return nil, fmt.Errorf("%d containers, %d tasks, %d of them running", len(all), len(tasks), len(live))
	}
	for _, r := range all {
		if !live[r.task] {
			return nil, fmt.Errorf("container %s on %s belongs to no running task", r.name, r.host)
		}
	}
	return all, nil
}

// checkContainers returns an error if a container of a service belongs to no task on its host, or if it runs though its
// task should not (I10).
func (c *testCluster) checkContainers(ctx context.Context) error {
	api := c.swarm(c.leader())
	nodes, err := api.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return err
	}
	tasks, err := api.TaskList(ctx, swarm.TaskListOptions{})
	if err != nil {
		return err
	}
	hostname, known := map[string]string{}, map[string]swarm.Task{}
	for _, n := range nodes {
		hostname[n.ID] = n.Description.Hostname
	}
	for _, task := range tasks {
		known[task.ID] = task
	}
	for _, h := range c.hosts {
		if now, err := c.Host(h.Name); err != nil || !now.Engine {
			continue
		}
		list, err := c.taskContainers(ctx, h.Name, true)
		if err != nil {
			return err
		}
		for _, one := range list {
			task, ok := known[one.Labels[taskLabel]]
			switch {
			case !ok:
				return fmt.Errorf("container %s (%s) on %s belongs to no task", one.Names[0], one.State, h.Name)
			case hostname[task.NodeID] != h.Name:
				return fmt.Errorf("container %s (%s) on %s belongs to a task of %s", one.Names[0], one.State, h.Name,
					hostname[task.NodeID])
			case one.State == "running" && task.DesiredState != swarm.TaskStateRunning &&
				task.DesiredState != swarm.TaskStateComplete:
				return fmt.Errorf("container %s on %s runs, but its task should be %s", one.Names[0], h.Name,
					task.DesiredState)
			}
		}
	}
	return nil
}

// replicasPerHost counts replicas by host.
func replicasPerHost(all []replica) map[string]int {
	counts := map[string]int{}
	for _, r := range all {
		counts[r.host]++
	}
	return counts
}

// expectSameContainers checks that the old containers still run and were not restarted.
func expectSameContainers(t *testing.T, old, now []replica) {
	t.Helper()
	for _, o := range old {
		if !slices.ContainsFunc(now, func(n replica) bool { return n.id == o.id && n.started == o.started }) {
			t.Errorf("container %s on %s, running since %s, was replaced or restarted; now there are %+v", o.name,
				o.host, o.started, now)
		}
	}
}

// addr returns a host's address with a port.
func (c *testCluster) addr(host string, port int) string {
	for _, h := range c.hosts {
		if h.Name == host {
			return fmt.Sprintf("%s:%d", h.Addr, port)
		}
	}
	return "unknown-host-" + host
}

func between(s, before, after string) string {
	_, s, _ = strings.Cut(s, before)
	s, _, ok := strings.Cut(s, after)
	if !ok {
		return ""
	}
	return s
}
