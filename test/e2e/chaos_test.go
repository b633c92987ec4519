package e2e

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/labnet"
)

// gateScript is the gate's sample. The gate has no other test of most of these events.
const gateScript = `grow
release all on=vm2
upgrade & move named vm3 on=vm3 after=2.5s
drain vm3 keep-volumes on=vm2
freeze vm2 for=6s
recover on=vm2 ctrl-c=6.1s
power-cut vm3 for=1.7s & docker-restart file after=7.4s & docker-restart prime after=100ms`

// make chaos sets these.
var (
	chaosSeed   = flag.Uint64("chaos.seed", 1, "the first seed of TestChaos")
	chaosSeeds  = flag.Uint64("chaos.seeds", 1, "the number of consecutive seeds")
	chaosEvents = flag.Int("chaos.events", 0, "the least number of events for each seed; 0 plays the gate's sample")
	chaosReplay = flag.String("chaos.script", "", "a file with the events to play instead")
	chaosOut    = flag.String("chaos.out", "", "a directory for each run's script and logs; by default, the test logs")
)

// chaosCheck is a promise to users. docs/explanation/reliability.md states each in full.
type chaosCheck string

const (
	checkWrites   chaosCheck = "check 1 (no lost write)"
	checkWriter   chaosCheck = "check 2 (one writer)"
	checkEffect   chaosCheck = "check 3 (true exit codes)"
	checkRequests chaosCheck = "check 4 (no failed request)"
	checkRecovers chaosCheck = "check 5 (recovery)"
	checkRemoves  chaosCheck = "check 6 (no leftovers)"
	checkKeeps    chaosCheck = "check 7 (no needless stop)"
	checkGaps     chaosCheck = "check 8 (no closed connection)"
)

const (
	chaosTime          = "15:04:05.000"
	chaosVisitInterval = 100 * time.Millisecond
)

// TestChaos plays random events on three nodes while clients use a Compose project, and checks the promises after
// each step. A seed fixes the events and their delays, but not how the hosts' processes interleave.
//
// No new seeds: make chaos and make soak pass them in a flag.
func TestChaos(t *testing.T) {
	needLab(t)
	t.Parallel()
	built, err := builtOnce()
	if err != nil {
		t.Fatal(err)
	}
	run := func(name string, script chaosScript) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newChaos(t, filepath.Join(built, "miniswarm"), script)
			defer c.report()
			c.play()
		})
	}
	if *chaosReplay == "" && *chaosEvents > 0 {
		for i := range *chaosSeeds {
			run(fmt.Sprint("seed-", *chaosSeed+i), generateChaosScript(*chaosSeed+i, *chaosEvents))
		}
		return
	}
	text := gateScript
	if *chaosReplay != "" {
		text = readFile(t, *chaosReplay)
	}
	script, err := parseChaosScript(text)
	if err != nil {
		t.Fatalf("%s: %v", *chaosReplay, err)
	}
	for i := range *chaosSeeds {
		run(fmt.Sprint("replay-", i+1), script)
	}
}

// chaos is one run of a script.
type chaos struct {
	*testCluster
	t       *testing.T
	script  chaosScript
	isOld   atomic.Bool   // until the upgrade of a script that has one
	tested  string        // the binary, which a script with an upgrade does not begin with
	limit   time.Duration // only ends the wait for a cluster that never settles
	dir     string        // has the projects and backups
	out     string        // has the script and the logs, if they are kept
	keyFile string
	log     *log.Logger

	access    *appAccess
	monitor   *processMonitor
	site      *siteMonitor
	plainText *plainTextMonitor        // nil without public addresses
	records   map[string]*recordWriter // by ledger
	hostLocks map[string]*sync.Mutex
	numbers   atomic.Int64

	// These change between steps, or in an event that is alone.
	server                    string              // the host that has the project, or "" for a laptop
	volumes                   map[string]string   // by ledger
	everSingle                map[string][]string // by ledger: all names that it has had in volumes
	setAside                  map[string][]int    // by ledger: the records that it rightly no longer serves
	played                    chaosScript
	step                      *stepState
	facts                     chaosFacts // after the last step
	closedAt                  time.Time  // of the service "private"; zero while it is open
	writes, requests, advised int

	mu         sync.Mutex
	project    chaosProject          // without a mistake
	releases   map[string]chaosFacts // by their numbers in the stack's history
	backup     *chaosBackup          // the latest
	partitions map[string]int        // how many separate each host now
	violations []string
	// keptReplaced has the hosts on which an import or a move has said that it keeps the old files of /srv/created.
	keptReplaced []string
}

// stepState collects what the checks need to know about the events of a step.
type stepState struct {
	events  chaosStep
	unsaved map[string]period // by restored ledger
	// abandoned has, by ledger, when it wrote to a volume that an event has told it to leave.
	abandoned map[string]period
	// twoVolumes is a ledger that may run twice, because an event has asked for a replica with another volume.
	twoVolumes string

	mu      sync.Mutex
	changes []chaosChange
}

func (s *stepState) add(change chaosChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes = append(s.changes, change)
}

func newChaos(t *testing.T, binary string, script chaosScript) *chaos {
	c := &chaos{
		t: t, script: script, tested: binary, limit: appLimit + stepTimeout, dir: t.TempDir(),
		keyFile: writeFile(t, "backup.key", "a key that is as long as the manual's: 44 B\n"),
		log:     log.New(t.Output(), "", 0), access: &appAccess{}, monitor: startProcessMonitor(t),
		records: map[string]*recordWriter{}, hostLocks: map[string]*sync.Mutex{},
		everSingle: map[string][]string{}, setAside: map[string][]int{},
		step: &stepState{}, releases: map[string]chaosFacts{}, partitions: map[string]int{},
	}
	if *chaosOut != "" {
		c.logTo(filepath.Join(*chaosOut, filepath.Base(t.Name())))
	}
	if script.events().has("grow") {
		c.server = "vm1"
	}
	if script.events().has("upgrade") {
		binary = releasedBinary(t, latestRelease)
		c.isOld.Store(true)
	}
	c.site = startSiteMonitor(t, c.monitor.dir, c.logf)
	var speed lab.DiskSpeed
	if script.events().has("slow-disk") {
		speed = lab.CloudDisk()
	}
	c.testCluster = startChaosHosts(t, binary, speed)
	if script.events().has("lossy-network") {
		labnet.Of(t, c.Lab).Shape(labnet.Link{RoundTrip: 30 * time.Millisecond, Loss: 0.01})
	}
	if script.events().has("public") {
		c.usePublicAddresses()
	}
	if script.events().has("workers") {
		c.managers, c.workers = chaosHosts[:1], chaosHosts[1:]
	}
	for _, h := range c.hosts {
		c.hostLocks[h.Name] = new(sync.Mutex)
		c.access.nodes = append(c.access.nodes, h.Addr)
	}
	c.project = chaosProject{Registry: c.Registry(), Monitor: c.monitor.dir, Tag: 1, OnServer: c.server != ""}
	return c
}

// play stops after the first step with a violation.
func (c *chaos) play() {
	ctx := c.t.Context()
	emptyHosts := map[string]map[string]string{}
	for _, host := range chaosHosts {
		emptyHosts[host] = c.hostState(host)
	}
	c.deployFirst(ctx)
	for _, step := range c.script {
		c.played = append(c.played, step)
		c.logf("step %d: %s", len(c.played), step)
		if step.has("workers", "grow", "lossy-network", "public") {
			continue // deployFirst has played it
		}
		if c.playStep(ctx, step); step.has("upgrade") && len(c.violations) == 0 {
			c.playStep(ctx, chaosStep{{name: "release", args: []string{"nothing"}}})
		}
		if len(c.violations) > 0 || c.t.Failed() {
			return
		}
	}
	c.step = &stepState{}
	c.checkRemoval(ctx, emptyHosts)
}

func (c *chaos) deployFirst(ctx context.Context) {
	t := c.t
	if c.initFirstManager(t); c.server == "" {
		c.joinOthers()
	}
	buildErr := c.buildDeclared(ctx)
	_, mkdirErr := c.Output(ctx, cmp.Or(c.server, "vm3"), "mkdir", "/srv/existing")
	c.onAll(t, c.syncDisk) // only miniswarm's own writes are left to a power cut
	err := errors.Join(buildErr, mkdirErr, c.release(ctx, chaosEvent{args: []string{"all"}}))
	if err != nil || len(c.releases) == 0 {
		t.Fatalf("the first deployment has not reported a release: %v", err)
	}
	if c.server != "" {
		c.joinOthers()
	}
	c.access.roots = x509.NewCertPool()
	c.access.roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	c.startLedgerClients()
	eventually(t, "the first deployment has settled", c.limit, func() (err error) {
		c.facts, err = c.checkSettled(ctx)
		return err
	})
	c.volumes = map[string]string{}
	for _, ledger := range ledgerNames() {
		c.findVolume(ledger)
	}
}

func (c *chaos) playStep(ctx context.Context, step chaosStep) {
	c.step = &stepState{events: step, unsaved: map[string]period{}, abandoned: map[string]period{}}
	defer c.watchClosed(ctx, step)()
	c.monitor.beginStep()
	c.site.beginStep(step)
	checkVisits := c.startVisits()
	var events sync.WaitGroup
	for _, e := range step {
		events.Go(func() {
			retry.Sleep(ctx, e.after)
			if err := e.kind().play(c, ctx, e); err != nil {
				c.t.Errorf("the lab cannot play '%s': %v", e, err)
			}
			c.logf("'%s' has ended", e)
		})
	}
	events.Wait()
	if len(c.violations) == 0 && !c.t.Failed() {
		if facts, err := c.settle(ctx); err != nil {
			c.violate(checkRecovers, "%v", err)
		} else {
			for _, l := range chaosLedgers {
				c.checkRecords(l)
			}
			c.checkSetAside(ctx)
			c.checkFacts(facts)
			c.checkIsolation(ctx)
		}
	}
	c.checkWriters()
	c.checkStops()
	c.checkPlainText()
	checkVisits()
	if err := c.checkUndamaged(); err != nil {
		c.t.Error(err)
	}
}

// startVisits sends requests to the stateless services through all nodes. It returns check 4, which ends them.
func (c *chaos) startVisits() (check func()) {
	planned, timeout := !c.step.events.hasFault(), ledgerTimeout
	if planned {
		timeout = stepTimeout
	}
	finish := startArrivals(c.t, chaosVisitInterval, timeout, func(ctx context.Context, turn int) error {
		return visitPage([]string{chaosSiteURL, chaosPrimesURL}[turn%2])(ctx, c.access.forVisitor(turn))
	})
	return func() {
		results := finish()
		if !planned {
			return
		}
		c.requests += len(results)
		var failed []string
		for _, r := range results {
			if r.err != nil {
				failed = append(failed, fmt.Sprintf("%s: %v", r.arrived.Format(chaosTime), r.err))
			}
		}
		if n := len(failed); n > 0 {
			c.violate(checkRequests, "%d of %d requests have failed, from\n%s\nto\n%s", n, len(results), failed[0], failed[n-1])
		}
	}
}

// nextNumber returns a new number for a version or a file.
func (c *chaos) nextNumber() int { return int(c.numbers.Add(1)) }

func (c *chaos) violate(check chaosCheck, format string, args ...any) {
	violation := fmt.Sprintf("%s: %s", check, fmt.Sprintf(format, args...))
	c.logf("%s", violation)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violations = append(c.violations, violation)
}

func (c *chaos) logf(format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	c.log.Println(time.Now().Format(chaosTime), strings.ReplaceAll(text, "\n", "\n    "))
}

func (c *chaos) logTo(dir string) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		c.t.Fatal(err)
	}
	file, err := os.Create(filepath.Join(dir, "events.log"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { file.Close() })
	c.t.Log("starting; the log is", file.Name())
	c.out = dir
	c.log.SetOutput(file)
}

// report prints the run's figures, and after a failure the script up to the step that has failed.
func (c *chaos) report() {
	t := c.t
	t.Logf("%s: %d events in %d steps; %d acknowledged writes; %d requests in planned changes; %d commands from doctor",
		filepath.Base(t.Name()), len(c.played.events()), len(c.played), c.writes, c.requests, c.advised)
	if len(c.violations) == 0 && !t.Failed() {
		return
	}
	for _, line := range []string{"doctor", "node ls", "volume ls", "stack history chaos", "stack ps --no-trunc chaos"} {
		c.command(t.Context(), chaosEvent{kill: stepTimeout}, strings.Fields(line)...)
	}
	script, file := fmt.Sprintf("# %s\n%s\n", filepath.Base(t.Name()), c.played), "FILE"
	if c.out != "" {
		file = filepath.Join(c.out, "script")
		err := os.WriteFile(file, []byte(script), 0o644)
		for _, h := range c.hosts {
			for name, path := range map[string]string{"-daemon.log": h.DaemonLog, "-engine.log": h.EngineLog} {
				err = errors.Join(err, os.WriteFile(filepath.Join(c.out, h.Name+name), []byte(readFile(t, path)), 0o644))
			}
		}
		if err != nil {
			t.Error(err)
		}
	}
	t.Errorf("%s\n\nTo replay this script, run 'make chaos SCRIPT=%s':\n\n%s",
		strings.Join(c.violations, "\n"), file, script)
}
