package e2e

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/health/notify"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// appsVariable chooses the applications of TestLifecycle: "all", or the name of one. `make apps` sets it.
const appsVariable = "MINISWARM_APPS"

// appLimit only ends a wait for an application that never comes back.
const appLimit = 5 * time.Minute

// Every application of examples/apps goes through lifecycleSteps on three managers of its own, and through its good
// release under Docker Compose. The test prints the results that docs/applications.md summarizes.
func TestLifecycle(t *testing.T) {
	var rows []lifecycleRow
	t.Cleanup(func() { printLifecycleTables(rows) })
	for _, name := range chosenApplications(t) {
		row := lifecycleRow{name: name, steps: map[string]stepCells{}, compose: new(stepCells)}
		rows = append(rows, row)
		t.Run(name, func(t *testing.T) { newLifecycle(t, name).live(t, row.steps) })
		t.Run(name+" under Compose", func(t *testing.T) { measureUnderCompose(t, name, row.compose) })
		if name == "django" || name == "wordpress" {
			t.Run(name+" takeover", func(t *testing.T) { takeOverApplication(t, name) })
		}
		if name == "rabbitmq" {
			t.Run(name+" without hostname", rabbitMQWithoutHostname)
		}
		if name == "django" {
			t.Run(name+" without named volumes", djangoWithoutNamedVolumes)
		}
	}
}

// Many upstream files leave Postgres and Redis with the VOLUME of their images.
func djangoWithoutNamedVolumes(t *testing.T) {
	w := newLifecycle(t, "django")
	for _, text := range []string{
		"    volumes:\n      - db:/var/lib/postgresql/data\n", "    volumes:\n      - queue:/data\n",
		"volumes:\n  db:\n  queue:\n",
	} {
		w.change(t, edit{file: "compose.yml", old: text})
	}
	w.variant = "-anonymous"
	w.live(t, map[string]stepCells{})
}

func chosenApplications(t *testing.T) []string {
	chosen := os.Getenv(appsVariable)
	if chosen == "" {
		t.Skip("'make apps' runs this test")
	}
	names := slices.Sorted(maps.Keys(applications))
	if chosen != "all" {
		if !slices.Contains(names, chosen) {
			t.Fatalf("there is no application %q; choose from %s", chosen, strings.Join(names, ", "))
		}
		names = []string{chosen}
	}
	return names
}

// make test-all has time for the quickest application.
func TestMosquittoLifecycle(t *testing.T) {
	newLifecycle(t, "mosquitto").live(t, map[string]stepCells{})
}

func TestEveryApplicationHasALifecycleTest(t *testing.T) {
	files, err := filepath.Glob("../../examples/apps/*/compose.yml")
	if err != nil || len(files) != len(applications) {
		t.Errorf("%d applications have a lifecycle test, but there are %q: %v", len(applications), files, err)
	}
	for name, app := range applications {
		if app.crashPrints == "" || slices.Contains(app.brokenCauses[:], "") {
			t.Errorf("%s has a mistake without a cause, so any failure would pass", name)
		}
	}
}

// lifecycle is the lifecycle test of one application on a cluster of its own. A fourth machine stays empty until the
// others are lost.
type lifecycle struct {
	*testCluster
	app       application
	name, dir string     // of the stack, and of the owner's copy
	variant   string     // ends the name of the golden file
	whole     *testing.T // outlasts the steps
	access    *appAccess
	alerts    *receiver
	records   *recordWriter
	// A step sets these if it may lose the records that were acknowledged between them.
	unsavedFrom, unsavedUntil time.Time
}

func newLifecycle(t *testing.T, name string) *lifecycle {
	if !applications[name].startsSlowly {
		t.Parallel()
	}
	c := soleCluster(t, "week", lab.Options{Nodes: 4, DiskMiB: 16 << 10, EngineOnDisk: true}, "witness")
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	return newLifecycleOn(t, c, name)
}

func newLifecycleOn(t *testing.T, c *testCluster, name string) *lifecycle {
	w := &lifecycle{testCluster: c, app: applications[name], name: name, dir: filepath.Join(t.TempDir(), name), whole: t}
	w.access = &appAccess{miniswarm: w.command}
	w.useNodes(c.managers...)
	if err := os.CopyFS(w.dir, os.DirFS("../../examples/apps/"+name)); err != nil {
		t.Fatal(err)
	}
	w.useLabRegistry(t)
	for file, text := range w.app.files {
		w.change(t, edit{file: file, new: text})
	}
	return w
}

var publicImage = regexp.MustCompile(`(?m)^( +image: |FROM )(\S+)`)

// useLabRegistry puts the application's images into the lab's registry, and that registry's name into its files.
func (w *lifecycle) useLabRegistry(t *testing.T) {
	images := map[string]bool{}
	err := filepath.WalkDir(w.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() != "compose.yml" && d.Name() != "Dockerfile" {
			return err
		}
		text := readFile(t, path)
		for _, m := range publicImage.FindAllStringSubmatch(text, -1) {
			images[m[2]] = true
		}
		return os.WriteFile(path, []byte(publicImage.ReplaceAllString(text, "${1}"+w.Registry()+"/$2")), 0o644)
	})
	if err != nil {
		t.Fatal(err)
	}
	w.pushStandIns(t, slices.Collect(maps.Keys(images))...)
}

// live plays the steps, and adds their cells to the row. It goes on after a failure as long as the client works.
func (w *lifecycle) live(t *testing.T, row map[string]stepCells) {
	defer func() {
		if w.records != nil {
			w.records.stop()
		}
	}()
	for _, step := range lifecycleSteps {
		cells, alive := stepCells{}, true
		passed := t.Run(step.name, func(t *testing.T) {
			if step.name == "scale" && w.app.scales == "" || step.name == "failover" && w.app.master == nil {
				return
			}
			alive = false
			defer func() {
				if t.Failed() {
					w.try(t, "stack", "ps", "--no-trunc", w.name)
					w.try(t, "stack", "logs", "--tail", "15", w.name)
				}
			}()
			told := len(w.alertsSince(0))
			var stops func() []containerStop
			if step.planned || step.name == "broken" && w.app.survivesBroken {
				stops = w.watchStops(t)
			}
			var visits func() string
			if step.planned {
				visits = w.countVisits(t)
			}
			step.play(w, t)
			if visits != nil {
				cells.visitors = visits()
			}
			seen := w.takeStock(t, step, told)
			cells.downtime = seen.cell()
			if stops != nil {
				cells.downtime = w.expectExplained(t, seen, stops())
			}
			alive = true
		})
		if !passed {
			cells = failedCells
		}
		if row[step.name] = cells; !alive {
			return
		}
	}
}

// takeStock ends a step. The application works again and has its records, the client has seen no more than the step
// allows, and doctor and the alerts say the same. It returns what the client has seen.
func (w *lifecycle) takeStock(t *testing.T, step lifecycleStep, told int) clientView {
	w.records.shortTimeout.Store(false)
	limit := appLimit
	if step.quiet || step.planned { // the step's commands have waited for the application
		limit = stepTimeout
	}
	eventually(t, "doctor finds no problem", limit, func() error {
		problems, err := w.findings(t, isProblem)
		if len(problems) > 0 {
			return errors.New(strings.Join(problems, "\n"))
		}
		return err
	})
	eventually(t, "every alert has ended", appLimit, func() error {
		if open := w.openAlerts(); len(open) > 0 {
			// Only answered requests resolve an alert about requests, and a client with a WebSocket sends none.
			return errors.Join(fmt.Errorf("open: %v", open), w.visitOnce(t))
		}
		return nil
	})
	w.writingService(t)
	if w.app.rejoined != nil {
		eventually(t, "the members are ready for a failover", stepTimeout, func() error { return w.app.rejoined(t, w) })
	}
	w.waitForRecords(t)
	w.expectRecords(t)

	seen := w.records.take()
	t.Logf("%d records, %d failed, away for %.1f s", seen.written, len(seen.failed), seen.away.Seconds())
	for i, err := range seen.failed {
		if i < 4 || i == len(seen.failed)-1 {
			t.Log(err)
		}
	}
	if step.quiet && len(seen.failed) > 0 {
		t.Errorf("%d requests have failed", len(seen.failed))
	}
	sawOutage := len(seen.failed) > 0 || seen.held >= notify.AlertDelay
	for _, alert := range w.alertsSince(told) {
		if step.harmless && !sawOutage && strings.Contains(alert.Key, w.name) {
			t.Errorf("the client has seen nothing, but the cluster has posted: %s", alert.Text)
		}
	}
	return seen
}

// expectExplained checks that a planned change has failed no request on a new connection. It returns the table's cell.
func (w *lifecycle) expectExplained(t *testing.T, seen clientView, stops []containerStop) string {
	causes := w.app.explain(seen.failed, stops)
	for _, f := range causes.unexplained {
		t.Errorf("neither in flight nor within the limits of an exception: %v", f)
	}
	own := 0
	for reason, n := range causes.exceptions {
		t.Logf("%d failed because %s", n, reason)
		own += n
	}
	if len(seen.failed) == 0 {
		return seen.cell()
	}
	return fmt.Sprintf("%.0f (%d+%d)", seen.away.Seconds(), causes.inFlight, own)
}

// waitForRecords waits until a record has gone through every node, and one more.
func (w *lifecycle) waitForRecords(t *testing.T) {
	t.Helper()
	eventually(t, "the client works", appLimit, w.records.works(len(w.managers)+1))
}

func (w *lifecycle) expectRecords(t *testing.T) {
	lost, err := w.records.missing(t.Context())
	if err != nil {
		t.Errorf("the client cannot list its records: %v", err)
	}
	if all := len(lost); !w.unsavedFrom.IsZero() {
		maps.DeleteFunc(lost, func(_ int, at time.Time) bool { return at.After(w.unsavedFrom) && at.Before(w.unsavedUntil) })
		t.Logf("%d records were not yet saved", all-len(lost))
	}
	if len(lost) > 0 {
		t.Errorf("acknowledged records are missing: %v", slices.Sorted(maps.Keys(lost)))
	}
	w.unsavedFrom = time.Time{}
}

func isFailure(f finding) bool { return f.Level == "failure" }

// isProblem also counts the warnings about the application. Others tell of the machine that runs the test.
func isProblem(f finding) bool {
	return isFailure(f) || f.Level == "warning" && slices.Contains([]string{"services", "domains", "volumes"}, f.Check)
}

// findings returns what doctor says of the cluster and its nodes.
func (w *lifecycle) findings(t *testing.T, counts func(finding) bool) (says []string, err error) {
	d, err := w.doctor(t, w.leader())
	for _, where := range append([]string{"cluster"}, w.managers...) {
		for _, f := range d.findings(where) {
			if counts(f) {
				says = append(says, f.Says)
			}
		}
	}
	return says, err
}

func (w *lifecycle) alertsSince(n int) []struct{ Text, State, Key string } {
	if w.alerts == nil {
		return nil
	}
	w.alerts.mu.Lock()
	defer w.alerts.mu.Unlock()
	return slices.Clone(w.alerts.messages[n:])
}

// openAlerts returns the texts of the alerts that have not ended, by their keys. Those about saturated CPUs are left
// out: they describe the machine that runs the test.
func (w *lifecycle) openAlerts() map[string]string {
	open := map[string]string{}
	for _, alert := range w.alertsSince(0) {
		if delete(open, alert.Key); alert.State == "began" && alert.Key != "load/nodes-full" {
			open[alert.Key] = alert.Text
		}
	}
	return open
}

// command runs miniswarm on a manager, in the owner's directory.
func (w *lifecycle) command(ctx context.Context, args ...string) (string, error) {
	return w.inProject(ctx, w.leader(), w.dir, append([]string{w.binary}, args...)...)
}

// inProject runs a command in a project's directory, and returns all that it has printed. A lab's hosts share the
// machine's files, so the directory gets a path that only the command sees, as on a laptop.
func (c *testCluster) inProject(ctx context.Context, host, dir string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*appLimit)
	defer cancel()
	const script = `mount --bind "$1" /mnt; cd "/mnt/$2"; shift 2; DOCKER_BUILDKIT=0 exec "$@" 2>&1`
	private := []string{"unshare", "--mount", "sh", "-ec", script, "sh", filepath.Dir(dir), filepath.Base(dir)}
	return c.Output(ctx, host, append(private, argv...)...)
}

func (w *lifecycle) try(t *testing.T, args ...string) (string, error) {
	t.Helper()
	began := time.Now()
	out, err := w.command(t.Context(), args...)
	t.Logf("%s $ miniswarm %s (%.1f s, failed: %t)\n%s", began.Format(time.TimeOnly), strings.Join(args, " "),
		time.Since(began).Seconds(), err != nil, out)
	return out, err
}

// must runs a command that has to succeed. If it fails, the step goes on, to show what else is wrong.
func (w *lifecycle) must(t *testing.T, args ...string) string {
	t.Helper()
	out, err := w.try(t, args...)
	if err != nil {
		t.Errorf("miniswarm %s: %v", strings.Join(args, " "), err)
	}
	return out
}

// ownWarning matches any warning of miniswarm. After a bar, a long wait quotes the application's log.
var ownWarning = regexp.MustCompile(`(?im)^[^|\n]*warning`)

// mustNotWarn is must for a routine command, which leaves the owner nothing to do.
func (w *lifecycle) mustNotWarn(t *testing.T, args ...string) string {
	t.Helper()
	out := w.must(t, args...)
	if ownWarning.MatchString(out) {
		t.Errorf("miniswarm %s has printed a warning", strings.Join(args, " "))
	}
	return out
}

// change edits the owner's copy.
func (w *lifecycle) change(t *testing.T, e edit) (undo func() error) {
	t.Helper()
	path, text := filepath.Join(w.dir, e.file), e.new
	before, _ := os.ReadFile(path) // a new file has no text
	if e.old != "" {
		if !strings.Contains(string(before), e.old) {
			t.Fatalf("%s does not have %q", e.file, e.old)
		}
		text = strings.ReplaceAll(string(before), e.old, e.new)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return func() error {
		if before == nil {
			return os.Remove(path)
		}
		return os.WriteFile(path, before, 0o644)
	}
}

// useNodes tells the client which nodes have power.
func (w *lifecycle) useNodes(names ...string) {
	var addrs []netip.Addr
	for _, h := range w.hosts {
		if slices.Contains(names, h.Name) {
			addrs = append(addrs, h.Addr)
		}
	}
	w.access.setNodes(addrs)
}

// joinManagers creates a cluster of the managers, with default settings.
func (c *testCluster) joinManagers(t *testing.T) {
	c.initFirstManager(t)
	c.joinOtherManagers(t)
}

func (c *testCluster) initFirstManager(t *testing.T) {
	c.onAll(t, func(ctx context.Context, host string) error { // a lab's resolvers ask only once, unlike real machines'
		_, err := c.Output(ctx, host, "sed", "-i", "/^options /d", "/etc/resolv.conf")
		return err
	})
	c.miniswarm(t, "vm1", c.withDataPath("init", "--advertise-addr", "eth0")...)
}

func (c *testCluster) joinOtherManagers(t *testing.T) {
	token := strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", "manager"))
	for _, host := range c.managers[1:] {
		c.miniswarm(t, host, c.joinFor(host, "join", "--token", token, c.addr("vm1", 2377))...)
	}
	c.waitAllReady(t)
}

func (w *lifecycle) startCluster(t *testing.T) {
	w.joinManagers(t)
	w.alerts = startReceiver(w.whole, w.testCluster)
	w.must(t, "update", "--notify", w.alerts.url)
}

// open deploys the application for the first time, and starts its client. Success has been reported by then, so the
// first attempt must work, unless an earlier release has reported it.
func (w *lifecycle) open(t *testing.T, earlierRelease bool) {
	out, err := w.try(t, "stack", "deploy")
	if err != nil {
		t.Fatalf("the first deployment: %v", err)
	}
	if !earlierRelease {
		w.expectOutput(t, "first deployment", out)
	}
	root, _ := w.command(t.Context(), "domain", "ca") // a cluster without domains has none
	w.access.roots = x509.NewCertPool()
	w.access.roots.AppendCertsFromPEM([]byte(root))
	w.startClient(t, earlierRelease)
}

func (w *lifecycle) startClient(t *testing.T, retries bool) {
	ctx, cancel := context.WithTimeout(t.Context(), appLimit)
	defer cancel()
	client, err := w.app.connect(ctx, w.access)
	for err != nil && retries && retry.Sleep(ctx, recordPause) {
		client, err = w.app.connect(ctx, w.access)
	}
	if err != nil {
		t.Fatalf("the deployment has succeeded, but the client cannot begin: %v", err)
	}
	w.records = startRecords(w.whole.Context(), w.access, client, recordPause)
}

// onAll does the same to all managers at once.
func (c *testCluster) onAll(t *testing.T, do func(context.Context, string) error) {
	t.Helper()
	if err := onEach(t.Context(), c.managers, do); err != nil {
		t.Fatal(err)
	}
}

func onEach(ctx context.Context, hosts []string, do func(context.Context, string) error) error {
	errs := make([]error, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() { errs[i] = do(ctx, host) })
	}
	all.Wait()
	return errors.Join(errs...)
}
