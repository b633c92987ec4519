package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// pgbenchRun is a second of pgbench with one client, or less if the database went away.
type pgbenchRun struct {
	name         string // in the rows that it adds to pgbench_history
	acknowledged int
	err          error
}

// pgbench runs Postgres' benchmark again and again, through "service forward".
type pgbench struct {
	// stop lets the present run end, and returns all runs.
	stop func() []pgbenchRun

	mu   sync.Mutex
	runs []pgbenchRun // guarded by mu
}

// preparePgbench makes the smallest tables, and lets each transaction note its run.
func (s *shop) preparePgbench(t *testing.T) {
	t.Helper()
	s.inDatabase(t, "pgbench", "-U", "shop", "--initialize", "--quiet", "shop")
	s.query(t, "alter table pgbench_history add column run text default current_setting('application_name')")
}

// startPgbench returns when the first run on the host has succeeded.
func (s *shop) startPgbench(t *testing.T, host string) *pgbench {
	t.Helper()
	password := strings.TrimSpace(readFile(t, filepath.Join(s.dir, "db_password.txt")))
	id, err := s.Output(t.Context(), host, "docker", "run", "--detach", "--rm", "--network", "host",
		"--env", "PGHOST=127.0.0.1", "--env", "PGPORT=15432", "--env", "PGUSER=shop", "--env", "PGPASSWORD="+password,
		s.Registry()+"/postgres:17", "sleep", "1h")
	if err != nil {
		t.Fatal(err)
	}
	id = strings.TrimSpace(id)

	p := &pgbench{}
	forwarding, endForward := context.WithCancel(t.Context())
	benching, endBench := context.WithCancel(t.Context())
	var forward, bench sync.WaitGroup
	forward.Go(func() { // it runs until it is killed
		_ = s.Exec(forwarding, host, []string{s.binary, "service", "forward", "shop_db", "15432:5432"}, lab.Stdio{})
	})
	bench.Go(func() {
		for ; benching.Err() == nil; time.Sleep(orderPause) {
			name := fmt.Sprint("run", time.Now().UnixNano())
			ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
			out, err := s.Output(ctx, host, "docker", "exec", "--env", "PGAPPNAME="+name, id,
				"pgbench", "--no-vacuum", "--time", "1", "--rate", "200", "shop")
			cancel()
			n, _ := strconv.Atoi(between(out, "actually processed: ", "\n")) // none, if it could not connect
			p.mu.Lock()
			p.runs = append(p.runs, pgbenchRun{name, n, err})
			p.mu.Unlock()
		}
	})
	p.stop = sync.OnceValue(func() []pgbenchRun {
		endBench()
		bench.Wait()
		endForward()
		forward.Wait()
		_, _ = s.Output(t.Context(), host, "docker", "kill", id) // or it ends with the lab
		return p.ended()
	})
	t.Cleanup(func() { p.stop() })
	p.waitForRun(t)
	return p
}

// ended returns the runs so far.
func (p *pgbench) ended() []pgbenchRun {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.runs)
}

// waitForRun waits until another run has succeeded.
func (p *pgbench) waitForRun(t *testing.T) {
	t.Helper()
	before := len(p.ended())
	eventually(t, "pgbench commits", stepTimeout, func() error {
		runs := p.ended()[before:]
		if !slices.ContainsFunc(runs, func(r pgbenchRun) bool { return r.err == nil && r.acknowledged > 0 }) {
			return fmt.Errorf("its last run: %+v", runs[max(len(runs)-1, 0):])
		}
		return nil
	})
}

// audit checks that the database has every acknowledged transaction of these runs and all earlier ones, that no
// transaction is there in part, and that its tables and indexes are undamaged.
func (s *shop) audit(t *testing.T, runs []pgbenchRun) {
	t.Helper()
	s.benched = append(s.benched, runs...)
	stored := map[string]int{}
	for _, row := range s.query(t, "select run, count(*) from pgbench_history group by run") {
		name, count, _ := strings.Cut(row, "|")
		stored[name], _ = strconv.Atoi(count)
	}
	acknowledged := 0
	for _, run := range s.benched {
		acknowledged += run.acknowledged
		// A run that broke off may have missed the response to its last commit.
		if more := stored[run.name] - run.acknowledged; more != 0 && (more != 1 || run.err == nil) {
			t.Errorf("%s: %d transactions were acknowledged, and the database has %d (%v)", run.name, run.acknowledged,
				stored[run.name], run.err)
		}
	}
	t.Logf("checked %d acknowledged transactions of pgbench", acknowledged)
	sums := s.query(t, `select sum(abalance) from pgbench_accounts union select sum(tbalance) from pgbench_tellers
		union select sum(bbalance) from pgbench_branches union select sum(delta) from pgbench_history`)
	if len(sums) != 1 {
		t.Errorf("the balances of accounts, tellers, branches and history differ: %v", sums)
	}
	if damage := s.inDatabase(t, "pg_amcheck", "-U", "shop", "--install-missing", "--heapallindexed", "--parent-check",
		"shop"); damage != "" {
		t.Errorf("pg_amcheck:\n%s", damage)
	}
}
