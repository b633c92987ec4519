package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	slowService = "slow"
	// All systems publish slowHostPort on the replica's node. Swarm lacks slowMeshPort, because its routing mesh needs
	// IPVS, which a kernel may not have.
	slowHostPort, slowMeshPort = 8080, 8081
	// aftermath is how long a system gets to react to the end of a fault, for example by stopping the replica.
	aftermath = 5 * time.Second
	// stagger keeps the systems from starting their containers at the same moment.
	stagger = 3 * time.Second
)

// workerFault is a freeze of a certain length, or a power cut that does not end.
type workerFault struct {
	freeze   time.Duration
	powerCut bool
}

func (f workerFault) String() string {
	if f.powerCut {
		return "power cut"
	}
	return fmt.Sprintf("frozen %g s", f.freeze.Seconds())
}

// slowSite is a cluster of a manager and two workers, one of which runs the only replica of a service.
type slowSite struct {
	*system
	hasMesh bool
	// The downtime for each fault.
	atHostPort, throughMesh []string
}

func freezeFlags(f *flag.FlagSet) func(context.Context, *table) error {
	systems := f.String("systems", "swarm,miniswarm", "the `systems`: swarm, miniswarm, or paths of miniswarm binaries")
	freezes := f.String("freezes", "2s,7s,12s,25s,60s", "the `times` for which the replica's worker freezes; may be empty")
	powerCut := f.Bool("power-cut", true, "finally cut the worker's power")
	start := f.Duration("start", 30*time.Second, "the `time` that the replica needs before it listens")
	return func(ctx context.Context, out *table) (err error) {
		faults, err := parseWorkerFaults(*freezes, *powerCut)
		if err != nil {
			return err
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		var sites []*slowSite
		defer func() {
			for _, s := range sites {
				err = errors.Join(err, s.tearDown())
			}
		}()
		for name := range strings.SplitSeq(*systems, ",") {
			s, err := newNamedSystem(ctx, b, name)
			if err != nil {
				return err
			}
			site := &slowSite{system: s, hasMesh: name != "swarm"}
			sites = append(sites, site)
			if err := site.deploy(ctx, b, *start); err != nil {
				return err
			}
		}
		return compareDowntimes(ctx, out, sites, faults)
	}
}

func parseWorkerFaults(freezes string, powerCut bool) (faults []workerFault, _ error) {
	for text := range strings.FieldsFuncSeq(freezes, func(r rune) bool { return r == ',' }) {
		freeze, err := time.ParseDuration(text)
		if err != nil || freeze <= 0 {
			return nil, fmt.Errorf("-freezes needs durations such as 7s, not %q", text)
		}
		faults = append(faults, workerFault{freeze: freeze})
	}
	if powerCut {
		faults = append(faults, workerFault{powerCut: true})
	}
	return faults, nil
}

// newNamedSystem brings up a manager and two workers for an entry of -systems.
func newNamedSystem(ctx context.Context, b built, name string) (s *system, err error) {
	if name == "swarm" {
		return newSwarm(ctx, b, 3, 1)
	}
	if name != "miniswarm" {
		if b.miniswarm, err = filepath.Abs(name); err != nil {
			return nil, err
		}
		if _, err := exec.LookPath(b.miniswarm); err != nil {
			return nil, fmt.Errorf("-systems needs swarm, miniswarm or the path of a binary: %w", err)
		}
	}
	if s, err = newMiniswarm(ctx, b, 3, 1); err == nil {
		s.name = name
	}
	return s, err
}

func (s *slowSite) deploy(ctx context.Context, b built, start time.Duration) error {
	image, err := s.buildWitness(ctx, b)
	if err != nil {
		return err
	}
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: slowService}}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==worker"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: image, Env: []string{"LATE=" + start.String()},
		Healthcheck: &container.HealthConfig{
			Test:     []string{"CMD", "/witness", "get", "http://127.0.0.1:8000/healthz"},
			Interval: time.Second, StartPeriod: start + time.Minute,
		},
	}
	port := swarm.PortConfig{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 8000}
	port.PublishedPort, port.PublishMode = slowHostPort, swarm.PortConfigPublishModeHost
	spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{port}}
	if s.hasMesh {
		port.PublishedPort, port.PublishMode = slowMeshPort, swarm.PortConfigPublishModeIngress
		spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, port)
	}
	return s.call(ctx, s.hosts[0], http.MethodPost, "/services/create", spec, nil)
}

// compareDowntimes runs the systems side by side, because they mostly wait.
func compareDowntimes(ctx context.Context, out *table, sites []*slowSite, faults []workerFault) error {
	var group errgroup.Group
	for i, s := range sites {
		group.Go(func() error {
			if err := errors.Join(s.waitSettled(ctx), wait(ctx, time.Duration(i)*stagger)); err != nil {
				return err
			}
			for _, fault := range faults {
				if err := s.measure(ctx, fault); err != nil {
					return fmt.Errorf("%s, %s: %w", s.name, fault, err)
				}
			}
			return nil
		})
	}
	err := group.Wait()
	var columns []string
	for _, fault := range faults {
		columns = append(columns, fault.String())
	}
	out.add("downtime of an only replica", columns...)
	for _, s := range sites {
		out.add(s.name+": host-mode port", s.atHostPort...)
		if s.hasMesh {
			out.add(s.name+": routing mesh", s.throughMesh...)
		}
	}
	return err
}

func (s *slowSite) measure(ctx context.Context, fault workerFault) error {
	url := func(h lab.Host, port int) string { return fmt.Sprintf("http://%s:%d/", h.Addr, port) }
	meters := []*downtimeMeter{startDowntimeMeter(ctx, url(s.hosts[1], slowHostPort), url(s.hosts[2], slowHostPort))}
	if s.hasMesh {
		meters = append(meters, startDowntimeMeter(ctx, url(s.hosts[0], slowMeshPort)))
	}
	for _, m := range meters {
		defer m.stop()
	}
	if err := waitForResponses(ctx, meters); err != nil {
		return err
	}
	if err := s.playFault(ctx, fault); err != nil {
		return err
	}
	if err := waitForResponses(ctx, meters); err != nil {
		return err
	}
	s.atHostPort = append(s.atHostPort, meters[0].String())
	if s.hasMesh {
		s.throughMesh = append(s.throughMesh, meters[1].String())
	}
	return nil
}

// playFault returns when the system has finished reacting to a fault of the replica's worker.
func (s *slowSite) playFault(ctx context.Context, fault workerFault) error {
	node, err := s.replicaNode(ctx)
	if err != nil {
		return err
	}
	host := node.Description.Hostname
	if fault.powerCut {
		if err := s.Fail(ctx, host); err != nil {
			return err
		}
		return s.waitRunning(ctx, s.hosts[0], slowService, 1, node.ID)
	}
	if err := s.Pause(ctx, host); err != nil {
		return err
	}
	if err := errors.Join(wait(ctx, fault.freeze), s.Resume(ctx, host), wait(ctx, aftermath)); err != nil {
		return err
	}
	return s.waitSettled(ctx)
}

func (s *slowSite) replicaNode(ctx context.Context) (node swarm.Node, _ error) {
	tasks, err := s.tasks(ctx, s.hosts[0], slowService)
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateRunning && t.DesiredState == swarm.TaskStateRunning {
			err := s.call(ctx, s.hosts[0], http.MethodGet, "/nodes/"+t.NodeID, nil, &node)
			return node, err
		}
	}
	return node, errors.Join(err, errors.New("no replica runs"))
}

// waitSettled also asks the engines: a canceled replacement that still had the port would delay the next one.
func (s *slowSite) waitSettled(ctx context.Context) error {
	if err := errors.Join(s.waitReady(ctx), s.waitRunning(ctx, s.hosts[0], slowService, 1, "")); err != nil {
		return err
	}
	return waitUntil(ctx, s.name+": one container runs", func(ctx context.Context) (bool, error) {
		running := 0
		for _, h := range s.hosts[1:] {
			var list []struct{}
			if err := s.callAt(ctx, h.EngineSocket, http.MethodGet, "/containers/json", nil, &list); err != nil {
				return false, err
			}
			running += len(list)
		}
		return running == 1, nil
	})
}
