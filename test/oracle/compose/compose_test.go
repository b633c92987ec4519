package compose

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

var (
	allStages  = flag.Bool("all", false, "compare all files and stages, not only the sample")
	factsFile  = flag.String("facts", "", "write all facts to this file, including the equal ones")
	cellFilter = flag.String("cells", "", "run only the cells of the mount matrix that match this regular expression")
	settle     = flag.Duration("settle", 45*time.Second, "how long names and routes may take to reach all nodes")
)

// stage is something that happens to a stack, and what is compared afterwards.
type stage struct {
	name    string
	act     func(*testing.T, *system) error
	observe []observer
}

// observer adds facts about a system. Observers run concurrently.
type observer func(context.Context, *system, *facts) error

func TestAgainstCompose(t *testing.T) {
	if os.Getenv(lab.TestVariable) != "1" {
		t.Skipf("set %s=1 to run tests on real hosts", lab.TestVariable)
	}
	known, bin := readKnown(t), buildPrograms(t)
	var results []result
	completed := 0
	run := func(name string, stages []stage) {
		t.Run(name, func(t *testing.T) {
			pair := startSystems(t, bin, name+".yaml")
			for _, st := range stages {
				results = append(results, pair.run(t, st, known)...)
			}
			completed += len(stages)
		})
	}
	if *allStages {
		run("peers", peerStages)
		run("restarts", restartStages)
	} else {
		run("peers", peerStages[:2])
	}
	t.Run("mounts", func(t *testing.T) {
		m := startMatrix(t, bin)
		for _, st := range mountStages {
			if *allStages || st.inSample {
				results = append(results, m.run(t, st, known)...)
				completed++
			}
		}
		if *allStages {
			m.cluster.checkFailures(t)
		}
	})
	complete := completed == len(peerStages)+len(restartStages)+len(mountStages) && *cellFilter == ""
	for _, p := range known.stale(results, complete) {
		t.Errorf("no difference matches %s; remove it from %s, and update the row %q in %s",
			p.text, knownFile, p.row, manualPage)
	}
	if *factsFile != "" {
		check(t, os.WriteFile(*factsFile, []byte(format(results)), 0o644))
	}
}

func (pair systems) run(t *testing.T, st stage, known patterns) []result {
	pair.each(t, func(s *system) error {
		s.previous = s.current
		if err := s.resolveAll(t.Context()); err != nil {
			return err
		}
		if err := os.Truncate(s.eventsPath(), 0); err != nil {
			return err
		}
		return st.act(t, s)
	})
	var results []result
	err := wait.Within(t.Context(), *settle, func() error {
		if err := errors.Join(pair.compose.refresh(t.Context()), pair.miniswarm.refresh(t.Context())); err != nil {
			return err
		}
		observed := map[*system]*facts{pair.compose: {}, pair.miniswarm: {}}
		var g errgroup.Group
		for s, f := range observed {
			for _, observe := range st.observe {
				g.Go(func() error { return observe(t.Context(), s, f) })
			}
		}
		if err := g.Wait(); err != nil {
			return err
		}
		results = compare(st.name, observed[pair.compose], observed[pair.miniswarm])
		return known.check(results)
	})
	if err != nil {
		t.Errorf("%s: %v", st.name, err)
	}
	t.Logf("%s: compared %d facts", st.name, len(results))
	return results
}

func format(results []result) string {
	var b strings.Builder
	for _, r := range results {
		fmt.Fprintf(&b, "%s | %s | %s\n", r.fact, r.compose, r.miniswarm)
	}
	return b.String()
}
