package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

type lifecycleStep struct {
	name string
	play func(*lifecycle, *testing.T)
	// In a quiet step, no request of any application may fail.
	quiet bool
	// A planned step stops containers. A request may fail only if it is in flight to one, or by an exception.
	planned bool
	// harmless steps break nothing, so they cause no alert unless the client sees an outage.
	harmless bool
}

// lifecycleSteps begins with the upgrade, because a deployment can end downgrades to the latest release. From the
// first deployment on, each step begins where the one before has ended.
var lifecycleSteps = []lifecycleStep{
	{name: "upgrade", play: (*lifecycle).upgradeCluster, quiet: true, harmless: true},
	{name: "failover", play: (*lifecycle).failover},
	{name: "first", play: (*lifecycle).firstDeployment, quiet: true, harmless: true},
	{name: "again", play: (*lifecycle).sameAgain, quiet: true, harmless: true},
	{name: "release", play: (*lifecycle).goodRelease, planned: true, harmless: true},
	{name: "crash", play: (*lifecycle).crashingRelease, planned: true},
	{name: "broken", play: (*lifecycle).brokenReleases},
	{name: "one-off", play: (*lifecycle).oneOff, quiet: true, harmless: true},
	{name: "scale", play: (*lifecycle).scale, planned: true, harmless: true},
	{name: "drain", play: (*lifecycle).drain, planned: true, harmless: true},
	{name: "other off", play: (*lifecycle).otherNodeFails},
	{name: "data off", play: (*lifecycle).dataNodeFails},
	{name: "reboot", play: (*lifecycle).reboot},
	{name: "recovery", play: (*lifecycle).recovery},
}

func (w *lifecycle) upgradeCluster(t *testing.T) { w.upgradeFrom(t, latestRelease) }

// An earlier release deploys the application. Neither the upgrade nor today's deployment of the same files restarts it.
func (w *lifecycle) upgradeFrom(t *testing.T, commit string) {
	old := releasedBinary(t, commit)
	for _, host := range w.managers {
		w.downgrade(t, host, old, commit)
	}
	w.startCluster(t)
	w.open(t, true)
	eventually(t, "the client works", appLimit, w.records.works(10))
	w.records.take() // what it has seen so far tells of the earlier release
	before := w.containers(t)
	w.must(t, "backup", filepath.Join(t.TempDir(), "before-upgrade.backup"))
	if commit == latestRelease {
		w.nodeByNode(t, func(host string) { w.upgrade(t, host, commit) })
	} else {
		w.upgradeAtOnce(t) // only neighboring releases run together
	}
	w.must(t, "stack", "deploy")
	expectSameContainers(t, before, w.containers(t))
}

func (w *lifecycle) nodeByNode(t *testing.T, restart func(host string)) {
	for _, host := range w.managers {
		restart(host)
		eventually(t, host+" is back", stepTimeout, func() error {
			_, err := w.tryMiniswarm(t, host, "node", "ls")
			return err
		})
		w.waitAllReady(t)
	}
}

// A new deployment fails over twice, and takes each former master back. "data off" fails over after releases.
func (w *lifecycle) failover(t *testing.T) {
	w.firstDeployment(t)
	for range 2 {
		w.dataNodeFails(t)
		if err := wait.Within(t.Context(), stepTimeout, func() error { return w.app.rejoined(t, w) }); err != nil {
			t.Errorf("the failover has worked, but the next one may not: %v", err)
		}
		w.waitForRecords(t)
		w.expectRecords(t)
	}
}

func (w *lifecycle) firstDeployment(t *testing.T) {
	if w.records == nil { // go test -run has left out the upgrade
		w.startCluster(t)
	} else {
		w.records.stop()
		w.must(t, "stack", "rm", "--wait", w.name)
		eventually(t, "the volumes are gone", stepTimeout, func() error { return w.removeVolumes(t.Context()) })
	}
	w.expectOutput(t, "dry run", w.must(t, "stack", "deploy", "--dry-run"))
	w.open(t, false)
}

func (w *lifecycle) sameAgain(t *testing.T) {
	before := w.containers(t)
	w.expectOutput(t, "unchanged", w.must(t, "stack", "deploy"))
	expectSameContainers(t, before, w.containers(t))
}

func (w *lifecycle) goodRelease(t *testing.T) {
	before := w.containers(t)
	w.change(t, w.app.good)
	w.expectOutput(t, "good release", statelessRows.ReplaceAllString(w.mustNotWarn(t, "stack", "deploy"), ""))
	w.expectServing(t)
	if slices.Equal(before, w.containers(t)) {
		t.Error("the release has replaced no container")
	}
}

func (w *lifecycle) crashingRelease(t *testing.T) {
	w.deployMistake(t, w.app.crash, regexp.QuoteMeta(w.app.crashPrints), "--rollback-on-failure")
	w.expectServing(t)
	w.must(t, "stack", "deploy") // doctor warns of the rollback until a deployment succeeds
}

// The second release is no worse than the first. It must fail too, and the rollback must skip both.
func (w *lifecycle) brokenReleases(t *testing.T) {
	if !w.app.survivesBroken {
		w.records.expectFaults() // a held request would delay the comparison with doctor
	}
	for i, mistake := range w.app.broken {
		w.deployMistake(t, mistake, w.app.brokenCauses[i])
	}
	eventually(t, "doctor agrees with the client", appLimit, func() error {
		seen := w.records.lastResult()
		failures, err := w.findings(t, isFailure)
		down := seen != nil || w.app.replicated // a store serves without its broken member
		if down != (len(failures) > 0) {
			return fmt.Errorf("the client's error is %v, and doctor's failures are %q", seen, failures)
		}
		return err
	})
	w.records.shortTimeout.Store(false)
	w.must(t, "stack", "rollback", w.name)
	w.expectServing(t)
}

// deployMistake deploys a broken release, and restores the files. The command must exit with 1, which it does not if
// the test's timeout kills it. Its output must match the cause, because a failed build also exits with 1.
func (w *lifecycle) deployMistake(t *testing.T, mistake edit, cause string, flags ...string) {
	undo := w.change(t, mistake)
	out, err := w.try(t, append([]string{"stack", "deploy"}, flags...)...)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		t.Errorf("the deployment of a broken release: got %v, want exit code 1", err)
	}
	if !regexp.MustCompile(cause).MatchString(out) {
		t.Errorf("the output does not show the cause, %q", cause)
	}
	if err := undo(); err != nil {
		t.Fatal(err)
	}
}

func (w *lifecycle) oneOff(t *testing.T) {
	before := w.containers(t)
	expectParts(t, w.must(t, append([]string{"service", "run"}, w.app.oneOff...)...), w.app.oneOffPrints)
	eventually(t, "the one-off task is gone", stepTimeout, func() error {
		if now := w.containers(t); !slices.Equal(before, now) {
			return fmt.Errorf("the containers are %+v, and were %+v", now, before)
		}
		return nil
	})
}

func (w *lifecycle) scale(t *testing.T) {
	service := w.name + "_" + w.app.scales
	before := len(w.replicas(t, service))
	for _, n := range []int{before + 2, before} {
		w.mustNotWarn(t, "service", "scale", fmt.Sprintf("%s=%d", service, n))
		if all := w.waitRunning(t, service, n); w.app.sharesVolume && len(replicasPerHost(all)) > 1 {
			t.Fatalf("replicas have started without the volume: %v", all)
		}
		w.waitForRecords(t)
	}
}

func (w *lifecycle) drain(t *testing.T) {
	host := w.dataHost(t)
	w.must(t, "node", "update", "--availability", "drain", "--move-volumes", "--wait", host)
	w.expectServing(t)
	if w.dataHost(t) == host {
		t.Errorf("the data is still on %s", host)
	}
	out := w.mustNotWarn(t, "node", "update", "--availability", "active", host)
	moves := strings.Split(out, "run 'miniswarm ")[1:]
	if sharesNode := w.app.replicated; sharesNode != (len(moves) > 0) {
		t.Errorf("only the members of a store need advice, but there are %d moves", len(moves))
	}
	for _, advice := range moves {
		command, _, _ := strings.Cut(advice, "'")
		w.must(t, strings.Fields(command)...)
	}
	w.must(t, "rebalance")
}

// The application works while a node without data is off, or in a store another member's than in the next step.
func (w *lifecycle) otherNodeFails(t *testing.T) {
	withData := strings.Fields(w.must(t, "volume", "ls", "--format", `{{if eq .State "current"}}{{.Hostname}}{{end}}`))
	if w.app.replicated {
		withData = []string{w.waitRunning(t, w.writingService(t), 1)[0].host}
	}
	others := slices.DeleteFunc(slices.Clone(w.managers), func(h string) bool { return slices.Contains(withData, h) })
	if len(others) == 0 {
		t.Fatalf("every node has data, although one was drained: %v", withData)
	}
	host := others[0]
	for _, r := range w.containers(t) { // a node with a replica has more to lose
		if slices.Contains(others, r.host) {
			host = r.host
		}
	}
	w.cutPower(t, host)
	w.records.shortTimeout.Store(false)
	w.waitForRecords(t)
	w.waitForAlert(t, " is down")
	w.restorePower(t, host)
}

// The service waits for its data, and the owner is told. If it is a master, another member takes over.
func (w *lifecycle) dataNodeFails(t *testing.T) {
	service := w.writingService(t)
	host := w.waitRunning(t, service, 1)[0].host
	saved := w.savedUntil(t)
	cut := w.cutPower(t, host)
	if w.app.unsynced {
		w.unsavedFrom, w.unsavedUntil = saved, cut
	}
	if w.app.replicated {
		w.waitForRecords(t)
	}
	if w.app.master != nil {
		t.Logf("%s has taken over from %s", w.writingService(t), service)
	}
	w.waitForAlert(t, service+": 0/1 replicas")
	failures, err := w.findings(t, isFailure)
	if expectParts(t, strings.Join(failures, "\n"), service+": 0/1 replicas", "waits for node "+host); err != nil {
		t.Error(err)
	}
	w.try(t, "doctor")
	if started := w.replicas(t, service); len(started) > 0 {
		t.Errorf("%s runs without its data: %+v", service, started)
	}
	w.restorePower(t, host)
}

// writingService returns the service that stores new records. It waits for a running master, if there are masters.
func (w *lifecycle) writingService(t *testing.T) string {
	t.Helper()
	service := w.app.data
	if w.app.master != nil {
		eventually(t, "the members agree on a master", stepTimeout, func() (err error) {
			service, err = w.app.master(t, w)
			return err
		})
	}
	return w.name + "_" + service
}

// All machines shut down in the order that systemd has for the units, and start again.
func (w *lifecycle) reboot(t *testing.T) {
	w.records.expectFaults()
	w.onAll(t, w.StopDaemon)
	w.onAll(t, w.StopEngine)
	w.onAll(t, w.syncDisk)
	w.onAll(t, w.Fail)
	w.onAll(t, w.Start)
	w.waitAllReady(t)
}

// The client goes on during the backup. Then the three machines are lost, and the fourth gets the backup and its key.
func (w *lifecycle) recovery(t *testing.T) {
	w.change(t, edit{file: "../backup.key", new: "a key that is as long as the manual's: 44 B\n"})
	w.unsavedFrom = w.savedUntil(t)
	w.must(t, "backup", "--all", "--key-file", "../backup.key", "../monday")
	w.must(t, "backup", "--check", "--key-file", "../backup.key", "../monday")
	if failed := w.records.take().failed; len(failed) > 0 {
		t.Errorf("requests have failed during the backup: %v", failed)
	}
	w.records.expectFaults()
	w.onAll(t, w.Fail)
	w.managers, w.unsavedUntil = []string{"vm4"}, time.Now()
	w.useNodes("vm4")
	w.must(t, "recover", "--all", "--advertise-addr", "eth0", "--from", "../monday", "--key-file", "../backup.key")
}

// savedUntil returns a time before which all acknowledged records are in files, where a sync or a backup finds them.
func (w *lifecycle) savedUntil(t *testing.T) time.Time {
	if w.app.snapshot == "" {
		return time.Now()
	}
	r := w.waitRunning(t, w.name+"_"+w.app.data, 1)[0]
	out, err := w.Output(t.Context(), r.host, "docker", "exec", r.id, "stat", "-c", "%Y", w.app.snapshot)
	if err != nil {
		t.Fatal(err)
	}
	modified, err := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return time.Unix(modified, 0)
}

// expectServing checks a command's report that the application runs: the next request fails only by an exception.
func (w *lifecycle) expectServing(t *testing.T) {
	t.Helper()
	err := w.records.write(t.Context())
	if err != nil && w.app.exceptionFor(failedRequest{err: err}) == nil {
		t.Errorf("the command has returned, but the application does not respond: %v", err)
	}
}

func (c *testCluster) syncDisk(ctx context.Context, host string) error {
	_, err := c.Output(ctx, host, "sync", "--file-system", filepath.Join(c.Dir(), host, "disk"))
	return err
}

// cutPower waits until the other managers have given up the host, and returns when it has lost power. What earlier
// steps wrote is on its disk, as it would be a day later. The last records are only there if the program syncs them.
func (w *lifecycle) cutPower(t *testing.T, host string) (cut time.Time) {
	inject(t, w.syncDisk, host)
	w.waitForRecords(t)
	t.Logf("%s: %s loses power", time.Now().Format(time.TimeOnly), host)
	w.records.expectFaults()
	w.useNodes(w.others(host)...)
	inject(t, w.Fail, host)
	w.records.expectFaults() // the host's last acknowledgement has arrived
	cut = time.Now()
	eventually(t, host+" is Down", stepTimeout, func() error {
		node, _, err := w.swarm(w.leader()).NodeInspectWithRaw(t.Context(), host)
		if err != nil || node.Status.State != swarm.NodeStateDown {
			return fmt.Errorf("it is %q: %v", node.Status.State, err)
		}
		return nil
	})
	return cut
}

func (w *lifecycle) restorePower(t *testing.T, host string) {
	t.Logf("%s: %s has power", time.Now().Format(time.TimeOnly), host)
	inject(t, w.Start, host)
	w.waitAllReady(t)
	w.useNodes(w.managers...)
}

func (w *lifecycle) waitForAlert(t *testing.T, about string) {
	t.Helper()
	eventually(t, "an alert about "+about, appLimit, func() error {
		if open := slices.Collect(maps.Values(w.openAlerts())); !strings.Contains(fmt.Sprint(open), about) {
			return fmt.Errorf("open: %q", open)
		}
		return nil
	})
}

func (w *lifecycle) dataHost(t *testing.T) string {
	t.Helper()
	return w.waitRunning(t, w.name+"_"+w.app.data, 1)[0].host
}

// containers returns the running containers of all services.
func (w *lifecycle) containers(t *testing.T) (all []replica) {
	t.Helper()
	for service := range strings.FieldsSeq(w.miniswarm(t, w.leader(), "service", "ls", "--format", "{{.Name}}")) {
		all = append(all, w.replicas(t, service)...)
	}
	return all
}
