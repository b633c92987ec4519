package e2e

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// These find the numbers of releases in a command's output.
var (
	succeededRelease = regexp.MustCompile(`(?m)^Release (\d+) .*succeeded`)
	restoredRelease  = regexp.MustCompile(`(?m)^(?:Rolling back stack|Nothing to change:) .*? release (\d+)`)
)

var noEarlierRelease = regexp.MustCompile(`has no (earlier release|release before)`)

func (c *chaos) release(ctx context.Context, e chaosEvent) error {
	c.mu.Lock()
	c.project = c.project.with(e.args[0], c.nextNumber())
	project := c.project
	c.mu.Unlock()
	return c.deployGood(ctx, e, project)
}

func (c *chaos) deployGood(ctx context.Context, e chaosEvent, project chaosProject, flags ...string) error {
	r, err := c.deploy(ctx, e, project, flags...)
	if err != nil {
		return err
	}
	c.expectSuccess(e, r)
	migrated := slices.ContainsFunc(c.monitor.processes("migrate"), func(p monitoredProcess) bool {
		return p.version == strconv.Itoa(project.Site)
	})
	if r.ok && !migrated {
		c.violate(checkEffect, "the release has succeeded without migration %d", project.Site)
	}
	c.rememberRelease(r, project.facts())
	return c.expect(ctx, project.facts(), r.ok)
}

// deploy writes the project to a new directory, so that two deployments can overlap.
func (c *chaos) deploy(ctx context.Context, e chaosEvent, p chaosProject, flags ...string) (chaosResult, error) {
	dir := filepath.Join(c.dir, strconv.Itoa(c.nextNumber()), chaosStack)
	if err := p.write(dir); err != nil {
		return chaosResult{}, err
	}
	args := append([]string{"stack", "deploy"}, flags...)
	if c.server == "" {
		return c.commandIn(ctx, e, dir, nil, args...), nil
	}
	file, files := "compose-"+filepath.Base(filepath.Dir(dir))+".yaml", "app.conf"
	if len(c.played) == 0 {
		files += " data ledger.db"
	}
	e.on = c.server
	args = append(args, "-c", file, chaosStack)
	return c.commandIn(ctx, e, dir, []string{"sh", "-ec", onServer, "sh", file, files}, args...), nil
}

// onServer brings the changed files to the project on the server, as 'git pull' would, and runs a command there.
const onServer = `to=/srv/` + chaosStack + `
[ /srv -ef /etc/chaos-disk/srv ]
mkdir -p $to
cp compose.yaml $to/$1
for file in site-* $2; do
	flock $to sh -c "diff -r $file $to/$file >/dev/null 2>&1 || cp -r $file $to"
done
sync -f $to
cd $to
shift 2
exec "$@"`

// rememberRelease notes what a rollback to the release of a command must restore.
func (c *chaos) rememberRelease(r chaosResult, facts chaosFacts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number := succeededRelease.FindStringSubmatch(r.out); r.ok && number != nil {
		c.releases[number[1]] = facts
	}
}

// restoredBy returns the facts of the release to which a command has rolled back. They are unknown for a release that
// succeeded after its command had ended, and if the command may have rolled back without naming a release.
func (c *chaos) restoredBy(r chaosResult, mayBeSilent bool) chaosFacts {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch number := restoredRelease.FindStringSubmatch(r.out); {
	case number == nil && !mayBeSilent:
		return nil
	case number != nil && c.releases[number[1]] != nil:
		return c.releases[number[1]]
	}
	return c.project.facts().unpredictable()
}

func (c *chaos) brokenRelease(ctx context.Context, e chaosEvent) error {
	mistake, rollsBack := e.args[0], e.args[1] == "rollback"
	part := map[string]string{
		"crash": "site", "errors": "site", "migration": "site", "image": "prime", "ledgers": "ledgers",
	}
	c.mu.Lock()
	project := c.project.with(part[mistake], c.nextNumber())
	c.mu.Unlock()
	project.Mistake = mistake
	r, err := c.deploy(ctx, e, project, fmt.Sprint("--rollback-on-failure=", rollsBack))
	if r.ok {
		c.violate(checkEffect, "the deployment of a broken release has exited with 0")
	}
	// The other parts may arrive. The broken one must not remain, nor the site after a failed migration.
	effects := project.with(part[mistake], 0).facts()
	c.step.add(chaosChange{effects: effects})
	if rollsBack {
		c.step.add(chaosChange{effects: c.restoredBy(r, c.disturbed(e))})
	}
	return err
}

func (c *chaos) rollback(ctx context.Context, e chaosEvent) error {
	migrations := len(c.monitor.processes("migrate"))
	r := c.command(ctx, e, "stack", "rollback", chaosStack)
	if !noEarlierRelease.MatchString(r.out) {
		c.expectSuccess(e, r)
	}
	if len(c.step.events) == 1 && len(c.monitor.processes("migrate")) > migrations {
		c.violate(checkEffect, "the rollback has run a migration")
	}
	facts := c.restoredBy(r, c.disturbed(e))
	c.rememberRelease(r, facts)
	return c.expect(ctx, facts, r.ok)
}

func (c *chaos) scale(ctx context.Context, e chaosEvent) error {
	service, replicas := e.args[0], e.args[1]
	r := c.command(ctx, e, "service", "scale", chaosStack+"_"+service+"="+replicas)
	c.expectSuccess(e, r)
	return c.expect(ctx, chaosFacts{service + " replicas": replicas}, r.ok)
}

func (c *chaos) rebalance(ctx context.Context, e chaosEvent) error {
	c.expectSuccess(e, c.command(ctx, e, "rebalance"))
	return nil
}

// drain activates the node again when the command has ended.
func (c *chaos) drain(ctx context.Context, e chaosEvent) error {
	host := e.args[0]
	args, staying := []string{"node", "update", "--availability", "drain", "--wait", host}, c.facts.about("node")
	if e.args[1] == "move-volumes" {
		args, staying = append(args, "--move-volumes"), nil
		c.step.add(chaosChange{effects: c.facts.about("node").unpredictable()})
	}
	r := c.command(ctx, e, args...)
	if !slices.Contains(slices.Collect(maps.Values(staying)), host) {
		c.expectSuccess(e, r)
	}
	if r.ok && !c.step.events.hasFault() {
		left, err := c.taskContainers(ctx, host, false)
		if err != nil {
			return err
		}
		for _, one := range left {
			c.violate(checkEffect, "the drain has exited with 0, but %s runs on %s", one.Names[0], host)
		}
	}
	c.repeat(ctx, e, "node", "update", "--availability", "active", host)
	return nil
}

// move takes another target if the ledger is on the event's.
func (c *chaos) move(ctx context.Context, e chaosEvent) error {
	ledger, target := e.args[0], e.args[1]
	if c.facts[ledger+" node"] == target {
		target = c.others(target)[0]
	}
	r := c.command(ctx, e, "volume", "move", c.volumes[ledger], target)
	c.expectSuccess(e, r)
	return c.expect(ctx, chaosFacts{ledger + " node": target}, r.ok)
}

// rollingUpgrade follows the manual: one node at a time, each until it is Ready again.
func (c *chaos) rollingUpgrade(ctx context.Context, _ chaosEvent) error {
	for _, host := range chaosHosts {
		c.hostLocks[host].Lock()
		err := c.installBinary(ctx, host, c.tested)
		c.hostLocks[host].Unlock()
		if err != nil {
			return err
		}
		if err := wait.Within(ctx, appLimit, func() error { return c.checkReconnected(ctx, host) }); err != nil {
			c.violate(checkRecovers, "%s after its upgrade: %v", host, err)
		}
		c.logf("%s is upgraded", host)
	}
	c.isOld.Store(false)
	return nil
}

// findVolume looks up the name that miniswarm has given to the volume of a ledger's single replica.
func (c *chaos) findVolume(ledger string) {
	eventually(c.t, "ledger "+ledger+" has a volume", stepTimeout, func() error {
		out := c.miniswarm(c.t, "vm1", "volume", "ls", "--quiet", "--filter", "state=current",
			"--filter", "service="+c.service(ledger))
		names := slices.DeleteFunc(strings.Fields(out), func(name string) bool { return strings.Contains(name, ".conf") })
		if len(names) != 1 {
			return fmt.Errorf("it has %q", names)
		}
		c.volumes[ledger] = names[0]
		c.everSingle[ledger] = append(c.everSingle[ledger], names[0])
		return nil
	})
}
