package e2e

import (
	"context"
	"errors"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// hosts returns those that an event's first argument names.
func (e chaosEvent) hosts() []string {
	if e.args[0] == "all" {
		return chaosHosts
	}
	return e.args[:1]
}

// outage takes the event's hosts down for its duration. Outages of one host follow each other.
func (c *chaos) outage(ctx context.Context, e chaosEvent, down ...hostAction) error {
	return onEach(ctx, e.hosts(), func(ctx context.Context, host string) error {
		c.hostLocks[host].Lock()
		defer c.hostLocks[host].Unlock()
		if err := inTurn(down...)(ctx, host); err != nil {
			return err
		}
		c.logf("%s of %s is in effect", e.name, host)
		retry.Sleep(ctx, e.lasts)
		return c.Start(ctx, host)
	})
}

// reboot stops a host in the order that systemd has for the units.
func (c *chaos) reboot(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.StopDaemon, c.StopEngine, c.syncDisk, c.Fail)
}

func (c *chaos) powerCut(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.Fail)
}

func (c *chaos) restartDaemon(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.StopDaemon)
}

func (c *chaos) killDaemon(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.KillDaemon)
}

func (c *chaos) restartEngine(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.StopEngine)
}

func (c *chaos) killEngine(ctx context.Context, e chaosEvent) error {
	return c.outage(ctx, e, c.KillEngine)
}

// interrupt suspends the event's host for its duration. It follows the host's outages, as those follow each other.
func (c *chaos) interrupt(ctx context.Context, e chaosEvent, begin, end hostAction) error {
	return c.interruptHost(ctx, e, e.args[0], begin, end)
}

func (c *chaos) interruptHost(ctx context.Context, e chaosEvent, host string, begin, end hostAction) error {
	c.hostLocks[host].Lock()
	defer c.hostLocks[host].Unlock()
	if err := begin(ctx, host); err != nil {
		return errors.Join(err, end(ctx, host))
	}
	c.logf("%s of %s is in effect", e.name, host)
	retry.Sleep(ctx, e.lasts)
	return end(ctx, host)
}

func (c *chaos) freeze(ctx context.Context, e chaosEvent) error {
	return c.interrupt(ctx, e, c.Pause, c.Resume)
}

// cut takes a host off the network, so that clients and the registry do not reach it either.
func (c *chaos) cut(ctx context.Context, e chaosEvent) error {
	return c.interrupt(ctx, e, c.Cut, func(ctx context.Context, host string) error {
		return errors.Join(c.Heal(ctx, host), c.addPartitions(ctx, host, 0)) // Heal also ends partitions
	})
}

// gap is check 8. The site has several replicas, and each ledger has one.
func (c *chaos) gap(ctx context.Context, e chaosEvent) error {
	routes := func() (all []echoRoute) {
		for _, host := range chaosHosts {
			site := c.viaDomain(host, "chaos.test", c.access.roots)
			all = append(all, site, site)
			for _, l := range chaosLedgers {
				all = append(all, viaAddress(c.addr(host, l.Port)))
			}
		}
		for _, r := range c.replicas(c.t, c.service("site")) {
			all = append(all, c.viaName(r, c.service("site")), c.viaName(r, c.service("named")))
		}
		return all
	}
	if err := c.checkGap(ctx, gap{e.args[0], e.lasts, defaultDownTime}, routes, c.logf); err != nil {
		c.violate(checkGaps, "%v", err)
	}
	return nil
}

// partition separates a host from the others. Clients still reach both sides.
func (c *chaos) partition(ctx context.Context, e chaosEvent) error {
	if err := c.addPartitions(ctx, e.args[0], +1); err != nil {
		return err
	}
	retry.Sleep(ctx, e.lasts)
	return c.addPartitions(ctx, e.args[0], -1)
}

// addPartitions changes the number of partitions that separate a host, and sets its packet loss accordingly.
func (c *chaos) addPartitions(ctx context.Context, host string, n int) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitions[host] += n
	for _, other := range c.others(host) {
		percent := 100 * min(1, c.partitions[host]+c.partitions[other])
		err = errors.Join(err, c.Lose(ctx, host, other, percent), c.Lose(ctx, other, host, percent))
	}
	return err
}

func (c *chaos) dockerRestart(ctx context.Context, e chaosEvent) error {
	if r, found := c.someReplica(ctx, e.args[0]); found {
		c.monitor.expectRevival(r.task)
		c.byHand(ctx, r.host, "restart", r.name)
	}
	return nil
}

// dockerStop starts the container again after the event's duration.
func (c *chaos) dockerStop(ctx context.Context, e chaosEvent) error {
	if r, found := c.someReplica(ctx, e.args[0]); found {
		c.byHand(ctx, r.host, "stop", r.name)
		retry.Sleep(ctx, e.lasts)
		c.monitor.expectRevival(r.task)
		c.byHand(ctx, r.host, "start", r.name)
	}
	return nil
}

func (c *chaos) dockerRemove(ctx context.Context, e chaosEvent) error {
	if r, found := c.someReplica(ctx, e.args[0]); found {
		c.byHand(ctx, r.host, "rm", "--force", r.name)
	}
	return nil
}

func (c *chaos) dockerPrune(ctx context.Context, e chaosEvent) error {
	c.byHand(ctx, e.args[0], "system", "prune", "--all", "--force")
	return nil
}

// someReplica finds none if another event of the step keeps the service down.
func (c *chaos) someReplica(ctx context.Context, service string) (r replica, found bool) {
	err := wait.Within(ctx, askLimit, func() error {
		all, err := c.tryReplicas(ctx, c.service(service))
		if len(all) == 0 {
			return errors.Join(err, errors.New("no container runs"))
		}
		r = all[0]
		return nil
	})
	if err != nil {
		c.logf("%s is left alone: %v", service, err)
	}
	return r, err == nil
}

// byHand runs a command of Docker's, which may fail: the engine can be down, or the container's address taken.
func (c *chaos) byHand(ctx context.Context, host string, args ...string) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	out, err := c.Output(ctx, host, append([]string{"docker"}, args...)...)
	c.logf("%s$ docker %s (error: %v)\n%s", host, strings.Join(args, " "), err, out)
}
