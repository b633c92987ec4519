package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// stackLeftovers prints what a host still has of the stack. 'volume rm' keeps what the user has created, and the
// current files of other host directories. $1 matches those, and $2 the volumes that must be gone.
const stackLeftovers = `exec 2>&1
docker ps --all --filter label=` + taskLabel + ` --format 'container {{.Names}}'
docker network ls --format 'network {{.Name}}' | grep ` + chaosStack + `
docker volume ls --format 'volume {{.Name}}' | grep "$2"
nft --stateless list ruleset 2>&1 | grep -av packets | sed 's/fd[0-9a-f:]*::/PREFIX/g' | grep -awE '8080|900[1-9]|Error'
find /etc/chaos-disk/ -path '*/miniswarm-copies/*' -type f
find /etc/chaos-disk/ -name ledger.db -size +0 | grep -vE "/srv/($1)/"
true`

// checkRemoval is check 6. It removes the stack with its volumes, and then the cluster.
func (c *chaos) checkRemoval(ctx context.Context, before map[string]map[string]string) {
	for _, records := range c.records {
		records.stop()
	}
	c.finish(ctx, chaosEvent{}, "stack", "rm", "--wait", chaosStack)
	c.command(ctx, chaosEvent{}, "volume", "ls")
	// Copies go first. One would take the place of its volume otherwise.
	for _, name := range c.volumes {
		c.command(ctx, chaosEvent{}, "volume", "rm", "--outdated", name)
	}
	err := wait.Within(ctx, stepTimeout, func() error {
		if err := c.removeVolumes(ctx); err != nil {
			return err
		}
		return onEach(ctx, chaosHosts, c.checkNoStackOn)
	})
	if err != nil {
		c.violate(checkRemoves, "after the removal of the stack and its volumes: %v", err)
		return
	}
	for _, host := range chaosHosts {
		c.finish(ctx, chaosEvent{on: host}, "leave", "--force")
	}
	for _, host := range chaosHosts {
		asBefore := func() error { return sameState(before[host], c.hostState(host)) }
		if err := wait.Within(ctx, stepTimeout, asBefore); err != nil {
			c.violate(checkRemoves, "%s has left the cluster: %v", host, err)
		}
	}
}

func (c *chaos) checkNoStackOn(ctx context.Context, host string) error {
	kept := []string{"existing[^/]*", chaosStack}
	if c.facts["created node"] == host {
		kept = append(kept, "created")
	}
	if slices.Contains(c.keptReplaced, host) {
		kept = append(kept, `created\.replaced-[^/]*`)
	}
	// Docker keeps the anonymous volumes of a container that a person removes, or that a crash leaves half created.
	// They must have no records.
	volumes := ""
	if c.script.events().has("docker-rm", "docker-prune", "power-cut", "kill-engine") {
		volumes = chaosStack
	}
	out, err := c.Output(ctx, host, "sh", "-c", stackLeftovers, "sh", strings.Join(kept, "|"), volumes)
	if out != "" {
		return fmt.Errorf("%s has:\n%s", host, out)
	}
	return err
}

var macAddress = regexp.MustCompile(`link/ether \S+`)

// hostState is the machineState without what a boot changes.
func (c *chaos) hostState(host string) map[string]string {
	state := c.machineState(c.t, host)
	state["devices"] = macAddress.ReplaceAllString(state["devices"], "")
	state["firewall rules"] = emptyRawTable.ReplaceAllString(state["firewall rules"], "")
	return state
}
