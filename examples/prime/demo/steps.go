package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// oneContainer is steps 1 and 2: one container, and more load than it can handle.
func (s *demo) oneContainer(ctx context.Context) error {
	s.out.step("1. One container", "A web service that finds primes, on one machine, with a tenth of a processor.")
	if err := s.run(ctx, "vm1", "docker", "run", "-d", "--name", "fastapi-app-prime", "-p", "8000:8000", "--cpus",
		limit, s.image); err != nil {
		return err
	}
	base := "http://" + s.address("vm1") + ":8000"
	if err := waitForAnswer(ctx, base+"/docs"); err != nil {
		return err
	}
	s.out.ok("%s/docs shows its page", base)

	s.out.step("2. Load", "")
	p, err := s.measureLoad(ctx, "1 container", func(p phase) error {
		return expect(p.Failures > 0 || p.P95 > 2000,
			"this step needs an overloaded container, but one served all %d users; raise -users", s.set.users)
	}, base)
	if err != nil {
		return err
	}
	s.one = p
	s.out.ok("the container is overloaded: %.0f %% of the requests fail, and the slowest 5 %% take %.0f ms or more",
		100*p.failureRate(), p.P95)
	return s.run(ctx, "vm1", "docker", "rm", "-f", "fastapi-app-prime")
}

var (
	initialized = regexp.MustCompile(`Swarm initialized: current node \([a-z0-9]{25}\) is now a manager\.`)
	joinLine    = regexp.MustCompile(`miniswarm join --token (SWMTKN-1-\S+) (\S+:2377)`)
)

// formCluster is steps 3 and 4: init, join, node ls.
func (s *demo) formCluster(ctx context.Context) error {
	s.out.step("3. A cluster", "")
	text, err := s.runShown(ctx, "vm1", "miniswarm", "init", "--advertise-addr", s.address("vm1"))
	if err != nil {
		return err
	}
	line := joinLine.FindStringSubmatch(text)
	if err := expect(initialized.MatchString(text) && line != nil,
		"init should print a confirmation followed by a join command, but printed %q"+binaryHint, text); err != nil {
		return err
	}
	for _, host := range []string{"vm2", "vm3"} {
		text, err := s.runShown(ctx, host, "miniswarm", "join", "--token", line[1], line[2])
		if err != nil {
			return err
		}
		if err := expect(strings.TrimSpace(text) == "This node joined a swarm as a worker.",
			"%s did not join as a worker: join printed %q"+binaryHint, host, text); err != nil {
			return err
		}
	}

	s.out.step("4. Its nodes", "")
	if _, err := s.runShown(ctx, "vm1", "miniswarm", "node", "ls"); err != nil {
		return err
	}
	text, err = s.runQuietly(ctx, "vm1", "miniswarm", "node", "ls", "--format",
		"{{.Hostname}} {{.Status}} {{.Availability}} {{.ManagerStatus}} {{.Self}}")
	if err != nil {
		return err
	}
	if err := expect(text == "vm1 Ready Active Leader true\nvm2 Ready Active  false\nvm3 Ready Active  false",
		"node ls does not show three ready nodes with vm1 as the leader: %q"+againHint, text); err != nil {
		return err
	}
	s.out.ok("three nodes are Ready, vm1 leads")
	return nil
}

// deployFour is steps 5 to 7: the stack, service ls, docker ps on each node.
func (s *demo) deployFour(ctx context.Context) error {
	s.out.step("5. Deploy", "")
	if err := s.run(ctx, "vm1", "cat", "compose.yml"); err != nil {
		return err
	}
	began := time.Now()
	if err := s.run(ctx, "vm1", "miniswarm", "stack", "deploy", "-c", "compose.yml", stackName); err != nil {
		return err
	}
	converged, err := s.timeToConverge(ctx, began, 4)
	if err != nil {
		return err
	}
	s.report.Seconds.Converge4 = converged

	s.out.step("6. The service", "")
	if err := s.checkServiceList(ctx, "4/4"); err != nil {
		return err
	}
	s.out.ok("4 of 4 replicas run, %.1f s after the start of the command", converged)

	s.out.step("7. Placement", "")
	counts, containers, err := s.checkPlacement(ctx, "4 replicas")
	if err != nil {
		return err
	}
	if err := expect(slices.Equal(slices.Sorted(maps.Values(counts)), []int{1, 1, 2}),
		"the nodes run %d, %d and %d replicas, not 1, 1 and 2"+againHint,
		counts["vm1"], counts["vm2"], counts["vm3"]); err != nil {
		return err
	}
	s.firstContainers = containers
	s.out.ok("the nodes run 1, 1 and 2 replicas")
	s.out.note("Why do they run there?")
	return s.run(ctx, "vm1", "miniswarm", "service", "explain", "--tasks", "1", serviceName)
}

// loadFour is step 8: load on the published port of every node.
func (s *demo) loadFour(ctx context.Context) error {
	s.out.step("8. Load again", "Port 80 of every node leads to all replicas, on any node.")
	for _, u := range s.urls() {
		if err := waitForAnswer(ctx, u+"/docs"); err != nil {
			return err
		}
	}
	p, err := s.measureLoad(ctx, "4 replicas", func(p phase) error {
		return cmp.Or(
			expect(p.Replicas == 4, "%d replicas answered, not 4"+cpuHint, p.Replicas),
			expect(p.RequestsPerSecond >= 2*s.one.RequestsPerSecond, "four replicas handle %.0f requests/s, "+
				"one handled %.0f; expected at least twice as many"+cpuHint,
				p.RequestsPerSecond, s.one.RequestsPerSecond),
			expect(p.failsLessThan(s.one), "%.1f %% of the requests fail with four replicas; "+
				"expected none, or less than the %.1f %% with one container"+cpuHint,
				100*p.failureRate(), 100*s.one.failureRate()))
	}, s.urls()...)
	if err != nil {
		return err
	}
	s.four = p
	s.out.ok("%.1f times the responses of one container; failed requests went from %.1f %% to %.1f %% "+
		"(this load may still be too much for four replicas)",
		p.RequestsPerSecond/max(1, s.one.RequestsPerSecond), 100*s.one.failureRate(), 100*p.failureRate())
	return nil
}

// deployTwelve is step 9: scaling up keeps the running containers.
func (s *demo) deployTwelve(ctx context.Context) error {
	s.out.step("9. Twelve replicas", "compose.yml now has 12 replicas, and the same command runs again.")
	if err := s.run(ctx, "vm1", "sed", "-i", "s/replicas: 4/replicas: 12/", "compose.yml"); err != nil {
		return err
	}
	began := time.Now()
	if err := s.run(ctx, "vm1", "miniswarm", "stack", "deploy", "-c", "compose.yml", stackName); err != nil {
		return err
	}
	converged, err := s.timeToConverge(ctx, began, 12)
	if err != nil {
		return err
	}
	s.report.Seconds.Converge12 = converged
	if err := s.checkServiceList(ctx, "12/12"); err != nil {
		return err
	}
	s.out.ok("12 of 12 replicas run, %.1f s after the start of the command", converged)
	counts, now, err := s.checkPlacement(ctx, "12 replicas")
	if err != nil {
		return err
	}
	for host, n := range counts {
		if err := expect(n == 4, "%s runs %d of the 12 replicas, not 4"+againHint, host, n); err != nil {
			return err
		}
	}
	s.out.ok("every node runs 4 replicas")
	for id, started := range s.firstContainers {
		if err := expect(now[id] == started,
			"container %.12s stopped or restarted while the service was scaled up"+againHint, id); err != nil {
			return err
		}
		s.report.KeptIDs = append(s.report.KeptIDs, id)
	}
	slices.Sort(s.report.KeptIDs)
	s.out.ok("the first four containers still run: scaling up does not restart them")
	return nil
}

// loadTwelve is step 10.
func (s *demo) loadTwelve(ctx context.Context) error {
	s.out.step("10. Load again", "")
	p, err := s.measureLoad(ctx, "12 replicas", func(p phase) error {
		return cmp.Or(
			expect(p.Replicas == 12, "%d replicas answered, not 12"+cpuHint, p.Replicas),
			expect(p.RequestsPerSecond >= 0.8*s.four.RequestsPerSecond,
				"twelve replicas handle %.0f requests/s, four handled %.0f; expected at least 80 %% of that"+cpuHint,
				p.RequestsPerSecond, s.four.RequestsPerSecond),
			expect(p.failureRate() <= max(s.four.failureRate(), 0.01),
				"%.1f %% of the requests fail with twelve replicas; expected at most 1 %%, or the %.1f %% that "+
					"failed with four"+cpuHint, 100*p.failureRate(), 100*s.four.failureRate()))
	}, s.urls()...)
	if err != nil {
		return err
	}
	s.twelve = p
	s.out.ok("%.0f requests/s and %d failed requests, compared to %.0f and %d with four replicas",
		p.RequestsPerSecond, p.Failures, s.four.RequestsPerSecond, s.four.Failures)
	return nil
}

// checkServiceList shows "service ls" and checks its columns.
func (s *demo) checkServiceList(ctx context.Context, replicas string) error {
	if _, err := s.runShown(ctx, "vm1", "miniswarm", "service", "ls"); err != nil {
		return err
	}
	text, err := s.runQuietly(ctx, "vm1", "miniswarm", "service", "ls", "--format",
		"{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}} {{.Ports}}")
	if err != nil {
		return err
	}
	want := fmt.Sprintf("%s replicated %s %s *:80->8000/tcp", serviceName, replicas, s.image)
	return expect(text == want, "service ls says %q, not %q"+againHint, text, want)
}

// checkPlacement shows "docker ps" on each running node. It returns the number of replicas of each node, and the start
// times of all containers by id.
func (s *demo) checkPlacement(ctx context.Context, after string) (map[string]int, map[string]string, error) {
	counts, containers := map[string]int{}, map[string]string{}
	hosts, err := s.lab.Hosts()
	if err != nil {
		return nil, nil, err
	}
	for _, h := range hosts {
		if !h.On {
			continue
		}
		if _, err := s.runShown(ctx, h.Name, "docker", "ps", "-a"); err != nil {
			return nil, nil, err
		}
		ids, err := s.runQuietly(ctx, h.Name, "docker", "ps", "--quiet", "--no-trunc", "--filter",
			"label=com.docker.swarm.service.name="+serviceName)
		if err != nil {
			return nil, nil, err
		}
		counts[h.Name] = len(strings.Fields(ids))
		if counts[h.Name] == 0 {
			continue
		}
		text, err := s.runQuietly(ctx, h.Name, append([]string{"docker", "inspect", "--format",
			"{{.Id}} {{.State.StartedAt}} {{.Name}}"}, strings.Fields(ids)...)...)
		if err != nil {
			return nil, nil, err
		}
		for line := range strings.Lines(text) {
			f := strings.Fields(line)
			if err := expect(len(f) == 3 && containerName.MatchString(f[2]),
				"a container on %s is not named %s.SLOT.TASK-ID: docker inspect printed %q"+binaryHint,
				h.Name, serviceName, strings.TrimSpace(line)); err != nil {
				return nil, nil, err
			}
			containers[f[0]] = f[1]
		}
	}
	s.report.Placements = append(s.report.Placements, placement{After: after, Hosts: counts})
	return counts, containers, nil
}

var containerName = regexp.MustCompile(`^/` + regexp.QuoteMeta(serviceName) + `\.[0-9]+\.[a-z0-9]{25}$`)

// task is the part of "task inspect" that the demo needs.
type task struct {
	ID, NodeID, DesiredState string
	Status                   struct {
		Timestamp time.Time
		State     string
	}
}

// wantedTasks returns the service's tasks that should run.
func (s *demo) wantedTasks(ctx context.Context) ([]task, error) {
	ids, err := s.runQuietly(ctx, "vm1", "miniswarm", "task", "ls", "--quiet", "--no-trunc", "--filter",
		"service="+serviceName, "--filter", "desired-state=running")
	if err != nil || ids == "" {
		return nil, err
	}
	text, err := s.runQuietly(ctx, "vm1", append([]string{"miniswarm", "task", "inspect"}, strings.Fields(ids)...)...)
	if err != nil {
		return nil, err
	}
	var tasks []task
	if err := json.Unmarshal([]byte(text), &tasks); err != nil {
		return nil, fmt.Errorf("cannot read the output of 'miniswarm task inspect': %w"+binaryHint, err)
	}
	return tasks, nil
}

// timeToConverge returns the seconds from began until the last of n tasks was running. The nodes share this machine's
// clock.
func (s *demo) timeToConverge(ctx context.Context, began time.Time, n int) (float64, error) {
	tasks, err := s.wantedTasks(ctx)
	if err != nil {
		return 0, err
	}
	last := began
	for _, t := range tasks {
		if err := expect(t.Status.State == "running", "task %s is %s, not running"+againHint, t.ID,
			t.Status.State); err != nil {
			return 0, err
		}
		if t.Status.Timestamp.After(last) {
			last = t.Status.Timestamp
		}
	}
	return round(last.Sub(began).Seconds()), expect(len(tasks) == n,
		"the service has %d tasks, not %d"+againHint, len(tasks), n)
}
