package main

import (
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
	s.out.step("1. One container", "A web service that finds primes, on one machine, with a tenth of a CPU.")
	if err := s.run(ctx, "vm1", "docker", "run", "-d", "--name", "fastapi-app-prime", "-p", "8000:8000", "--cpus",
		limit, s.image); err != nil {
		return err
	}
	base := "http://" + s.address("vm1") + ":8000"
	if err := waitForResponse(ctx, base+"/docs"); err != nil {
		return err
	}
	s.out.ok("%s/docs shows its page", base)

	s.out.step("2. Load", "How much can one container do on this machine?")
	capacity, err := s.measureCapacity(ctx, base)
	if err != nil {
		return err
	}
	users := chooseUsers(capacity, s.set.users)
	s.report.Capacity, s.report.Users = round(capacity), users
	why := "so the demo chooses"
	if s.set.users > 0 {
		why = "and -users asks for"
	}
	s.out.note("   It serves %.1f requests/s, %s %d users: work for %.1f replicas.", capacity, why, users,
		float64(users)/userPause.Seconds()/capacity)
	if s.one, _, err = s.putLoad(ctx, "1 container", base); err != nil {
		return err
	}
	s.out.tell(findOverload(s.one))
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
	if err := s.checkList(ctx, "node", "{{.Hostname}} {{.Status}} {{.Availability}} {{.ManagerStatus}} {{.Self}}",
		"vm1 Ready Active Leader true\nvm2 Ready Active  false\nvm3 Ready Active  false"); err != nil {
		return err
	}
	s.out.ok("three nodes are Ready, vm1 is the leader")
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
	converged, err := s.timeToConverge(ctx, began, 4, "")
	if err != nil {
		return err
	}
	s.report.Seconds.Converge4 = converged

	s.out.step("6. The service", "")
	if err := s.checkServiceList(ctx, "4/4"); err != nil {
		return err
	}
	s.out.ok("4 of 4 replicas running after %.1f s", converged)

	s.out.step("7. Placement", "")
	counts, containers, err := s.checkPlacement(ctx, "4 replicas")
	if err != nil {
		return err
	}
	if err := expect(slices.Equal(slices.Sorted(maps.Values(counts)), []int{1, 1, 2}),
		"the nodes run %d, %d and %d replicas, not 1, 1 and 2"+bugHint,
		counts["vm1"], counts["vm2"], counts["vm3"]); err != nil {
		return err
	}
	s.firstContainers = containers
	s.out.ok("the nodes run 1, 1 and 2 replicas")
	s.out.note("Why do they run there?")
	return s.run(ctx, "vm1", "miniswarm", "service", "explain", "--tasks", "1", serviceName)
}

// loadFour is step 8: load on the published port of every node.
func (s *demo) loadFour(ctx context.Context) (err error) {
	s.out.step("8. Load again", "Port 80 of every node routes to all replicas, on any node.")
	if err := s.checkReach(ctx, s.firstContainers, allNodes...); err != nil {
		return err
	}
	s.four, err = s.loadReplicas(ctx, "4 replicas")
	return err
}

// loadReplicas puts the load on all nodes, reports the throughput, and checks that no request is lost.
func (s *demo) loadReplicas(ctx context.Context, name string) (phase, error) {
	p, all, err := s.putLoad(ctx, name, s.urls(allNodes...)...)
	if err != nil {
		return p, err
	}
	losses, err := findLossesIfBearable("clients of "+name, all)
	if err != nil {
		return p, err
	}
	s.out.tell(findGain(s.one, p))
	s.out.tell(losses)
	return p, nil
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
	converged, err := s.timeToConverge(ctx, began, 12, "")
	if err != nil {
		return err
	}
	s.report.Seconds.Converge12 = converged
	if err := s.checkServiceList(ctx, "12/12"); err != nil {
		return err
	}
	s.out.ok("12 of 12 replicas running after %.1f s", converged)
	counts, now, err := s.checkPlacement(ctx, "12 replicas")
	if err != nil {
		return err
	}
	for host, n := range counts {
		if err := expect(n == 4, "%s runs %d of the 12 replicas, not 4"+bugHint, host, n); err != nil {
			return err
		}
	}
	s.out.ok("every node runs 4 replicas")
	for id, started := range s.firstContainers {
		if err := expect(now[id] == started,
			"container %.12s stopped or restarted while the service was scaled up"+bugHint, id); err != nil {
			return err
		}
		s.report.KeptIDs = append(s.report.KeptIDs, id)
	}
	slices.Sort(s.report.KeptIDs)
	s.out.ok("the first four containers still run: scaling up does not restart them")
	return s.checkReach(ctx, now, allNodes...)
}

// loadTwelve is step 10.
func (s *demo) loadTwelve(ctx context.Context) (err error) {
	s.out.step("10. Load again", "")
	s.twelve, err = s.loadReplicas(ctx, "12 replicas")
	return err
}

// checkServiceList shows "service ls" and checks its columns.
func (s *demo) checkServiceList(ctx context.Context, replicas string) error {
	return s.checkList(ctx, "service", "{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}} {{.Ports}}",
		fmt.Sprintf("%s replicated %s %s *:80->8000/tcp", serviceName, replicas, s.image))
}

// checkList waits until the list of nodes or services is as wanted in a format, and then shows it.
func (s *demo) checkList(ctx context.Context, kind, format, want string) error {
	if err := await(ctx, func() error {
		text, err := s.runQuietly(ctx, "vm1", "miniswarm", kind, "ls", "--format", format)
		if err != nil {
			return err
		}
		return expect(text == want, "%s ls says %q, not %q"+bugHint, kind, text, want)
	}); err != nil {
		return err
	}
	_, err := s.runShown(ctx, "vm1", "miniswarm", kind, "ls")
	return err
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

// timeToConverge waits until n tasks run, none of them on the node with the id notOn. It returns the seconds from began
// until the last of them was running. The nodes share this machine's clock.
func (s *demo) timeToConverge(ctx context.Context, began time.Time, n int, notOn string) (float64, error) {
	last := began
	err := await(ctx, func() error {
		tasks, err := s.wantedTasks(ctx)
		if err != nil {
			return err
		}
		running := 0
		for _, t := range tasks {
			if t.Status.State != "running" || t.NodeID == notOn {
				continue
			}
			running++
			if t.Status.Timestamp.After(last) {
				last = t.Status.Timestamp
			}
		}
		return expect(running == n, "%d replicas run on live nodes, not %d"+bugHint, running, n)
	})
	return round(last.Sub(began).Seconds()), err
}
