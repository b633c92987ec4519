package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/labcmd"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
)

// Defaults of the daemon, which doctor also checks without it.
const (
	defaultStateDir = "/var/lib/miniswarm"
	defaultRunDir   = "/run/miniswarm"
	defaultEngine   = "unix:///var/run/docker.sock"
)

// Exit codes of doctor. 0 means that there is no problem.
const (
	exitWarnings = 1
	exitFailures = 2
)

func doctorCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "doctor", Usage: "Diagnose node and cluster problems, and suggest fixes", Category: cmdenv.GroupHealth,
		Description: `On a manager it checks all nodes and the cluster. On a worker, or if the daemon
is not running, it checks this machine only.

The exit code is 0 if all checks pass, 1 for warnings and 2 for failures.`,
		UsageText: "miniswarm doctor\nminiswarm doctor --all",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "Also show checks that passed"},
			&cli.StringFlag{
				Name: "engine", EnvVars: []string{"MINISWARM_ENGINE"}, Value: defaultEngine,
				Usage: "Docker Engine to check if the daemon is not running",
			},
			formatFlag(),
			&cli.BoolFlag{Name: "local", Usage: "Check this machine only"},
			&cli.StringFlag{
				Name: "state-dir", EnvVars: []string{"MINISWARM_STATE_DIR"}, Value: defaultStateDir,
				Usage: "State directory to check if the daemon is not running",
			},
		},
		Action: func(c *cli.Context) error { return runDoctor(e, c) },
	}
}

func runDoctor(e *cmdenv.Env, c *cli.Context) error {
	result, err := diagnose(c.Context, c, cmp.Or(e.PingTimeout, timedcheck.ResponseLimit))
	if err != nil && c.Context.Err() == nil {
		return cli.Exit(err.Error(), exitFailures)
	}
	if err != nil {
		return err
	}
	if f := c.String("format"); f != "" {
		if err := clikit.PrintFormatted(e.Stdout, f, result); err != nil {
			return err
		}
	} else {
		colored := screen.New(e.Stdout).Terminal() && os.Getenv("NO_COLOR") == ""
		result.print(e.Stdout, c.Bool("all"), colored)
	}
	switch result.worst() {
	case problems.Failure:
		return cli.Exit("", exitFailures)
	case problems.Warning:
		return cli.Exit("", exitWarnings)
	}
	return nil
}

// diagnose asks the daemon for its report and, on a manager, for the cluster's. If the daemon does not respond, it
// checks this machine without it.
func diagnose(ctx context.Context, c *cli.Context, pingTimeout time.Duration) (*diagnosis, error) {
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	host := c.String(cmdenv.FlagHost)
	result := &diagnosis{}
	hangs, waited := false, pingTimeout
	if !strings.HasPrefix(host, "ssh://") { // ssh may take long, for example to ask for a password
		hangs, err = isHanging(ctx, cl, pingTimeout)
	}
	if !hangs {
		result.Node, err = readWithin[problems.Report](ctx, cl, api.Doctor, timedcheck.CommandLimit)
		hangs, waited = errors.Is(err, context.DeadlineExceeded), timedcheck.CommandLimit
	}
	_, unreachable := errors.AsType[*net.OpError](err)
	switch {
	case hangs && isOtherMachine(c):
		where := "at " + host + ", on another machine,"
		hint := "If the address is right and the machine is not just overloaded, " +
			"run 'systemctl restart miniswarm' on that machine; its containers keep running."
		if name := labcmd.HostOf(host); name != "" {
			where = "of the lab host " + name
			hint = "If the host is paused or slowed down, run 'miniswarm lab resume " +
				name + labcmd.NameFlag(host) + "'."
		}
		result.unreached = true
		result.Node = newReport(problems.Fail(
			"daemon", hint, "the daemon %s is not responding (waited %s); nothing was checked", where, waited,
		))
		return result, nil
	case hangs:
		result.Node = checkWithoutDaemon(ctx, c, problems.Fail(
			"daemon",
			"1. "+timedcheck.Hint+" 2. If the machine is idle, "+
				"run 'systemctl restart miniswarm' (without systemd: kill the process 'miniswarm daemon', "+
				"then run 'miniswarm start'). Containers keep running.",
			"the daemon at %s accepts connections but is not responding (waited %s); the checks "+
				"that need it were skipped%s",
			host, waited, timedcheck.Load(),
		))
		return result, nil
	case unreachable && errors.Is(err, fs.ErrPermission):
		return nil, cmdenv.WithAdvice(err, c)
	case unreachable && isOtherMachine(c):
		where := "at " + host + ", on another machine,"
		hint := "If the address is right, run 'miniswarm start' on that machine."
		if name := labcmd.HostOf(host); name != "" {
			where, hint = "of the lab host "+name, "Run 'miniswarm lab start "+name+labcmd.NameFlag(host)+"'."
		}
		result.unreached = true
		result.Node = newReport(problems.Fail(
			"daemon", hint+" To check this machine instead, omit --host and unset MINISWARM_HOST.",
			"the daemon %s cannot be reached; nothing was checked", where,
		))
		return result, nil
	case unreachable:
		result.Node = checkWithoutDaemon(ctx, c, problems.Fail(
			"daemon",
			"1. Run 'miniswarm start'. "+
				"2. If that fails, read the log: 'journalctl -u miniswarm', or /var/log/miniswarm.log without systemd.",
			"the daemon at %s is not running; the checks that need it were skipped", host,
		))
		return result, nil
	case err != nil:
		return nil, cmdenv.WithAdvice(err, c)
	}
	if c.Bool("local") || result.Node.Role == "" {
		return result, nil
	}
	if result.Node.Role == "worker" {
		f := problems.Note(
			"cluster", "this is a worker, so the cluster was not checked; run 'miniswarm doctor' on a manager too",
		)
		result.Unasked = &f
		return result, nil
	}
	result.Cluster, err = readWithin[*problems.Cluster](ctx, cl, api.DoctorCluster, timedcheck.CommandLimit)
	if err != nil {
		f := clusterUnavailable(result.Node, err)
		result.Cluster, result.Unasked = nil, &f
	}
	return result, nil
}

// readWithin gives each request its own time limit, so that a slow one does not cost the findings of the next.
func readWithin[T any](ctx context.Context, cl *client.Client, route api.Route, limit time.Duration) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	result, err := daemonclient.Read[T](ctx, cl, route, nil)
	if err != nil {
		return result, cmp.Or(ctx.Err(), err)
	}
	return result, nil
}

// isHanging reports whether the daemon accepts connections but does not respond.
func isHanging(ctx context.Context, cl *client.Client, timeout time.Duration) (bool, error) {
	ping, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := cl.Ping(ping)
	return err != nil && ping.Err() != nil && ctx.Err() == nil, err
}

// clusterUnavailable returns the finding of a manager that cannot ask for the cluster's report.
func clusterUnavailable(own problems.Report, err error) problems.Finding {
	if errors.Is(err, context.DeadlineExceeded) {
		return timedcheck.TimedOut("cluster", "the cluster was not checked: the request to its leader timed out")
	}
	hint := "Check again in a moment. If this persists, start managers until more than half of them run and reach " +
		"each other. If they are permanently lost, see 'miniswarm recover --help'."
	failed := func(f problems.Finding) bool { return f.Check == "swarm" && f.Level == problems.Failure }
	if slices.ContainsFunc(own.Findings, failed) {
		hint = "Fix this manager first (see its check \"swarm\"), or run 'miniswarm doctor' on another manager."
	}
	reason := strings.TrimPrefix(err.Error(), "Error response from daemon: ")
	return problems.Fail("cluster", hint, "the cluster cannot be checked: %s", reason)
}

// newReport returns a report of this command instead of the daemon.
func newReport(findings ...problems.Finding) problems.Report {
	host, _ := os.Hostname()
	return problems.Report{Hostname: host, Version: version, Time: time.Now(), Findings: findings}
}

// isOtherMachine reports whether --host is the daemon of another machine or of a lab's host. With --state-dir, the
// command line says that it is this machine.
func isOtherMachine(c *cli.Context) bool {
	host := c.String(cmdenv.FlagHost)
	return !c.IsSet("state-dir") && (!strings.HasPrefix(host, "unix://") || labcmd.HostOf(host) != "")
}

// printHostWarnings prints the firewall rules and routes of a new node that are in the cluster's way. The node is a
// member in any case, so a check that fails is only announced.
func printHostWarnings(ctx context.Context, e *cmdenv.Env, cl *client.Client) {
	findings, err := readWithin[[]problems.Finding](ctx, cl, api.DoctorNetwork, timedcheck.ReportLimit)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("the check timed out")
	}
	if err != nil {
		findings = []problems.Finding{
			problems.Warn("firewall", "Run 'miniswarm doctor'.", "the firewall was not checked: %v", err),
		}
	}
	for _, f := range findings {
		switch {
		case f.Level != problems.Ok:
			fmt.Fprintf(e.Stderr, "\nWarning: %s.\n%s\n", f.Says, f.Cure)
		case f.Notable:
			fmt.Fprintf(e.Stderr, "\nNote: %s: %s.\n", f.Check, f.Says)
		}
	}
}
