package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

const (
	// commandPoll is longer than the CLI's interval, to save CPU time.
	commandPoll = 500 * time.Millisecond
	// commandLimit ends a command that would wait forever.
	commandLimit = 15 * time.Minute
)

// errNoResult is the error of a command that has neither succeeded nor seen its rollout fail.
var errNoResult = errors.New("no result")

// commands makes the API calls of the CLI's commands, whose packages only cmd/miniswarm may import.
type commands struct {
	ctx context.Context
	w   *world
	// release is the one in progress, and reported is when the leader last heard of it.
	release  api.Release
	reported time.Time
}

func (c *commands) call(method, path string, body, response any) error {
	encoded, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	req := httptest.NewRequestWithContext(c.ctx, method, path, bytes.NewReader(encoded))
	req.Header.Set("Content-Type", "application/json")
	if c.release.ID != "" {
		req.Header.Set(api.HeaderRelease, c.release.ID)
	}
	rec := httptest.NewRecorder()
	c.w.leader().api.Cluster().ServeHTTP(rec, req)
	if rec.Code >= http.StatusBadRequest || response != nil && json.Unmarshal(rec.Body.Bytes(), response) != nil {
		return fmt.Errorf("%w: %s %s: %d %s", errNoResult, method, path, rec.Code, bytes.TrimSpace(rec.Body.Bytes()))
	}
	return nil
}

// service returns the service with that full name, or nil.
func (c *commands) service(name string) *cluster.Service {
	for svc := range c.w.leaderSnapshot().Services() {
		if svc.Spec.Name == name {
			return svc
		}
	}
	return nil
}

func (c *commands) poll(done func() (bool, error)) error {
	for began := time.Now(); time.Since(began) < commandLimit; {
		time.Sleep(commandPoll)
		if c.release.ID != "" && time.Since(c.reported) >= api.ReportInterval {
			if err := c.report(api.ReleaseReport{State: cluster.ReleaseDeploying}); err != nil {
				return err
			}
		}
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w after %s", errNoResult, commandLimit)
}

func (c *commands) report(report api.ReleaseReport) error {
	c.reported = time.Now()
	reporter := commands{ctx: c.ctx, w: c.w} // a report has no release header
	return reporter.call(http.MethodPost, api.ReportRelease.Path(stackName, c.release.ID), report, nil)
}

// write creates or updates a service. It tries again if the cluster has changed the service in between.
func (c *commands) write(spec swarm.ServiceSpec, query string) error {
	for {
		old := c.service(spec.Name)
		if old == nil {
			return c.call(http.MethodPost, "/services/create", spec, nil)
		}
		path := fmt.Sprintf("/services/%s/update?version=%d%s", old.ID, old.Version.Index, query)
		if err := c.call(http.MethodPost, path, spec, nil); err == nil || c.service(spec.Name).Version == old.Version {
			return err
		}
	}
}

func (c *commands) result(name string, isRollback bool) (outcome.Result, error) {
	id := c.service(name).ID
	var results map[string]outcome.Result
	err := c.call(http.MethodGet, api.Rollouts.URL(url.Values{
		"service": {id}, "rollback": {strconv.FormatBool(isRollback)}, "since": {c.release.Time.Format(time.RFC3339Nano)},
	}), nil, &results)
	return results[id], err
}

// awaitServices waits until each service has succeeded or failed once.
func (c *commands) awaitServices(isRollback bool, names ...string) error {
	var failures error
	err := c.poll(func() (bool, error) {
		names = slices.DeleteFunc(names, func(name string) bool {
			result, err := c.result(name, isRollback)
			failures = errors.Join(failures, err, result.Err())
			return result.State != outcome.Progressing
		})
		return len(names) == 0, nil
	})
	return errors.Join(failures, err)
}

// awaitCondition waits for a condition of depends_on. The dependencies here have one replica.
func (c *commands) awaitCondition(dep cluster.Dependency) error {
	filter := fmt.Sprintf(`{"service":{%q:true},"_up-to-date":{"true":true}}`, dep.On)
	meets := func(t swarm.Task) bool {
		hasStarted := t.Status.State == swarm.TaskStateStarting || t.Status.State == swarm.TaskStateRunning
		return t.Status.State == swarm.TaskStateComplete || hasStarted && dep.Condition == string(compose.Started)
	}
	return c.poll(func() (bool, error) {
		var tasks []swarm.Task
		listErr := c.call(http.MethodGet, "/tasks?filters="+url.QueryEscape(filter), nil, &tasks)
		result, err := c.result(dep.On, false)
		svc := c.service(dep.On)
		isMet := !isRolledBack(svc) && slices.ContainsFunc(outcome.Current(svc.Service, tasks), meets)
		return isMet, errors.Join(listErr, err, result.Err())
	})
}

// awaitRelease waits for the outcome of a release whose services are written, and reports it.
func (c *commands) awaitRelease(services []string) error {
	err := c.report(api.ReleaseReport{State: cluster.ReleaseDeploying, Written: true})
	if err = errors.Join(err, c.awaitServices(false, services...)); err != nil {
		return c.endRelease(err, true)
	}
	shown := ""
	return c.endRelease(c.poll(func() (bool, error) {
		var result api.ReleaseOutcome
		if err := c.call(http.MethodGet, api.StackOutcome.Path(stackName, c.release.ID), nil, &result); err != nil {
			return false, err
		}
		if text := fmt.Sprintf("the release is %s %s", result.State, result.Reason); text != shown {
			shown = text
			c.w.trace("%s", text)
		}
		return releaseResult(result.State, result.Reason)
	}), true)
}

func releaseResult(state cluster.ReleaseState, reason string) (decided bool, _ error) {
	switch state {
	case cluster.ReleaseRollingOut, cluster.ReleaseSucceeded:
		return state == cluster.ReleaseSucceeded, nil
	case cluster.ReleaseFailed:
		return true, errors.New(reason)
	}
	return true, fmt.Errorf("%w: the release is %s", errNoResult, state)
}

func (c *commands) endRelease(err error, written bool) error {
	defer func() { c.release = api.Release{} }()
	report := api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: written}
	if err != nil {
		report.State, report.Reason = cluster.ReleaseFailed, err.Error()
	}
	return errors.Join(err, c.report(report))
}

// newestResult is the newest outcome in "stack history".
func (c *commands) newestResult() (decided bool, _ error) {
	var stack api.Stack
	if err := c.call(http.MethodGet, api.StackHistory.Path(stackName), nil, &stack); err != nil {
		return false, err
	}
	newest := slices.MaxFunc(stack.Releases, func(a, b api.Release) int { return a.Number - b.Number })
	return releaseResult(newest.State, newest.Reason)
}

func (c *commands) load(file string) (specs *compose.Specs, req api.BeginRequest, err error) {
	files := []compose.File{{Name: "compose.yaml", Text: []byte(file)}}
	stack, err := compose.Load(compose.Options{Name: stackName, Dir: c.w.dir, Files: files})
	if err == nil {
		specs, err = stack.Specs(stackName)
	}
	if err != nil {
		return nil, req, fmt.Errorf("%w: %w", errNoResult, err)
	}
	for _, spec := range specs.Services {
		req.Services = append(req.Services, spec.Name)
		for _, dep := range stack.Depends[stack.ServiceKey(stackName, spec.Name)] {
			req.DependsOn = append(req.DependsOn,
				cluster.Dependency{Service: spec.Name, On: inStack(dep.Service), Condition: string(dep.Condition)})
			if dep.Condition == compose.Completed {
				req.Once = append(req.Once, inStack(dep.Service))
			}
		}
	}
	return specs, req, nil
}

// deploy is "stack deploy". With detach, it returns the first outcome that the history shows.
func (c *commands) deploy(file string, detach bool) error {
	specs, req, err := c.load(file)
	if err != nil {
		return err
	}
	if err := c.call(http.MethodPost, api.BeginRelease.Path(stackName), req, &c.release); err != nil {
		return err
	}
	if c.release.Number == 1 {
		if err := c.call(http.MethodPost, "/networks/create", specs.Networks[0], nil); err != nil {
			return c.endRelease(err, false)
		}
	}
	for _, spec := range specs.Services { // by name, which puts the dependencies of web before it
		for _, dep := range req.DependsOn {
			if dep.Service == spec.Name && !detach {
				err = errors.Join(err, c.awaitCondition(dep))
			}
		}
		if err == nil {
			err = c.write(spec, "")
		}
		if err != nil {
			return c.endRelease(err, false)
		}
	}
	if !detach {
		return c.awaitRelease(req.Services)
	}
	err = c.report(api.ReleaseReport{State: cluster.ReleaseInterrupted, Written: true})
	c.release = api.Release{}
	return errors.Join(err, c.poll(c.newestResult))
}

// update is "service update", with the flags that make a service match the file.
func (c *commands) update(file, name string) error {
	specs, req, err := c.load(file)
	if err != nil {
		return err
	}
	return c.change(specs.Services[slices.Index(req.Services, name)])
}

// updateThenScale is "service update" without a change of the replicas, followed by "service scale".
func (c *commands) updateThenScale(file, name string) error {
	specs, req, err := c.load(file)
	if err != nil {
		return err
	}
	spec := specs.Services[slices.Index(req.Services, name)]
	unscaled := spec
	unscaled.Mode = c.service(name).Spec.Mode
	forced := unscaled // a further update must not hide the first
	forced.TaskTemplate.ForceUpdate++
	if err := errors.Join(c.change(forced), c.change(unscaled)); err != nil {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	return c.change(spec)
}

func (c *commands) change(spec swarm.ServiceSpec) error {
	if err := c.write(spec, ""); err != nil {
		return err
	}
	return c.awaitServices(false, spec.Name)
}

func (c *commands) scaleToZero(name string) error {
	spec := c.service(name).Spec
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
	return c.change(spec)
}

func (c *commands) rollBackService(name string) error {
	if err := c.write(c.service(name).Spec, "&rollback=previous"); err != nil {
		return err
	}
	return c.awaitServices(true, name)
}

// rollBackStack is "stack rollback", to a release or with 0 to the last good one.
func (c *commands) rollBackStack(to int) error {
	var plan api.RollbackResponse
	req := api.RollbackRequest{To: to, InOrder: true}
	if err := c.call(http.MethodPost, api.RollBackStack.Path(stackName), req, &plan); err != nil {
		return err
	}
	if len(plan.Waiting) > 0 {
		return fmt.Errorf("%w: the test does not model a rollback that waits for %v", errNoResult, plan.Waiting)
	}
	var services []string
	for _, svc := range slices.Concat(plan.Kept, plan.Changed) {
		services = append(services, svc.Name)
	}
	if plan.Release == nil {
		return c.awaitServices(true, services...)
	}
	c.release = *plan.Release
	return c.awaitRelease(services)
}

func updateState(svc *cluster.Service) swarm.UpdateState {
	if svc == nil || svc.UpdateStatus == nil {
		return ""
	}
	return svc.UpdateStatus.State
}

func isRolledBack(svc *cluster.Service) bool {
	return updateState(svc) == swarm.UpdateStateRollbackStarted || updateState(svc) == swarm.UpdateStateRollbackCompleted
}
