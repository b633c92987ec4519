package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// doctorInterval is how long the cluster has to repair itself before doctor is asked, and between two diagnoses.
const doctorInterval = 5 * time.Second

// settle is check 5. It follows doctor's advice once two diagnoses in a row have given it.
func (c *chaos) settle(ctx context.Context) (facts chaosFacts, err error) {
	if err := wait.Within(ctx, c.limit, func() error { return c.checkNodes(ctx) }); err != nil {
		return nil, err
	}
	var earlier, followed []string
	err = wait.Within(ctx, c.limit, func() error {
		unsettled := wait.Within(ctx, doctorInterval, func() (err error) {
			facts, err = c.checkSettled(ctx)
			return err
		})
		failures, advice, err := c.diagnose()
		if err = errors.Join(unsettled, err, failures); err == nil {
			return nil
		}
		c.logf("not settled: %v", err)
		for _, line := range advice {
			if slices.Contains(earlier, line) && !slices.Contains(followed, line) {
				followed = append(followed, line)
				if c.follow(ctx, line) {
					advice = nil // the rest may be outdated
					break
				}
			}
		}
		earlier = advice
		return err
	})
	return facts, err
}

// quotedCommand matches a command without placeholders, which are in capitals.
var quotedCommand = regexp.MustCompile(`'miniswarm ([^'A-Z]+)'`)

// diagnose returns doctor's failures, and the commands that it prints for them and for the application's warnings.
func (c *chaos) diagnose() (failures error, advice []string, err error) {
	d, err := c.doctor(c.t, "vm1")
	for _, where := range append([]string{"cluster"}, chaosHosts...) {
		for _, f := range d.findings(where) {
			if isFailure(f) {
				failures = errors.Join(failures, fmt.Errorf("doctor: %s: %s", where, f.Says))
			}
			if isProblem(f) {
				for _, command := range quotedCommand.FindAllStringSubmatch(f.Says+f.Cure, -1) {
					advice = append(advice, command[1])
				}
			}
		}
	}
	return failures, advice, err
}

var readOnlyCommand = regexp.MustCompile(`^(doctor|simulate|\w+ (ls|ps|logs|explain|history|inspect|stats))\b`)

// follow runs a command that doctor has printed, unless it only shows something.
func (c *chaos) follow(ctx context.Context, line string) bool {
	if readOnlyCommand.MatchString(line) {
		return false
	}
	if strings.HasPrefix(line, "volume rm ") && len(c.setAside) > 0 {
		return false // the cluster must recover without giving up those records
	}
	c.advised++
	if e := c.step.events[0]; !c.disturbed(e) && !e.kind().fault && !slices.Contains(e.args, "stay") {
		c.violate(checkEffect, "nothing has disturbed '%s', but the cluster needs 'miniswarm %s'", e, line)
	}
	c.command(ctx, chaosEvent{}, "doctor")
	r := c.command(ctx, chaosEvent{}, strings.Fields(line)...)
	if strings.Contains(line, " rollback ") {
		facts := c.restoredBy(r, true)
		c.rememberRelease(r, facts)
		c.step.add(chaosChange{facts, r.ok})
	}
	return true
}

func (c *chaos) checkNodes(ctx context.Context) error {
	if err := onEach(ctx, chaosHosts, c.checkReconnected); err != nil {
		return err
	}
	var err error
	for _, host := range c.managers { // after a recovery, only one is a manager
		if err = c.checkReadyOn(ctx, host); err == nil {
			break
		}
	}
	return err
}

// checkSettled returns the facts if no change is in progress, each replica has one container, and all nodes serve all.
func (c *chaos) checkSettled(ctx context.Context) (chaosFacts, error) {
	for _, check := range []func(context.Context) error{c.checkServices, c.checkManagers, c.checkIdle, c.checkServing} {
		if err := check(ctx); err != nil {
			return nil, err
		}
	}
	facts, err := c.observe(ctx)
	return facts, errors.Join(err, c.checkServices(ctx))
}

func (c *chaos) checkManagers(ctx context.Context) error {
	nodes, err := c.swarm("vm1").NodeList(ctx, swarm.NodeListOptions{})
	for _, n := range nodes {
		isReachable := n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
		if !isReachable && !slices.Contains(c.workers, n.Description.Hostname) {
			return fmt.Errorf("%s is no reachable manager", n.Description.Hostname)
		}
	}
	return errors.Join(err, onEach(ctx, c.managers, c.checkReadyOn))
}

// checkServices compares each service with its tasks, and those with the engines' containers.
func (c *chaos) checkServices(ctx context.Context) error {
	api := c.swarm("vm1")
	services, servicesErr := api.ServiceList(ctx, swarm.ServiceListOptions{})
	tasks, tasksErr := api.TaskList(ctx, swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("desired-state", "running")),
	})
	if err := errors.Join(servicesErr, tasksErr); err != nil {
		return err
	}
	replicas, running, slots := map[string]uint64{}, map[string]bool{}, map[string]string{}
	for _, task := range tasks {
		if task.Status.State != swarm.TaskStateRunning {
			return fmt.Errorf("task %s is %s: %s", task.ID, task.Status.State, task.Status.Err)
		}
		slot := fmt.Sprintf("%s.%d", task.ServiceID, task.Slot)
		if other, taken := slots[slot]; taken {
			return fmt.Errorf("the tasks %s and %s run in the same slot", other, task.ID)
		}
		slots[slot] = task.ID
		replicas[task.ServiceID]++
		running[task.ID] = true
	}
	ended := []swarm.UpdateState{swarm.UpdateStateCompleted, swarm.UpdateStateRollbackCompleted}
	for _, s := range services {
		update, wanted := s.UpdateStatus, *s.Spec.Mode.Replicated.Replicas
		if s.Spec.Name == chaosStack+"_migrate" { // it has ended, perhaps with an error
			update, wanted = nil, 0
		}
		if update != nil && !slices.Contains(ended, update.State) {
			return fmt.Errorf("the update of %s is %s: %s", s.Spec.Name, update.State, update.Message)
		}
		if replicas[s.ID] != wanted {
			return fmt.Errorf("%s runs %d tasks instead of %d", s.Spec.Name, replicas[s.ID], wanted)
		}
	}
	return c.checkContainersOf(ctx, running)
}

// checkContainersOf returns an error unless each task has one running container, and no other runs. It empties tasks.
func (c *chaos) checkContainersOf(ctx context.Context, tasks map[string]bool) error {
	for _, host := range chaosHosts {
		containers, err := c.taskContainers(ctx, host, false)
		if err != nil {
			return err
		}
		for _, one := range containers {
			if !tasks[one.Labels[taskLabel]] {
				return fmt.Errorf("container %s on %s belongs to no running task", one.Names[0], host)
			}
			delete(tasks, one.Labels[taskLabel])
		}
	}
	for id := range tasks {
		return fmt.Errorf("task %s has no running container", id)
	}
	return nil
}

// checkIdle looks for what continues after its command was interrupted.
func (c *chaos) checkIdle(ctx context.Context) error {
	const script = `"$0" stack history --format '{{.Outcome}}' "$1" && "$0" volume ls --format '{{.State}}'`
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	out, err := c.Output(ctx, "vm1", "sh", "-c", script, c.binary, chaosStack)
	for _, state := range []string{"deploying", "rolling out", "arriving"} {
		if strings.Contains(out, state) {
			return fmt.Errorf("a release or volume is still %s", state)
		}
	}
	return err
}

func (c *chaos) checkServing(ctx context.Context) error {
	replicas := map[string]int{chaosSiteURL: mostReplicas, chaosPrimesURL: mostReplicas}
	for _, l := range chaosLedgers {
		replicas[l.url()] = 1
	}
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	for url, n := range replicas {
		for turn := range n * len(chaosHosts) {
			if err := visitPage(url)(ctx, c.access.forVisitor(turn)); err != nil {
				return err
			}
		}
	}
	for name, records := range c.records {
		if err := records.write(ctx); err != nil {
			return fmt.Errorf("ledger %s: %w", name, err)
		}
	}
	return nil
}

// mostReplicas is the largest argument of the event "scale". So many requests to a node reach every replica.
const mostReplicas = 6
