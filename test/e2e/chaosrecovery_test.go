package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// chaosBackup is a backup whose command has exited with 0, with what the test knew when it began.
type chaosBackup struct {
	file     string
	began    time.Time
	facts    chaosFacts
	releases map[string]chaosFacts
	step     *stepState // whose changes it may contain
}

func (c *chaos) makeBackup(ctx context.Context, e chaosEvent) error {
	c.mu.Lock()
	backup := &chaosBackup{
		file:  filepath.Join(c.dir, fmt.Sprint(c.nextNumber(), ".backup")),
		began: time.Now(), facts: c.facts, releases: maps.Clone(c.releases), step: c.step,
	}
	c.mu.Unlock()
	r := c.command(ctx, e, "backup", "--all", "--key-file", c.keyFile, backup.file)
	if c.expectSuccess(e, r); !r.ok {
		return nil
	}
	// The machine checks it, because the host may be off by now.
	check := exec.CommandContext(ctx, c.tested, "--host", "unix:///nonexistent", "backup", "--check",
		"--key-file", c.keyFile, backup.file)
	if out, err := check.CombinedOutput(); err != nil {
		c.violate(checkEffect, "the backup has exited with 0, but fails its check: %v\n%s", err, out)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.backup = backup
	return nil
}

// needBackup makes a backup if the script has none yet. Every ledger then has a newer record.
func (c *chaos) needBackup(ctx context.Context, e chaosEvent) error {
	if c.backup == nil {
		if err := c.makeBackup(ctx, chaosEvent{name: "backup", on: e.on}); c.backup == nil {
			return errors.Join(err, errors.New("there is no backup to restore"))
		}
	}
	for _, records := range c.records {
		if err := wait.Within(ctx, stepTimeout, func() error { return records.write(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// restoreVolume follows "Restoring one volume" in the manual.
func (c *chaos) restoreVolume(ctx context.Context, e chaosEvent) error {
	if err := c.needBackup(ctx, e); err != nil {
		return err
	}
	ledger, uninterrupted := e.args[0], chaosEvent{on: e.on}
	c.finish(ctx, uninterrupted, "service", "scale", c.service(ledger)+"=0")
	c.finish(ctx, e, "volume", "import", c.volumes[ledger], c.facts[ledger+" node"], "--force",
		"--from-backup", c.backup.file, "--key-file", c.keyFile)
	c.expectRestore(ledger)
	c.finish(ctx, uninterrupted, "service", "scale", c.service(ledger)+"=1")
	return nil
}

// recoverAll loses all disks, and follows "Restoring the whole cluster".
func (c *chaos) recoverAll(ctx context.Context, e chaosEvent) error {
	if err := c.needBackup(ctx, e); err != nil {
		return err
	}
	if err := onEach(ctx, chaosHosts, c.Fail); err != nil {
		return err
	}
	if err := onEach(ctx, chaosHosts, inTurn(c.discardDisk, c.Start)); err != nil {
		return err
	}
	clear(c.setAside) // backups have only current data
	for _, l := range chaosLedgers {
		c.expectRestore(l.Name)
	}
	if !c.finish(ctx, e, c.withDataPath("recover", "--all", "--advertise-addr", "eth0",
		"--from", c.backup.file, "--key-file", c.keyFile)...) {
		return nil
	}
	c.releases = maps.Clone(c.backup.releases)
	for name := range c.facts.about("node") {
		c.step.add(chaosChange{chaosFacts{name: e.host()}, true})
	}
	if c.server != "" {
		c.server = e.host()
	}
	c.checkRestoredFacts(ctx)
	if err := c.deployGood(ctx, chaosEvent{on: e.on}, c.project); err != nil {
		return err
	}
	token, err := c.Output(ctx, e.host(), c.binary, "token", "--quiet", c.joiningRole())
	if err != nil {
		return err
	}
	for _, host := range c.others(e.host()) {
		c.finish(ctx, chaosEvent{on: host},
			c.withDataPath("join", "--token", strings.TrimSpace(token), c.addr(e.host(), 2377))...)
	}
	return nil
}

// checkRestoredFacts waits for the services of the backup, unless a command was changing them at that time.
func (c *chaos) checkRestoredFacts(ctx context.Context) {
	if len(c.backup.step.changes) > 0 && c.backup.step != c.step {
		return
	}
	err := wait.Within(ctx, c.limit, func() error {
		facts, err := c.observe(ctx)
		if wrong := facts.unexplained(c.backup.facts, c.step.changes); len(wrong) > 0 {
			return errors.Join(err, errors.New(strings.Join(wrong, "; ")))
		}
		return nil
	})
	if err != nil {
		c.violate(checkEffect, "after the recovery: %v", err)
	}
}

// recoverQuorum cuts the power of two managers, and follows "Lost quorum". The two then return with their disks.
func (c *chaos) recoverQuorum(ctx context.Context, e chaosEvent) error {
	lost := c.others(e.host())
	if err := onEach(ctx, lost, c.Fail); err != nil {
		return err
	}
	// The command refuses until the manager has noticed the loss.
	err := wait.Within(ctx, stepTimeout, func() error {
		out, _ := c.inProject(ctx, e.host(), c.dir, c.binary, "node", "ls")
		return contains(out, "does not have a leader")
	})
	if err != nil {
		return err
	}
	c.finish(ctx, e, "recover")
	if err := onEach(ctx, lost, c.Start); err != nil {
		return err
	}
	if err := wait.Within(ctx, appLimit, func() error { return c.checkNodes(ctx) }); err != nil {
		c.violate(checkRecovers, "the old managers have not returned: %v", err)
		return nil
	}
	c.repeat(ctx, e, append([]string{"node", "promote"}, lost...)...)
	return nil
}
