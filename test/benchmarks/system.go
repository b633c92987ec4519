package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// defaultEngine is the version of Docker Engine on the hosts, unless [lab.EngineVariable] names another.
const defaultEngine = "28.5"

// system is a cluster on the hosts of a lab: miniswarm's, or Docker Swarm itself. Both are asked through the same API,
// the Engine's, so whatever is measured is measured alike.
type system struct {
	*lab.Lab
	name  string
	hosts []lab.Host
	image string
	// socket is where a host's API is.
	socket func(lab.Host) string
	// kill ends the process on a host that holds its manager, leaving containers alone where the system can; revive
	// starts it again.
	kill, revive func(ctx context.Context, host string) error
	clients      map[string]*http.Client
}

// built is what runs on the hosts: miniswarm's binary, and a directory with the prime service's image to build.
type built struct {
	dir, miniswarm, image string
	// machine has the memory, CPUs and disk of each host. The zero value is no limit.
	machine lab.Options
}

func build(ctx context.Context) (b built, err error) {
	if b.dir, err = os.MkdirTemp("", "miniswarm-bench-"); err != nil {
		return b, err
	}
	b.miniswarm, b.image = filepath.Join(b.dir, "miniswarm"), filepath.Join(b.dir, "image")
	err = os.Mkdir(b.image, 0o755)
	for out, pkg := range map[string]string{b.miniswarm: "./cmd/miniswarm",
		filepath.Join(b.image, "prime"): "./examples/prime"} {
		err = errors.Join(err, compile(ctx, pkg, out))
	}
	text, e := os.ReadFile("examples/prime/Dockerfile")
	err = errors.Join(err, e, os.WriteFile(filepath.Join(b.image, "Dockerfile"), text, 0o644))
	if err != nil {
		return b, errors.Join(err, b.remove())
	}
	return b, nil
}

// compile builds a package of this repository as a static program.
func compile(ctx context.Context, pkg, out string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", out, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s (run this in the repository): %w\n%s", pkg, err, said)
	}
	return nil
}

func (b built) remove() error { return os.RemoveAll(b.dir) }

var labsMade atomic.Int64

func newLabName() string { return fmt.Sprintf("bench%d-%d", os.Getpid(), labsMade.Add(1)) }

// newMiniswarm brings up hosts and a miniswarm cluster on them, managers first.
func newMiniswarm(ctx context.Context, b built, hosts, managers int) (*system, error) {
	s := &system{name: "miniswarm", socket: func(h lab.Host) string { return h.DaemonSocket }}
	err := s.up(ctx, b, lab.Options{Name: newLabName(), Nodes: hosts, Managers: managers,
		MiniswarmBinary: b.miniswarm, Cluster: true})
	if err != nil {
		return nil, err
	}
	s.kill, s.revive = s.KillDaemon, s.StartDaemon
	return s, nil
}

// newSwarm brings up hosts with engines only and makes them a Docker Swarm.
func newSwarm(ctx context.Context, b built, hosts, managers int) (*system, error) {
	s := &system{name: "Docker Swarm", socket: func(h lab.Host) string { return h.EngineSocket }}
	if err := s.up(ctx, b, lab.Options{Name: newLabName(), Nodes: hosts,
		NoDaemon: true}); err != nil {
		return nil, err
	}
	s.kill, s.revive = s.KillEngine, s.StartEngine
	if err := s.formSwarm(ctx, managers); err != nil {
		return nil, errors.Join(err, s.tearDown())
	}
	return s, nil
}

func (s *system) up(ctx context.Context, b built, opts lab.Options) (err error) {
	opts.Ephemeral, opts.Engine = true, cmp.Or(os.Getenv(lab.EngineVariable), defaultEngine)
	opts.Memory, opts.HostCPUs = b.machine.Memory, b.machine.HostCPUs
	opts.DiskMiB, opts.EngineOnDisk, opts.DiskSpeed = b.machine.DiskMiB, b.machine.EngineOnDisk, b.machine.DiskSpeed
	var said strings.Builder
	if s.Lab, err = lab.Up(ctx, opts, &said); err != nil {
		return fmt.Errorf("%w\n%s", err, said.String())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.tearDown())
		}
	}()
	if s.hosts, err = s.Hosts(); err != nil {
		return err
	}
	if s.image, err = s.BuildImage(ctx, "vm1", b.image, "prime:1"); err != nil {
		return err
	}
	s.clients = map[string]*http.Client{}
	for _, h := range s.hosts {
		for _, socket := range []string{h.EngineSocket, h.DaemonSocket} {
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", socket)
			}
			s.clients[socket] = &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 16}}
		}
	}
	return s.Preload(ctx, s.image)
}

// buildWitness gives all hosts an image of the end-to-end tests' server.
func (s *system) buildWitness(ctx context.Context, b built) (image string, _ error) {
	file, err := b.write("witness/Dockerfile", []byte("FROM scratch\nCOPY witness /\nENTRYPOINT [\"/witness\"]\n"))
	if err != nil {
		return "", err
	}
	dir := filepath.Dir(file)
	if err := compile(ctx, "./test/e2e/testdata/witness", filepath.Join(dir, "witness")); err != nil {
		return "", err
	}
	if image, err = s.BuildImage(ctx, "vm1", dir, "witness:1"); err != nil {
		return "", err
	}
	return image, s.Preload(ctx, image)
}

func (s *system) formSwarm(ctx context.Context, managers int) error {
	first := s.hosts[0]
	if err := s.call(ctx, first, http.MethodPost, "/swarm/init", swarm.InitRequest{ListenAddr: "0.0.0.0:2377",
		AdvertiseAddr: first.Addr.String()}, nil); err != nil {
		return err
	}
	var cluster swarm.Swarm
	if err := s.call(ctx, first, http.MethodGet, "/swarm", nil, &cluster); err != nil {
		return err
	}
	for i, h := range s.hosts[1:] {
		token := cluster.JoinTokens.Worker
		if i+1 < managers {
			token = cluster.JoinTokens.Manager
		}
		req := swarm.JoinRequest{ListenAddr: "0.0.0.0:2377", AdvertiseAddr: h.Addr.String(),
			RemoteAddrs: []string{first.Addr.String() + ":2377"}, JoinToken: token}
		if err := s.call(ctx, h, http.MethodPost, "/swarm/join", req, nil); err != nil {
			return err
		}
	}
	return nil
}

// tearDown removes hosts and everything on them.
func (s *system) tearDown() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return s.Down(ctx)
}

// call asks a host's API.
func (s *system) call(ctx context.Context, h lab.Host, method, path string, in, out any) error {
	return s.callAt(ctx, s.socket(h), method, path, in, out)
}

func (s *system) callAt(ctx context.Context, socket, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://docker/v1.41"+path, body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := s.clients[socket].Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s: %s %s: %s: %s", s.name, method, path, resp.Status, bytes.TrimSpace(text))
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(text, out)
}

// pinnedImage returns the image with its digest, which the commands of both systems add by default.
func (s *system) pinnedImage(ctx context.Context) (string, error) {
	var have struct{ RepoDigests []string }
	path := "/images/" + s.image + "/json"
	if err := s.callAt(ctx, s.hosts[0].EngineSocket, http.MethodGet, path, nil, &have); err != nil {
		return "", err
	}
	if len(have.RepoDigests) == 0 {
		return "", fmt.Errorf("image %s has no digest", s.image)
	}
	_, digest, _ := strings.Cut(have.RepoDigests[0], "@")
	return s.image + "@" + digest, nil
}

// create makes a service as the commands do; a published port of 0 is none.
func (s *system) create(ctx context.Context, name string, replicas uint64, published uint32, networks ...string) error {
	image, err := s.pinnedImage(ctx)
	if err != nil {
		return err
	}
	return s.createOf(ctx, image, name, replicas, published, networks...)
}

func (s *system) createOf(
	ctx context.Context, image, name string, replicas uint64, published uint32, networks ...string,
) error {
	grace := time.Second
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image, StopGracePeriod: &grace}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
	for _, network := range networks {
		spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: network})
	}
	if published != 0 {
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: swarm.PortConfigProtocolTCP,
			TargetPort: 8000, PublishedPort: published}}}
	}
	return s.call(ctx, s.hosts[0], http.MethodPost, "/services/create", spec, nil)
}

// scale asks for another number of replicas.
func (s *system) scale(ctx context.Context, via lab.Host, name string, replicas uint64) error {
	var service swarm.Service
	if err := s.call(ctx, via, http.MethodGet, "/services/"+name, nil, &service); err != nil {
		return err
	}
	service.Spec.Mode.Replicated.Replicas = &replicas
	err := s.call(ctx, via, http.MethodPost, fmt.Sprintf("/services/%s/update?version=%d", service.ID,
		service.Version.Index), service.Spec, nil)
	if err != nil && strings.Contains(err.Error(), "update out of sequence") { // Docker Swarm gives it no code
		return s.scale(ctx, via, name, replicas) // the leader has written the status of an update meanwhile
	}
	return err
}

func (s *system) remove(ctx context.Context, name string) error {
	return s.call(ctx, s.hosts[0], http.MethodDelete, "/services/"+name, nil, nil)
}

func (s *system) tasks(ctx context.Context, via lab.Host, name string) (tasks []swarm.Task, err error) {
	filters := url.QueryEscape(fmt.Sprintf(`{"service":[%q]}`, name))
	err = s.call(ctx, via, http.MethodGet, "/tasks?filters="+filters, nil, &tasks)
	return tasks, err
}

func (s *system) nodes(ctx context.Context, via lab.Host) (nodes []swarm.Node, err error) {
	err = s.call(ctx, via, http.MethodGet, "/nodes", nil, &nodes)
	return nodes, err
}

// pollEvery is how often a state is asked for that is waited for; it bounds the error of a measured time.
const pollEvery = 20 * time.Millisecond

// waitUntil asks until the condition holds, for three minutes at most. Errors are part of a bad day and do not end it.
func waitUntil(ctx context.Context, what string, holds func(ctx context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 3*time.Minute, errors.New("not within three minutes"))
	defer cancel()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		// A question to a host that has just died must not outlast the moment that it asks about.
		once, end := context.WithTimeout(ctx, 5*time.Second)
		ok, err := holds(once)
		end()
		if ok && err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w (last: %w)", what, context.Cause(ctx), err)
		}
	}
}

// waitRunning waits until exactly n tasks of the service run, none of them on the node without (which may be empty),
// and those that are to stop have stopped.
func (s *system) waitRunning(ctx context.Context, via lab.Host, name string, n int, without string) error {
	return waitUntil(ctx, fmt.Sprintf("%s: %d of %s run", s.name, n, name), func(ctx context.Context) (bool, error) {
		tasks, err := s.tasks(ctx, via, name)
		run := 0
		for _, t := range tasks {
			if t.NodeID == without {
				continue
			}
			if t.Status.State == swarm.TaskStateRunning {
				run++
			}
			if t.Status.State == swarm.TaskStateRunning && t.DesiredState != swarm.TaskStateRunning {
				return false, err
			}
		}
		return run == n, err
	})
}

// waitCount waits until n tasks of the service run. It asks only for their number: listing them every pollEvery would
// take CPU time from the engines.
func (s *system) waitCount(ctx context.Context, name string, n uint64) error {
	path := "/services?status=true&filters=" + url.QueryEscape(fmt.Sprintf(`{"name":[%q]}`, name))
	return waitUntil(ctx, fmt.Sprintf("%s: %d of %s run", s.name, n, name), func(ctx context.Context) (bool, error) {
		var list []struct{ ServiceStatus swarm.ServiceStatus }
		err := s.call(ctx, s.hosts[0], http.MethodGet, path, nil, &list)
		return len(list) == 1 && list[0].ServiceStatus.RunningTasks == n, err
	})
}

// waitReady waits until all hosts are ready nodes.
func (s *system) waitReady(ctx context.Context) error {
	return waitUntil(ctx, s.name+": all nodes are ready", func(ctx context.Context) (bool, error) {
		n, err := s.nodes(ctx, s.hosts[0])
		for _, node := range n {
			if node.Status.State != swarm.NodeStateReady || node.ManagerStatus != nil &&
				node.ManagerStatus.Reachability != swarm.ReachabilityReachable {
				return false, err
			}
		}
		return len(n) == len(s.hosts), err
	})
}

// nodeOf is the id of the node that a host is.
func (s *system) nodeOf(ctx context.Context, via lab.Host, host string) (string, error) {
	nodes, err := s.nodes(ctx, via)
	for _, n := range nodes {
		if n.Description.Hostname == host {
			return n.ID, nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("%s: no node is %s", s.name, host))
}

// leader is the host that leads, and another manager.
func (s *system) leader(ctx context.Context) (leader, other lab.Host, err error) {
	nodes, err := s.nodes(ctx, s.hosts[0])
	for _, n := range nodes {
		for _, h := range s.hosts {
			switch {
			case h.Name != n.Description.Hostname || n.ManagerStatus == nil:
			case n.ManagerStatus.Leader:
				leader = h
			default:
				other = h
			}
		}
	}
	if leader.Name == "" || other.Name == "" {
		err = errors.Join(err, fmt.Errorf("%s: no leader with another manager", s.name))
	}
	return leader, other, err
}
