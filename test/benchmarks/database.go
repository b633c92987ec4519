package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func databaseFlags(f *flag.FlagSet) func(context.Context, *table) error {
	d := &databaseBenchmark{}
	f.IntVar(&d.rounds, "rounds", 3, "how many `times` the database is moved, and its spare copy renewed")
	f.IntVar(&d.size, "mib", 1024, "the `size` of the tables and indexes; the write-ahead log comes on top")
	f.IntVar(&d.rate, "rate", 50, "pgbench's `transactions` in a second")
	f.DurationVar(&d.startInterval, "start-interval", 250*time.Millisecond,
		"the health check's `interval` during the start, as in examples/shop; it needs Docker Engine 25 or later")
	return func(ctx context.Context, out *table) (err error) {
		if d.rounds < 1 || d.size < 1 || d.rate < 1 {
			return errors.New("-rounds, -mib and -rate must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		s, err := newMiniswarm(ctx, b, 3, 1)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.tearDown()) }()
		if err := s.waitReady(ctx); err != nil {
			return err
		}
		d.s, d.binary, d.out = s, b.miniswarm, out
		d.leader, d.from, d.to = s.hosts[0], s.hosts[1], s.hosts[2]
		if err := d.start(ctx); err != nil {
			return err
		}
		return d.withMemory(func() error {
			if err := d.measureMoves(ctx); err != nil {
				return err
			}
			return d.measureCopies(ctx)
		})
	}
}

// databaseBenchmark carries Postgres between two workers. pgbench runs on the leader, and uses the published port.
type databaseBenchmark struct {
	volumeBenchmark
	size, rate    int
	startInterval time.Duration
}

// pgbenchScaleMiB is what each unit of pgbench's scale adds to the database.
const pgbenchScaleMiB = 15

func (d *databaseBenchmark) miniswarm(ctx context.Context, args ...string) (string, error) {
	return d.s.Output(ctx, d.leader.Name, append([]string{d.binary}, args...)...)
}

// client runs a script in the container with Postgres' programs.
func (d *databaseBenchmark) client(ctx context.Context, script string) (string, error) {
	said, err := d.s.Output(ctx, d.leader.Name, "docker", "exec", "client", "sh", "-c", script)
	return strings.TrimSpace(said), err
}

// start runs the database on the source, and fills it.
func (d *databaseBenchmark) start(ctx context.Context) error {
	if said, err := exec.CommandContext(ctx, "scripts/stand-ins.sh", d.s.Registry()).CombinedOutput(); err != nil {
		return fmt.Errorf("scripts/stand-ins.sh: %w\n%s", err, said)
	}
	image := d.s.Registry() + "/postgres:17"
	if _, err := d.shell(ctx, d.from, "docker volume create data"); err != nil {
		return err
	}
	if err := waitUntil(ctx, "the cluster knows the volume", func(ctx context.Context) (bool, error) {
		_, err := d.miniswarm(ctx, "volume", "inspect", "data")
		return true, err
	}); err != nil {
		return err
	}
	create := []string{"service", "create", "--name", "db", "--publish", "5432:5432",
		"--env", "POSTGRES_PASSWORD=bench", "--mount", "src=data,dst=/var/lib/postgresql/data",
		"--health-interval", "5s", "--health-start-period", "2m",
		"--health-cmd", "pg_isready --host 127.0.0.1 --username postgres"}
	if d.startInterval > 0 {
		create = append(create, "--health-start-interval", d.startInterval.String())
	}
	if _, err := d.miniswarm(ctx, append(create, image)...); err != nil {
		return err
	}
	if _, err := d.shell(ctx, d.leader, fmt.Sprintf(`docker run --detach --name client --network host --workdir /tmp \
		--env PGHOST=%s --env PGUSER=postgres --env PGPASSWORD=bench %s sleep 24h`, d.leader.Addr, image)); err != nil {
		return err
	}
	tables, err := d.client(ctx, fmt.Sprintf(`pgbench --initialize --quiet --init-steps dtGvp --scale %d >&2 &&
		psql -qAt -c checkpoint -c "select pg_database_size('postgres') >> 20"`, (d.size-1)/pgbenchScaleMiB+1))
	if err != nil {
		return err
	}
	volume, err := d.shell(ctx, d.from, fmt.Sprintf("du -sm $(%s data) | cut -f1", mountpointOf))
	if err != nil {
		return err
	}
	engine, err := d.shell(ctx, d.from, "docker version --format '{{.Server.Version}}'")
	d.out.add("the database", tables+" MiB", "its volume "+volume+" MiB", fmt.Sprint(d.rate, " transactions/s"),
		"Docker Engine "+engine)
	return err
}

// gap is the time between two commits.
type gap struct{ from, to time.Time }

func (g gap) length() time.Duration { return g.to.Sub(g.from) }

// underLoad runs do while pgbench writes, and returns the longest time without a commit. It fails if the database
// lacks a commit afterwards.
func (d *databaseBenchmark) underLoad(ctx context.Context, do func() error) (longest gap, err error) {
	if _, err := d.client(ctx, `rm -f stop passed pgbench_log.*; psql -c 'truncate pgbench_history'`); err != nil {
		return longest, err
	}
	syscall.Sync()
	ctx, cancel := context.WithCancel(ctx)
	var log string
	var logErr error
	ended := make(chan struct{})
	defer func() { cancel(); <-ended }()
	go func() {
		defer close(ended)
		// pgbench ends when it loses its connection, and writes its log only when it ends by itself.
		log, logErr = d.client(ctx, fmt.Sprintf(`until [ -e stop ]; do
			if pgbench --no-vacuum --log --time 2 --rate %d >/dev/null 2>&1; then touch passed; else sleep 0.05; fi
			done; cat pgbench_log.*`, d.rate))
	}()
	const awaitRun = "rm -f passed; timeout 180 sh -c 'until [ -e passed ]; do sleep 0.1; done'"
	if _, err := d.client(ctx, awaitRun); err != nil {
		return longest, fmt.Errorf("pgbench commits nothing: %w", err)
	}
	if err := do(); err != nil {
		return longest, err
	}
	if _, err := d.client(ctx, awaitRun+" && touch stop"); err != nil {
		return longest, fmt.Errorf("pgbench commits no more: %w", err)
	}
	<-ended
	commits, err := commitTimes(log)
	if err := errors.Join(logErr, err); err != nil {
		return longest, err
	}
	for i := 1; i < len(commits); i++ {
		if g := (gap{commits[i-1], commits[i]}); g.length() > longest.length() {
			longest = g
		}
	}
	rows, err := d.client(ctx, "psql -Atc 'select count(*) from pgbench_history'")
	if n, _ := strconv.Atoi(rows); err == nil && n < len(commits) {
		err = fmt.Errorf("%d transactions were acknowledged, and the database has %s", len(commits), rows)
	}
	return longest, err
}

// commitTimes returns when the transactions in pgbench's logs ended, in order.
func commitTimes(log string) (times []time.Time, err error) {
	for line := range strings.Lines(log) {
		var other, seconds, micros int64
		if _, err := fmt.Sscan(line, &other, &other, &other, &other, &seconds, &micros); err != nil {
			return nil, fmt.Errorf("pgbench has logged %q: %w", line, err)
		}
		times = append(times, time.Unix(seconds, micros*1000))
	}
	slices.SortFunc(times, time.Time.Compare)
	return times, nil
}

// measureMoves moves the database to a node that has nothing of it, in each round.
func (d *databaseBenchmark) measureMoves(ctx context.Context) error {
	var moves, away []time.Duration
	parts := make([][]time.Duration, len(partsOfAway))
	for range d.rounds {
		var begun time.Time
		longest, err := d.underLoad(ctx, func() error {
			begun = time.Now()
			_, err := d.miniswarm(ctx, "volume", "move", "data", d.to.Name)
			moves = append(moves, time.Since(begun))
			return err
		})
		if err != nil {
			return err
		}
		away = append(away, longest.length())
		moments, err := d.momentsOfMove(ctx, begun, longest)
		if err != nil {
			return err
		}
		for i := range parts {
			parts[i] = append(parts[i], moments[i+1].Sub(moments[i]))
		}
		if _, err := d.miniswarm(ctx, "volume", "rm", "--outdated", "data"); err != nil {
			return err
		}
		d.from, d.to = d.to, d.from
	}
	d.out.add("volume move", summary(moves))
	d.out.add("no commit during a move", summary(away))
	for i, part := range partsOfAway {
		d.out.add("  "+part, summary(parts[i]))
	}
	return nil
}

// partsOfAway names the times between the moments of momentsOfMove.
var partsOfAway = []string{"Postgres shuts down", "the leader learns it", "last pass and verification", "activation",
	"the container starts", "until it counts as healthy", "until the first commit"}

// momentsOfMove returns the moments from the last commit on the source to the first on the target.
func (d *databaseBenchmark) momentsOfMove(ctx context.Context, begun time.Time, away gap) ([]time.Time, error) {
	moments := []time.Time{away.from}
	for _, event := range []struct{ socket, action, step string }{
		{d.from.EngineSocket, "die", ""},
		{d.leader.DaemonSocket, "move", "finish"},
		{d.leader.DaemonSocket, "move", "activate"},
		{d.leader.DaemonSocket, "move", "done"},
		{d.to.EngineSocket, "start", ""},
	} {
		times, err := eventTimes(ctx, event.socket, begun, event.action, event.step)
		if err != nil {
			return nil, err
		}
		moments = append(moments, times[0])
	}
	tasks, err := d.s.tasks(ctx, d.leader, "db")
	i := slices.IndexFunc(tasks, func(t swarm.Task) bool { return t.Status.State == swarm.TaskStateRunning })
	if i < 0 {
		return nil, errors.Join(err, errors.New("the database does not run"))
	}
	return append(moments, tasks[i].Status.Timestamp, away.to), nil
}

// measureCopies makes a standby copy and renews it. Clients cannot tell a pause from a slow disk, so a round without
// any copy shows what they wait anyway.
func (d *databaseBenchmark) measureCopies(ctx context.Context) error {
	var copies, waits, pauses []time.Duration
	for range 1 + d.rounds {
		longest, err := d.underLoad(ctx, func() error {
			begun := time.Now()
			if _, err := d.miniswarm(ctx, "volume", "copy", "data", d.to.Name); err != nil {
				return err
			}
			copies = append(copies, time.Since(begun))
			pause, err := d.longestPause(ctx, begun)
			pauses = append(pauses, pause)
			return err
		})
		if err != nil {
			return err
		}
		waits = append(waits, longest.length())
	}
	usual, err := d.underLoad(ctx, func() error { return wait(ctx, median(copies[1:])) })
	if err != nil {
		return err
	}
	d.out.add("first volume copy", summary(copies[:1]), "paused "+summary(pauses[:1]), "no commit "+summary(waits[:1]))
	d.out.add("later volume copy", summary(copies[1:]), "paused "+summary(pauses[1:]), "no commit "+summary(waits[1:]))
	d.out.add("no commit for as long without a copy", summary([]time.Duration{usual.length()}))
	return nil
}

// longestPause asks the source's engine for how long the database was paused.
func (d *databaseBenchmark) longestPause(ctx context.Context, since time.Time) (longest time.Duration, err error) {
	paused, err := eventTimes(ctx, d.from.EngineSocket, since, "pause", "")
	if err != nil {
		return 0, err
	}
	resumed, err := eventTimes(ctx, d.from.EngineSocket, since, "unpause", "")
	for i := range min(len(paused), len(resumed)) {
		longest = max(longest, resumed[i].Sub(paused[i]))
	}
	return longest, err
}

// eventTimes returns when an engine or a daemon had events with this action and step. There must be one.
func eventTimes(ctx context.Context, socket string, since time.Time, action, step string) ([]time.Time, error) {
	said, err := exec.CommandContext(ctx, "docker", "-H", "unix://"+socket, "events", "--filter", "event="+action,
		"--since", since.Format(time.RFC3339Nano), "--until", time.Now().Format(time.RFC3339Nano), "--format",
		fmt.Sprintf(`{{if eq (index .Actor.Attributes "step") %q}}{{.TimeNano}}{{end}}`, step)).Output()
	if err != nil {
		return nil, fmt.Errorf("events of %s: %w", socket, err)
	}
	var times []time.Time
	for field := range strings.FieldsSeq(string(said)) {
		nanos, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("events of %s: %w", socket, err)
		}
		times = append(times, time.Unix(0, nanos))
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("%s has no event %s %s", socket, action, step)
	}
	return times, nil
}
