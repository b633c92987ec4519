package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/internal/client/deploy"
)

// This file draws the versions and commands of TestStacks.

type defect string

const (
	noDefect       defect = "good"
	webCrashes     defect = "web crashes"
	webIsMissing   defect = "web has no image"
	workerCrashes  defect = "worker crashes"
	migrationFails defect = "migration fails"
)

// numberedVersion has a database that never changes, web, and perhaps a migration and a worker.
type numberedVersion struct {
	number   int
	defect   defect
	services stackVersion
	// detached is set if it is first deployed with --detach, which does not wait for depends_on.
	detached bool
}

func (v *numberedVersion) String() string { return fmt.Sprintf("version %d, %s", v.number, v.defect) }

// images returns the images by the full names of their services.
func (v *numberedVersion) images() map[string]string {
	images := map[string]string{}
	for name, s := range v.services {
		images[inStack(name)] = name + ":" + s.tag
	}
	return images
}

func drawProject(random *rand.Rand) rolloutCase {
	return rolloutCase{
		behavior: &behavior{name: stackName},
		order:    pick(random, startFirst, stopFirst),
		replicas: pick(random, oneReplica, twoReplicas),
		check:    pick(random, noCheck, fileCheck),
		exposure: pick(random, unexposed, byPort, byDomain),
		action:   pick(random, pauseUpdate, rollBack),
	}
}

// newVersion draws a version, and gives all nodes its images.
func (s *stackRun) newVersion(random *rand.Rand, d defect) *numberedVersion {
	const needsDatabase = "depends_on: [db]"
	services := stackVersion{"web": server(program{}).withKeys(needsDatabase)}
	if random.IntN(3) > 0 || d == migrationFails {
		services = withMigration(time.Second+upTo(random, 7*time.Second), 0)
	}
	if random.IntN(2) == 0 || d == workerCrashes {
		services["worker"] = worker(program{})
	}
	switch crash := (program{lifetime: time.Second, exitCode: 1}); d {
	case webCrashes:
		*services["web"].program = crash
	case webIsMissing:
		services["web"].missing = true
	case workerCrashes:
		*services["worker"].program = crash
	case migrationFails:
		services["migrate"].exitCode = 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &numberedVersion{number: len(s.versions) + 1, defect: d, services: services}
	for name, service := range services {
		services[name] = service.tagged(strconv.Itoa(v.number))
	}
	services["db"] = server(program{startup: 2 * time.Second}).tagged("1")
	s.project.installImages(s.w, services, services)
	s.versions[v.images()[inStack("web")]] = v
	return v
}

func (s *stackRun) versionOf(webImage string) *numberedVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.versions[webImage]
}

// stackCommand is a deployment or a rollback.
type stackCommand struct {
	name  string
	run   command
	conn  *faultyConnection
	began time.Time
	// version is nil for a rollback.
	version *numberedVersion
	options deploy.Options
	// stopsAfter is when it gets Ctrl-C, or SIGKILL with byKill; 0: never.
	stopsAfter time.Duration
	byKill     bool
}

// deployment returns a command whose connection has no faults of its own.
func (s *stackRun) deployment(h *host, v *numberedVersion, o deploy.Options) *stackCommand {
	name := fmt.Sprintf("deploy %s; prune %t, rollback-on-failure %t, detach %t",
		v, o.Prune, o.RollbackOnFailure, o.Detach)
	return &stackCommand{name: name, run: deployCommand(s.project.composeFile(v.services), o), conn: s.connect(h),
		version: v, options: o}
}

func (s *stackRun) drawCommand(random *rand.Rand) *stackCommand {
	h := s.w.pickManager(random)
	c := &stackCommand{name: "rollback", run: rollbackCommand(0), conn: s.connect(h)}
	if random.IntN(5) > 0 {
		d := pick(random, noDefect, noDefect, pick(random, webCrashes, webIsMissing, workerCrashes, migrationFails))
		o := deploy.Options{Prune: random.IntN(2) == 0, RollbackOnFailure: random.IntN(2) == 0}
		o.Detach = !o.RollbackOnFailure && random.IntN(4) == 0
		c = s.deployment(h, s.newVersion(random, d), o)
		c.version.detached = o.Detach
	}
	if random.IntN(5) == 0 {
		c.stopsAfter, c.byKill = upTo(random, 15*time.Second), random.IntN(2) == 0
	}
	c.conn.random = rand.New(rand.NewPCG(random.Uint64(), 0))
	return c
}
