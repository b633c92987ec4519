package fullbackup

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// The layout test deploys generated mounts, and then backs them up, restores them and moves them with the real code. A
// machine is a mount namespace. The parts are in the files layout*_test.go:
//
//	generator  the paths, links, disks and mounts
//	cluster    the leader, the deployment and a minimal agent
//	machine    the namespace, its volume host, and what replicas write and read
//	engine     a fake Docker Engine

var layoutSeeds = flag.Int("seeds", 0,
	"number of seeds for the layout test; 0 means 40, or 1000 with MINISWARM_TEST_ALL")

func layoutCount() int {
	switch {
	case *layoutSeeds > 0:
		return *layoutSeeds
	case os.Getenv("MINISWARM_TEST_ALL") != "":
		return 1000
	}
	return 40
}

// What a run counts, so that it cannot pass by refusing everything.
const (
	wholeBackup  = "whole backups"
	failedBackup = "failed backups"
	restored     = "recoveries"
	moved        = "moves"
	refusedMove  = "refused moves"
)

// Each file that a replica wrote through a mount is back after a move, and after a backup and recovery, unless the
// command failed and named it.
func TestWrittenFilesComeBack(t *testing.T) {
	need.Root(t)
	var mu sync.Mutex
	played, totals := 0, map[string]int{}
	var seeds errgroup.Group
	seeds.SetLimit(8) // a seed mostly waits
	for _, seed := range testseed.Range(t, layoutCount()) {
		seeds.Go(func() error {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				outcomes := playLayout(t, generateLayout(random), random)
				mu.Lock()
				defer mu.Unlock()
				played++
				for _, outcome := range outcomes {
					totals[outcome]++
				}
			})
			return nil
		})
	}
	must(t, seeds.Wait())
	t.Log(totals)
	for _, outcome := range []string{wholeBackup, failedBackup, restored, moved, refusedMove} {
		if played >= 40 && totals[outcome] < played/20 {
			t.Errorf("%d seeds have only %d %s, so they do not test that", played, totals[outcome], outcome)
		}
	}
}

// These layouts are too rare for a small sample.
func TestWrittenFilesComeBackInRareLayouts(t *testing.T) {
	need.Root(t)
	const data, db, media, thumbs = "project/data", "project/data/db", "srv/media", "srv/media/thumbs"
	const file = data + "/app.db"
	service := func(stack, name string, m layoutMount) layoutService {
		return layoutService{stack: stack, name: name, mounts: []layoutMount{m}}
	}
	app, database := service("shop", "app", layoutMount{path: data}), service("shop", "db", layoutMount{path: db})
	for name, tc := range map[string]struct {
		forms          map[string]form
		services       []layoutService
		isWhole, moves bool
	}{
		"a nested link to another disk": {forms: map[string]form{db: linkToDisk},
			services: []layoutService{app, database}, isWhole: true, moves: true},
		"a nested link to a file": {forms: map[string]form{file: linkToDisk},
			services: []layoutService{app, service("shop", "db", layoutMount{path: file})}, isWhole: true, moves: true},
		"a link within a link": {forms: map[string]form{db: relativeLinkOutside, db + "/wal": linkToDisk},
			services: []layoutService{app, database, service("shop", "log", layoutMount{path: db + "/wal"})},
			isWhole:  true, moves: true},
		"a nested link whose target is mounted too": {forms: map[string]form{db: linkToDisk},
			services: []layoutService{app, database, service("shop", "dump", layoutMount{path: "second-disk/project-data-db"})}},
		"a link between two mounts": {forms: map[string]form{db: relativeLinkOutside},
			services: []layoutService{app, service("shop", "db", layoutMount{path: db + "/wal"})}},
		"a nested link of another stack": {forms: map[string]form{db: linkToDisk},
			services: []layoutService{app, service("blog", "db", layoutMount{path: db})}, isWhole: true},
		"a nested link that stays inside": {forms: map[string]form{data: linkToDisk, db: relativeLinkBeside},
			services: []layoutService{app, database}, isWhole: true},
		"a nested link that names this machine's disk": {forms: map[string]form{data: linkToDisk, db: resolvedLinkBeside},
			services: []layoutService{app, database}},
		"a nested link that is only read": {forms: map[string]form{db: linkToDisk},
			services: []layoutService{app, service("shop", "db", layoutMount{path: db, readOnly: true})}, isWhole: true},
		"a nested link that is excluded": {forms: map[string]form{db: linkToDisk},
			services: []layoutService{app, service("shop", "db", layoutMount{path: db, excluded: true})}, isWhole: true},
		"a disk within a mount": {forms: map[string]form{db: disk}, services: []layoutService{app}, isWhole: true},
		"a disk within a created directory": {forms: map[string]form{thumbs: disk},
			services: []layoutService{service("shop", "app", layoutMount{path: media})}},
		"a disk within a mount that is not recursive": {forms: map[string]form{db: disk},
			services: []layoutService{service("shop", "app", layoutMount{path: data, notRecursive: true})}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := layout{forms: tc.forms, late: map[string]bool{}, services: tc.services}
			for _, path := range slices.Concat(mediaPaths, volumePaths) {
				l.late[path] = true
			}
			outcomes := playLayout(t, l, rand.New(rand.NewPCG(testseed.First(t), 0)))
			if slices.Contains(outcomes, wholeBackup) != tc.isWhole || tc.moves && !slices.Contains(outcomes, moved) {
				t.Errorf("got %q, want a whole backup: %v, and a move: %v", outcomes, tc.isWhole, tc.moves)
			}
		})
	}
}

func playLayout(t *testing.T, l layout, random *rand.Rand) (outcomes []string) {
	c := newLayoutCluster(t)
	t.Logf("layout:\n%s", l)
	first := c.addNode("a")
	first.build(l, func(path string) bool { return !l.late[path] })
	c.deploy(l)
	first.build(l, func(path string) bool { return l.late[path] })
	written := c.writeAll()

	file, result := c.backUp()
	var lacks []string
	for _, o := range result.Missing {
		lacks = append(lacks, o.String())
	}
	switch {
	case result.Err() == nil:
		outcomes = append(outcomes, wholeBackup)
	case l.isOrdinary():
		t.Errorf("the backup of an ordinary layout lacks %q", lacks)
	default:
		outcomes = append(outcomes, failedBackup)
	}
	spare := newMachine(t, c.base)
	isPrepared := spare.prepare(l, random)
	switch err := spare.restore(file, c.secret); {
	case err == nil:
		outcomes = append(outcomes, restored)
		for _, w := range written {
			if !w.isExcluded {
				checkIsBack(t, "the recovery", spare, w, lacks)
			}
		}
	case !isPrepared || !isRefusal(err):
		t.Errorf("the recovery failed: %v", err)
	}

	isPrepared = c.addNode("b").prepare(l, random)
	notes, err := c.move(random)
	switch {
	case err == nil:
		outcomes = append(outcomes, moved)
	case l.isPlain() && !isPrepared:
		t.Errorf("the move of a plain layout was refused: %v", err)
	default:
		t.Log("refused:", err)
		outcomes = append(outcomes, refusedMove)
	}
	for _, w := range written {
		checkIsBack(t, "the move", c.machineOf(w.service), w, notes)
	}
	for s := range c.Snapshot().Services() {
		for _, path := range bindsource.Needed(c.Snapshot(), s, &s.Spec.TaskTemplate) {
			if !c.machineOf(s.ID).has(path) {
				t.Errorf("after the move, %s cannot start without %s", s.ID, path)
			}
		}
	}
	return outcomes
}

// checkIsBack fails unless a replica on the machine reads the files, or one of the texts names their mount.
func checkIsBack(t *testing.T, after string, m *machine, w writtenFiles, texts []string) {
	t.Helper()
	namesMount := func(text string) bool {
		isMentioned := func(word string) bool {
			return regexp.MustCompile(`(^|[ (])` + regexp.QuoteMeta(word) + `($|[ ,;:)])`).MatchString(text)
		}
		return isMentioned(w.mount.Target) && isMentioned(w.service)
	}
	if lost := m.missing(w); len(lost) > 0 && !slices.ContainsFunc(texts, namesMount) {
		t.Errorf("after %s, %s lacks %q in %s; the command said:\n%s",
			after, w.service, lost, w.mount.Target, strings.Join(texts, "\n"))
	}
}
