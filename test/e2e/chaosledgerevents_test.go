package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// buildDeclared builds the images with a VOLUME. A file in it differs, so a new image has to update the volume.
func (c *chaos) buildDeclared(ctx context.Context) error {
	for _, tag := range []string{":1", ":2"} {
		file := writeFile(c.t, "Dockerfile", "FROM "+c.witness+tag+"\nCOPY Dockerfile /data/README\nVOLUME /data\n")
		if _, err := c.BuildImage(ctx, "vm1", filepath.Dir(file), "declared"+tag); err != nil {
			return err
		}
	}
	return nil
}

// newImage is a release in which all ledgers get another image.
func (c *chaos) newImage(ctx context.Context, e chaosEvent) error {
	c.mu.Lock()
	c.project = c.project.with("ledgers", c.nextNumber())
	c.project.Tag = c.project.Tag%2 + 1
	c.project.DropsVolume = e.args[0] == "without-volume"
	project := c.project
	c.mu.Unlock()
	return c.deployGood(ctx, e, project)
}

// scaleLedger scales to two replicas and back. If the first has just crashed then, the second may be the one to stay.
func (c *chaos) scaleLedger(ctx context.Context, e chaosEvent) error {
	ledger, crashes := e.args[0], e.args[1] == "crashed"
	if r, _ := c.someReplica(ctx, ledger); !strings.Contains(r.image, "/declared:") {
		ledger = "anonymous" // without a VOLUME, a new replica of the other would have no place for its records
	}
	first, found := c.someReplica(ctx, ledger)
	if !found {
		return errors.New("the ledger does not run")
	}
	c.step.twoVolumes = ledger
	since, volume := time.Now(), c.volumes[ledger]
	if !c.finish(ctx, e, "service", "scale", c.service(ledger)+"=2") || !c.writeThroughAll(ctx, ledger) {
		return nil
	}
	if crashes {
		c.byHand(ctx, first.host, "kill", first.name)
	}
	if !c.finish(ctx, e, "service", "scale", c.service(ledger)+"=1") {
		return nil
	}
	if c.findVolume(ledger); crashes && c.volumes[ledger] != volume {
		since = time.Time{}
		c.backup = nil // it has the other volume
		c.step.add(chaosChange{effects: chaosFacts{ledger + " node": anyValue}})
	}
	if err := wait.Within(ctx, c.limit, func() error { return c.checkServices(ctx) }); err != nil {
		c.violate(checkRecovers, "after scaling down: %v", err)
	}
	c.expectAbandoned(ledger, since)
	c.records[ledger].client.(ledgerClient).unseen.Store(0) // reads have reached either replica
	return nil
}

// rename gives a ledger's service a new name for the rest of the script.
func (c *chaos) rename(ctx context.Context, e chaosEvent) error {
	ledger, uninterrupted := e.args[0], chaosEvent{on: e.on}
	if c.facts[ledger+" version"] != strconv.Itoa(c.project.Ledgers) {
		// After a rollback, more than the name would change.
		if err := c.deployGood(ctx, uninterrupted, c.project); err != nil {
			return err
		}
	}
	suffixes := map[string]string{}
	maps.Copy(suffixes, c.project.Suffixes)
	suffixes[ledger] = fmt.Sprint("-", c.nextNumber())
	c.project.Suffixes = suffixes
	if ledger == "declared" {
		c.project.DropsVolume = false // a new service would have no volume
	}
	c.backup = nil // it has the old name

	startsEmpty := c.project.belongsToReplica(ledger)
	if startsEmpty {
		c.step.twoVolumes = ledger
		c.step.add(chaosChange{effects: chaosFacts{ledger + " node": anyValue}})
	} else if err := c.renameWithoutPrune(ctx, uninterrupted, ledger); err != nil {
		return err
	}
	if e.interrupted() {
		if _, err := c.deploy(ctx, e, c.project, "--prune"); err != nil {
			return err
		}
	}
	if err := c.deployGood(ctx, uninterrupted, c.project, "--prune"); err != nil || len(c.violations) > 0 {
		return err
	}
	if startsEmpty {
		c.expectAbandoned(ledger, time.Time{})
		c.findVolume(ledger)
	}
	// With one more release, no later rollback renames the ledger in the middle of other events.
	c.project.Note = c.nextNumber()
	return c.deployGood(ctx, uninterrupted, c.project)
}

// renameWithoutPrune would start a second writer.
func (c *chaos) renameWithoutPrune(ctx context.Context, e chaosEvent, ledger string) error {
	project := c.project
	project.Unpublished = ledger // the old service's port would be another reason to refuse
	r, err := c.deploy(ctx, e, project)
	if r.ok {
		c.violate(checkWriter, "ledger %s was deployed under a second name", ledger)
	}
	return err
}

// failOver follows "Standby copies" in the manual, and then moves the ledger back onto the data that it has left.
func (c *chaos) failOver(ctx context.Context, e chaosEvent) error {
	ledger, standby := e.args[0], e.args[1]
	volume, home := c.volumes[ledger], c.facts[ledger+" node"]
	if standby == home {
		standby = c.others(home)[0]
	}
	isOnlyManager := slices.Equal(c.managers, []string{home})
	cutsPower := e.args[2] == "power-cut" && !isOnlyManager
	if cutsPower && e.host() == home {
		e.on = standby
	}
	copied := time.Now()
	if !c.finish(ctx, e, "volume", "copy", volume, standby) || !c.writeThroughAll(ctx, ledger) {
		return nil
	}
	if cutsPower {
		if err := c.Fail(ctx, home); err != nil {
			return err
		}
		c.expectAbandoned(ledger, copied)
		c.repeat(ctx, e, "volume", "move", volume, standby, "--from-copy") // refused until the node is Down
		if err := c.Start(ctx, home); err != nil {
			return err
		}
	} else {
		c.finish(ctx, chaosEvent{on: e.on}, "volume", "move", volume, standby, "--from-copy", "--force")
		c.expectAbandoned(ledger, copied)
	}
	if c.checkFailedOver(ctx, ledger, standby); len(c.violations) > 0 {
		return nil
	}
	if ledger == "created" {
		c.keptReplaced = append(c.keptReplaced, home) // the command may be interrupted before it says so
	}
	c.finish(ctx, e, "volume", "move", volume, home)
	return nil
}

// checkFailedOver makes the checks that the move back would hide.
func (c *chaos) checkFailedOver(ctx context.Context, ledger, standby string) {
	facts, err := c.settle(ctx)
	if err != nil {
		c.violate(checkRecovers, "after the failover: %v", err)
		return
	}
	before := len(c.setAside[ledger])
	c.checkRecords(ledgerNamed(ledger))
	c.checkSetAside(ctx)
	if facts[ledger+" node"] != standby || len(c.setAside[ledger]) == before {
		c.violate(checkEffect, "ledger %s does not serve its copy on %s", ledger, standby)
	}
	delete(c.step.abandoned, ledger)
}

// writeThroughAll writes two records through each node, which also reaches both replicas of a scaled ledger.
func (c *chaos) writeThroughAll(ctx context.Context, ledger string) (ok bool) {
	for range 2 * len(chaosHosts) {
		if err := wait.Within(ctx, stepTimeout, func() error { return c.records[ledger].write(ctx) }); err != nil {
			c.violate(checkRecovers, "ledger %s accepts no record: %v", ledger, err)
			return false
		}
	}
	return true
}
