package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// downTimeout limits the removal of the lab at the end.
const downTimeout = time.Minute

// logLines is how many lines of each host's logs are kept after a failure.
const logLines = 500

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process without removing the hosts
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "demo:", err)
		}
		os.Exit(1)
	}
}

// settings are the options of the command line.
type settings struct {
	miniswarm string        // path of the binary
	prime     string        // directory with the service's source, Dockerfile and compose.yml
	report    string        // file
	stateDir  string        // of the lab
	users     int           // zero: chosen from what one replica can do
	steady    time.Duration // duration of each measurement
}

func run(ctx context.Context, args []string, out *os.File) (err error) {
	var set settings
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.StringVar(&set.miniswarm, "miniswarm", "bin/miniswarm", "`path` of the miniswarm binary")
	flags.StringVar(&set.prime, "prime", "examples/prime",
		"`directory` with the source, Dockerfile and compose.yml of the example\nservice prime")
	flags.StringVar(&set.report, "report", "out/demo-report.json", "`file` for the results")
	flags.StringVar(&set.stateDir, "state-dir", lab.DefaultRoot,
		"`directory` for the hosts' disks; not on an overlay file system")
	flags.IntVar(&set.users, "users", 0,
		"`number` of simulated users that send requests (default: five times as\n"+
			"many as one replica can serve on this machine)")
	flags.DurationVar(&set.steady, "steady", 8*time.Second, "duration of each measurement")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if set.users < 0 {
		return fmt.Errorf("-users cannot be %d: give a positive number, or leave it out", set.users)
	}
	for _, p := range []*string{&set.miniswarm, &set.prime, &set.report, &set.stateDir} {
		if *p, err = filepath.Abs(*p); err != nil {
			return err
		}
	}
	s := &demo{set: set, out: newPrinter(out, term.IsTerminal(int(out.Fd()))), report: newReport()}
	err = s.runAll(ctx)
	if err != nil && ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	return errors.Join(err, s.report.finish(set.report, err))
}

// runAll runs the whole demo and removes its hosts.
func (s *demo) runAll(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "miniswarm-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := s.prepare(ctx, dir); err != nil {
		return err
	}
	defer func() {
		down, cancel := context.WithTimeout(context.WithoutCancel(ctx), downTimeout)
		defer cancel()
		err = errors.Join(err, s.lab.Down(down))
		if err == nil {
			s.out.note("Removed the three hosts.")
		}
	}()
	for _, step := range []func(context.Context) error{
		s.oneContainer, s.formCluster, s.deployFour, s.loadFour, s.deployTwelve, s.loadTwelve, s.explainScalingLimit,
		s.loseNode, s.autoscale,
	} {
		if err := step(ctx); err != nil {
			s.out.endLive()
			return s.withLogs(ctx, err)
		}
	}
	s.summary()
	return nil
}

// withLogs saves the logs of the hosts after a failure, and adds their path to the error.
func (s *demo) withLogs(ctx context.Context, failed error) error {
	if ctx.Err() != nil {
		return failed
	}
	path := filepath.Join(filepath.Dir(s.set.report), "demo-logs.txt")
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(s.lab.Logs(logLines)),
		0o644)); err != nil {
		return errors.Join(failed, err)
	}
	return fmt.Errorf("%w\n(the hosts' logs are in %s)", failed, path)
}
