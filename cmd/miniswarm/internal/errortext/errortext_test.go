package errortext

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/client/converge"
)

func TestNextSteps(t *testing.T) {
	got := withNextSteps("rpc error: node x is not down and can't be removed")
	if !strings.Contains(got, "can't be removed\nRun 'miniswarm leave'") {
		t.Errorf("got %q", got)
	}
	down := "node %s is not down and can't be removed"
	several := strings.ReplaceAll(down, "%s", "a") + "\n" + strings.ReplaceAll(down, "%s", "b") + "\nnode c not found"
	if got := strings.Split(withNextSteps(several), "\n"); len(got) != 4 ||
		!strings.HasPrefix(got[1], "Run 'miniswarm leave'") {
		t.Errorf("got %q", got)
	}
	if got := withNextSteps("subnet 10.1.0.0/24 overlaps with network old"); !strings.Contains(got, "network rm") {
		t.Errorf("got %q", got)
	}
	for _, text := range []string{
		"something else",
		converge.OutputPrefix + "invalid Role",
		`node ID was removed from swarm; to join again, run "docker swarm leave --force"`,
	} {
		if got := withNextSteps(text); got != text {
			t.Errorf("got %q", got)
		}
	}
}

func TestStepsThatDependOnTheCause(t *testing.T) {
	const (
		noCA = "there must be at least one valid, reachable external CA corresponding to the desired CA certificate"
		logs = "warning: incomplete log stream. some logs could not be retrieved for the following reasons: "
	)
	for _, c := range []struct{ text, step string }{ // a part of the step; empty for no step
		{"Error response from daemon: context deadline exceeded", "'miniswarm doctor'"},
		{"cannot join the cluster: Permission denied: node ID was removed from swarm", "machine that is joining"},
		{"port '8080' is already in use by service 'api' (s1) as a host-published port", "mode=host api'"},
		{noCA, "add --ca-key"},
		{strings.Replace(noCA, "desired", "current", 1), "do not have the root key"},
		{noCA + ": connection refused", "what --external-ca needs"},
		{"certificate key mismatch", "--ca-key must be"},
		{"load root CA: certificate key mismatch: the key does not belong to the root certificate", ""},
		{logs + "node n1 is not available", "which nodes are down"},
		{logs + "configured logging driver does not support reading", ""},
	} {
		_, got, _ := strings.Cut(withNextSteps(c.text), "\n")
		if !strings.Contains(got, c.step) || c.step == "" && got != "" {
			t.Errorf("%s: got the step %q, want %q", c.text, got, c.step)
		}
	}
}

func TestErrorText(t *testing.T) {
	const notManager = `This node is not a swarm manager. ` +
		`Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`
	for _, c := range []struct{ daemon, want string }{
		{"rpc error: code = AlreadyExists desc = secret key already exists", "secret key already exists"},
		{`This node is already part of a swarm. Use "docker swarm leave" to leave this swarm.`,
			`This node is already part of a cluster. Use "miniswarm leave" to leave this cluster.`},
		{notManager, `This node is not a manager. ` +
			`Use "miniswarm init" or "miniswarm join" to connect this node to a cluster and try again.`},
		{"The swarm does not have a leader.", "The cluster does not have a leader."},
		{"swarm component could not be started: x", "the manager could not be started: x"},
		{"Removing this node leaves 1 managers out of 2. Without a Raft quorum your swarm will be inaccessible. " +
			"Use `--force` to suppress this message.",
			"That would leave 1 of 2 managers reachable. Without a majority, the cluster cannot be managed."},
		{"web: ContainerSpec: StartInterval in HealthConfig cannot be less than 1ms",
			"web: the health check's start interval cannot be less than 1ms"},
		{"Datapath port number is not in valid range (1024-49151) : 80",
			"--data-path-port must be from 1024 to 49151, not 80"},
		{"`since` time (20) cannot be after `until` time (10)",
			"--since must be the earlier time; durations count back from now, as in --since 1h --until 10m"},
		{`invalid CIDR: "10.20.0.0/26". Subnet size is too small for pool: 24`,
			"the address pool 10.20.0.0/26 is smaller than one subnet (/24)\n" +
				"Use a larger pool, or raise --default-addr-pool-mask-length."},
		{`template: :1:2: executing "" at <.Name>: can't evaluate field Name in type main.labRow; see`,
			"there is no field Name; see"},
		{"list: Cannot connect to the Docker daemon at unix:///run/docker.sock. Is the docker daemon running?",
			"list: Cannot connect to the Docker Engine at unix:///run/docker.sock."},
		{"list: Cannot connect to the Docker daemon at unix:///run/docker.sock. Is the docker daemon running?; retry",
			"list: Cannot connect to the Docker Engine at unix:///run/docker.sock; retry"},
		{"Number of replicas must be non-negative", "Number of replicas must be from 0 to 1000000"},
		{"Number of replicas must be at most 1000000", "Number of replicas must be from 0 to 1000000"},
		{"Maximum concurrent jobs must be at most 1000000",
			"a job can run at most 1000000 tasks at once (--max-concurrent)"},
		{"Total completed jobs must be at most 1000000", "a job can have at most 1000000 replicas"},
		{"Total completed jobs must not be negative", "a job can have at most 1000000 replicas"},
		{"Cannot connect to the Docker daemon at unix:///run/docker.sock.",
			"Cannot connect to the miniswarm daemon at unix:///run/docker.sock."},
		{"at unix:///d.sock. Is the docker daemon running?; remove them", "at unix:///d.sock; remove them"},
		{"network swarm not found", "network swarm not found"},
		{"update paused due to failure or early termination of task ww006g5p0za8w5r9qcj2hjjv9",
			"update paused due to failure or early termination of task ww006g5p0za8"},
		{`strconv.ParseUint: parsing "x": invalid syntax`, `"x" must be a whole number, 0 or more`},
	} {
		if got := Rewrite(c.daemon); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
