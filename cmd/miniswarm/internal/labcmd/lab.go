//go:build linux && !client

package labcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	defaultLab = "lab"
	envLabName = "MINISWARM_LAB_NAME"
	// EnvRoot is the environment variable for the directory of all labs.
	EnvRoot = "MINISWARM_LAB_ROOT"
	// labDownTimeout is for removing a lab after Ctrl-C. Waiting is better than leaving half a lab.
	labDownTimeout = time.Minute
)

// Command returns the command "miniswarm lab".
func Command(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "lab", Usage: "Run a multi-host test cluster on this machine", Category: cmdenv.GroupTools,
		Description: `Each host has its own network, processes, Docker Engine and miniswarm daemon,
and supports fault injection. The lab needs Linux and root.`,
		UsageText: `miniswarm lab up --nodes 3
eval "$(miniswarm lab env vm1)"
miniswarm node ls
miniswarm lab exec vm2 -- docker ps
miniswarm lab fail vm2
miniswarm lab start vm2
miniswarm lab down`,
		Subcommands: []*cli.Command{
			labUp(e),
			labDown(e),
			labList(e),
			labExec(e),
			labEnv(e),
			labLogs(e),
			labFail(e),
			labStart(e),
			labCut(e),
			labHeal(e),
			labPause(e),
			labStarve(e),
			labClock(e),
			labHang(e),
			labResume(e),
			labFill(e),
			labFree(e),
			labMove(e),
			labCopy(e),
		},
	}
}

// labFlags returns the flags that name a lab, and more.
func labFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "name", Value: defaultLab, EnvVars: []string{envLabName}, Usage: "Name of the lab"},
		&cli.StringFlag{
			Name: "state-dir", Value: lab.DefaultRoot, EnvVars: []string{EnvRoot},
			Usage: "Directory for all labs; must not be on an overlay file system",
		},
	}, more...)
}

func labUp(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "up",
		Usage:     "Start a lab",
		UsageText: "miniswarm lab up --nodes 5 --managers 3\nminiswarm lab up --no-cluster --name blank",
		Flags: labFlags(
			&cli.Float64Flag{
				Name: "cpus", DefaultText: "all of the machine's",
				Usage: "CPUs for each host's containers, such as 0.5; the node reports this as its capacity",
			},
			&cli.IntFlag{
				Name: "disk",
				Usage: "Size in MiB (160 or more) of a separate disk for each daemon's data; 'lab fill' and 'lab " +
					"hang' need it, and 'lab fail' discards its unsynced writes",
			},
			&cli.BoolFlag{
				Name:  "engine-on-disk",
				Usage: "Also store images, containers and volumes on the disk that --disk creates",
			},
			&cli.StringSliceFlag{
				Name: "engine",
				Usage: "Docker Engine to run: a directory with dockerd, or a version such as 28.5 (first run " +
					"'scripts/setup.sh engines' in the source tree); HOST=VALUE sets it for one host",
			},
			&cli.IntFlag{
				Name: "managers", Aliases: []string{"m"}, Value: 1,
				Usage: "Number of managers among the hosts",
			},
			&cli.StringFlag{
				Name: "memory", DefaultText: "all of the machine's",
				Usage: "Memory for all that runs on each host, such as 1G; the node reports this as its capacity",
			},
			&cli.StringFlag{
				Name: "network", Value: "lan",
				Usage: "Network between the hosts: lan is one Ethernet segment; cloud is routed, with MTU 1460 " +
					"and a second, public interface",
			},
			&cli.BoolFlag{Name: "no-cluster", Usage: "Start hosts and daemons only, to try 'init' and 'join'"},
			&cli.IntFlag{
				Name: "nodes", Aliases: []string{"n"}, Value: 3,
				Usage: "Number of hosts, named vm1, vm2 and so on",
			},
		),
		Action: func(c *cli.Context) error {
			if n := c.Int("nodes"); n < 1 {
				return clikit.UsageError("invalid --nodes %d: a lab needs at least one host", n)
			}
			if c.Int("managers") == 0 && !c.Bool("no-cluster") {
				fmt.Fprintln(e.Stderr, "Warning: a cluster needs a manager; using --managers 1 instead of 0.")
			}
			memory, err := parseMemory(c.String("memory"))
			if err != nil {
				return err
			}
			engine, hostEngines := parseEngines(c.StringSlice("engine"))
			began := time.Now()
			l, err := lab.Up(c.Context, lab.Options{
				Name:            c.String("name"),
				StateDir:        c.String("state-dir"),
				Nodes:           c.Int("nodes"),
				Managers:        c.Int("managers"),
				MiniswarmBinary: e.Executable,
				Cluster:         !c.Bool("no-cluster"),
				Network:         c.String("network"),
				CPUs:            c.Float64("cpus"),
				Memory:          memory,
				DiskMiB:         c.Int("disk"),
				EngineOnDisk:    c.Bool("engine-on-disk"),
				Engine:          engine,
				HostEngines:     hostEngines,
			}, e.Stderr)
			if cause := context.Cause(c.Context); err != nil && errors.Is(cause, timeout.ErrExpired) {
				err = advice.Add(timedOutOnce(cause, err), "Try again with a longer --timeout.")
				return timeout.Explained{Err: err}
			}
			if err != nil {
				return err
			}
			next := "miniswarm node ls"
			if c.Bool("no-cluster") {
				next = "miniswarm init --advertise-addr eth0"
			}
			fmt.Fprintf(e.Stdout,
				"The lab %q is up (%.1f s). To use it, run:\n\n    eval \"$(miniswarm lab env vm1%s)\"\n    %s\n\n",
				l.Name(), time.Since(began).Seconds(), labFlagsText(c), next)
			return nil
		},
	}
}

// timedOutOnce returns the timeout followed by err. Every step that it ended repeats it in err; that is left out.
func timedOutOnce(expired, err error) error {
	if err.Error() == expired.Error() {
		return expired
	}
	text := strings.TrimSuffix(err.Error(), "\n"+context.DeadlineExceeded.Error())
	text = strings.NewReplacer(": "+expired.Error(), "", "\n"+expired.Error(), "").Replace(text)
	if !strings.Contains(text, "; the last lines of ") { // a quoted log stays as it is
		text = strings.ReplaceAll(text, ": "+context.DeadlineExceeded.Error(), "")
	}
	return fmt.Errorf("%w: %s", expired, text)
}

// parseMemory returns the bytes of --memory. As with Docker's flag, 1G, 1GB and 1GiB are the same, and 0 is no limit.
func parseMemory(text string) (int64, error) {
	size, err := units.RAMInBytes(strings.TrimRight(strings.TrimSpace(cmp.Or(text, "0")), "iI")) // also 1Gi
	if err != nil || size < 0 {
		return 0, clikit.UsageError("invalid --memory %q: use a size such as 1G or 512M", text)
	}
	return size, nil
}

// parseEngines splits the values of --engine into the engine of all hosts and those of single hosts.
func parseEngines(values []string) (all string, byHost map[string]string) {
	byHost = map[string]string{}
	for _, v := range values {
		if host, dir, ok := strings.Cut(v, "="); ok && !strings.Contains(host, "/") {
			byHost[host] = dir
		} else {
			all = v
		}
	}
	return all, byHost
}

// labFlagsText returns the flags that name the lab, for commands in messages.
func labFlagsText(c *cli.Context) string {
	out := ""
	for _, f := range []string{"name", "state-dir"} {
		if c.IsSet(f) {
			out += " --" + f + " " + humanize.ShellWord(c.String(f))
		}
	}
	return out
}

func labDown(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "down", Usage: "Stop and remove a lab", UsageText: "miniswarm lab down", Flags: labFlags(),
		Action: func(c *cli.Context) error {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), labDownTimeout)
			defer cancel()
			if err := lab.Remove(ctx, c.String("state-dir"), c.String("name")); err != nil {
				return withExistingLabs(c, err)
			}
			fmt.Fprintf(e.Stdout, "Removed the lab %q.\n", c.String("name"))
			return nil
		},
	}
}

func labList(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "List labs and their hosts", UsageText: "miniswarm lab ls\nminiswarm lab ls --format json",
		Description: "Without --name, it lists all labs.",
		Flags:       labFlags(&cli.StringFlag{Name: "format", Usage: `Format each host using a Go template or "json"`}),
		Action: func(c *cli.Context) error {
			labs, err := lab.List(c.String("state-dir"))
			if err != nil {
				return err
			}
			// 'lab env' sets the name's variable. That must not hide the other labs.
			one := clikit.FlagValue(e.Args, "", "name") != ""
			var rows []labRow
			for _, l := range labs {
				if one && l.Name() != c.String("name") {
					continue
				}
				hosts, err := l.Hosts()
				if err != nil {
					return err
				}
				for _, h := range hosts {
					rows = append(rows, newLabRow(l.Name(), h))
				}
			}
			if f := c.String("format"); f != "" {
				for _, r := range rows {
					if err := clikit.PrintFormatted(e.Stdout, f, r); err != nil {
						return err
					}
				}
				return nil
			}
			w := screen.Table(e.Stdout)
			fmt.Fprintln(w, "LAB\tHOST\tADDRESS\tPOWER\tNETWORK\tENGINE\tDAEMON\tFAULTS")
			for _, r := range rows {
				cells := []string{r.Lab, r.Host, r.Address, r.Power, r.Network, r.Engine, r.Daemon, r.Faults}
				fmt.Fprintln(w, strings.Join(cells, "\t"))
			}
			return w.Flush()
		},
	}
}

// labRow is a host in the output of "lab ls".
type labRow struct {
	Lab, Host, Address, Power, Network, Engine, Daemon, Faults, EngineSocket, DaemonSocket string
}

func newLabRow(name string, h lab.Host) labRow {
	r := labRow{
		Lab:          name,
		Host:         h.Name,
		Address:      h.Addr.String(),
		Power:        clikit.Choose(h.On, "on", "off"),
		Network:      "connected",
		Engine:       clikit.Choose(h.Engine, "running", "stopped"),
		Daemon:       clikit.Choose(h.Daemon, "running", "stopped"),
		Faults:       strings.Join(h.Faults, ", "),
		EngineSocket: h.EngineSocket,
		DaemonSocket: h.DaemonSocket,
	}
	switch {
	case !h.On:
		r.Network = "off"
	case h.Cut:
		r.Network = "cut"
	}
	return r
}

// withExistingLabs replaces the error that a lab was not found with one that names the labs that exist.
func withExistingLabs(c *cli.Context, err error) error {
	if !errors.Is(err, lab.ErrNotFound) {
		return err
	}
	labs, listErr := lab.List(c.String("state-dir"))
	switch {
	case listErr != nil:
		return err
	case len(labs) == 0:
		return fmt.Errorf("there is no lab named %q in %s", c.String("name"), c.String("state-dir"))
	}
	names := make([]string, len(labs))
	for i, l := range labs {
		names[i] = l.Name()
	}
	return fmt.Errorf("there is no lab named %q (existing labs: %s; choose one with --name)",
		c.String("name"), strings.Join(names, ", "))
}

// onHost returns an action that opens the lab that the flags name, and finds the host of the first argument.
func onHost(do func(*cli.Context, *lab.Lab, lab.Host) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.Args().First() == "" {
			return clikit.UsageError("miniswarm lab %s: name a host\n'miniswarm lab ls' lists the hosts.",
				c.Command.Name)
		}
		l, err := lab.Open(c.String("state-dir"), c.String("name"))
		if errors.Is(err, lab.ErrNotFound) {
			return fmt.Errorf("%w; to start it, run 'miniswarm lab up%s'", withExistingLabs(c, err), labFlagsText(c))
		}
		if err != nil {
			return err
		}
		h, err := l.Host(c.Args().First())
		if err != nil {
			return err
		}
		return do(c, l, h)
	}
}

// warnOfExtraArguments names the arguments that a command for one host ignores.
func warnOfExtraArguments(e *cmdenv.Env, c *cli.Context) {
	if c.NArg() > 1 {
		fmt.Fprintf(e.Stderr, "Warning: 'miniswarm lab %s' takes only one host; ignoring %s.\n",
			c.Command.Name, strings.Join(c.Args().Tail(), " "))
	}
}

func labExec(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "exec", Usage: "Run a command on a host", ArgsUsage: "HOST [--] COMMAND [ARG...]",
		UsageText: "miniswarm lab exec vm2 -- docker ps\nminiswarm lab exec vm2 -- sh",
		Flags:     labFlags(),
		Action: onHost(func(c *cli.Context, l *lab.Lab, h lab.Host) error {
			host, argv := h.Name, c.Args().Tail()
			if len(argv) > 0 && argv[0] == "--" {
				argv = argv[1:]
			}
			if len(argv) == 0 {
				return clikit.UsageError(
					"miniswarm lab exec: name a command, for example: miniswarm lab exec %s -- docker ps", host,
				)
			}
			// On the host, "miniswarm" is to be this binary, like the daemon there.
			path := filepath.Dir(e.Executable) + string(os.PathListSeparator) + os.Getenv("PATH")
			if err := os.Setenv("PATH", path); err != nil {
				return fmt.Errorf("cannot run %s on %s: cannot set PATH: %w; %s", argv[0], host, err, advice.ReportBug)
			}
			stdio := lab.Stdio{In: e.Stdin, Out: screen.Raw(e.Stdout), Err: screen.Raw(e.Stderr)}
			err := l.Exec(c.Context, host, argv, stdio)
			if ended, ok := errors.AsType[*exec.ExitError](err); ok && !errors.Is(err, context.Canceled) {
				return cli.Exit("", ended.ExitCode()) // the command has printed its own error
			}
			return err
		}),
	}
}

func labEnv(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "env",
		Usage:     "Print environment variables for connecting to a host",
		ArgsUsage: "HOST",
		UsageText: "eval \"$(miniswarm lab env vm1)\"\neval \"$(miniswarm lab env --unset)\"",
		Flags: labFlags(
			&cli.BoolFlag{Name: "unset", Aliases: []string{"u"}, Usage: "Print commands that unset the variables"},
		),
		Action: func(c *cli.Context) error {
			warnOfExtraArguments(e, c)
			if c.Bool("unset") {
				fmt.Fprintln(e.Stdout, "unset DOCKER_HOST MINISWARM_HOST LAB_REGISTRY "+envLabName+" "+EnvRoot)
				return nil
			}
			return onHost(func(c *cli.Context, l *lab.Lab, h lab.Host) error {
				// The daemon serves the engine's API as well, with the cluster's part.
				docker := h.DaemonSocket
				if !h.Daemon {
					docker = h.EngineSocket
				}
				vars := [][2]string{
					{"DOCKER_HOST", "unix://" + docker},
					{"MINISWARM_HOST", "unix://" + h.DaemonSocket},
					{"LAB_REGISTRY", l.Registry()},
				}
				// These make the next 'miniswarm lab fail' use the same lab.
				if name := c.String("name"); name != defaultLab {
					vars = append(vars, [2]string{envLabName, name})
				}
				if root := c.String("state-dir"); root != lab.DefaultRoot {
					vars = append(vars, [2]string{EnvRoot, root})
				}
				for _, v := range vars {
					fmt.Fprintf(e.Stdout, "export %s=%s\n", v[0], humanize.ShellQuote(v[1]))
				}
				return nil
			})(c)
		},
	}
}

func labLogs(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "logs", Usage: "Show recent logs of one host or all hosts", ArgsUsage: "[HOST]",
		UsageText: "miniswarm lab logs\nminiswarm lab logs --lines 200 vm2",
		Flags:     labFlags(&cli.IntFlag{Name: "lines", Value: 40, Usage: "Number of lines to show from each log"}),
		Action: func(c *cli.Context) error {
			if n := c.Int("lines"); n < 0 {
				return clikit.UsageError("invalid --lines %d: use a whole number, 0 or more", n)
			}
			warnOfExtraArguments(e, c)
			if !c.Args().Present() {
				l, err := lab.Open(c.String("state-dir"), c.String("name"))
				if err != nil {
					return withExistingLabs(c, err)
				}
				_, err = fmt.Fprint(e.Stdout, l.Logs(c.Int("lines")))
				return err
			}
			return onHost(func(c *cli.Context, _ *lab.Lab, h lab.Host) error {
				for _, path := range []string{h.EngineLog, h.DaemonLog} {
					text, err := os.ReadFile(path)
					if errors.Is(err, os.ErrNotExist) {
						continue
					}
					if err != nil {
						return fmt.Errorf("cannot read the log: %w", err)
					}
					fmt.Fprintf(e.Stdout, "==> %s\n%s\n", path, lastLines(text, c.Int("lines")))
				}
				return nil
			})(c)
		},
	}
}

func lastLines(text []byte, n int) []byte {
	lines := bytes.Split(bytes.TrimRight(text, "\n"), []byte("\n"))
	return bytes.Join(lines[max(0, len(lines)-n):], []byte("\n"))
}
