//go:build linux && !client

package labcmd

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// This file has the lab's commands for failure injection, such as packet loss and clock skew.

// forEachHost returns an action that does something to each host of the command line and prints the returned text. It
// stops at the first error.
func forEachHost(e *cmdenv.Env, do func(c *cli.Context, l *lab.Lab, host string) (string, error)) cli.ActionFunc {
	return onHost(func(c *cli.Context, l *lab.Lab, _ lab.Host) error {
		for _, host := range c.Args().Slice() {
			text, err := do(c, l, host)
			if err != nil {
				return err
			}
			fmt.Fprintln(e.Stdout, text)
		}
		return nil
	})
}

// hostCommand returns a command without options of its own. The done text gets the name of the host.
func hostCommand(
	e *cmdenv.Env, name, usage, done string, do func(*lab.Lab, context.Context, string) error,
) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, ArgsUsage: "HOST...", UsageText: "miniswarm lab " + name + " vm2", Flags: labFlags(),
		Action: forEachHost(e, func(c *cli.Context, l *lab.Lab, host string) (string, error) {
			return fmt.Sprintf(done, host), do(l, c.Context, host)
		}),
	}
}

// undoneBy adds to the help of a failure injection command the lab command that undoes it.
func undoneBy(undo string, c *cli.Command) *cli.Command {
	c.Description = "To undo this, run 'miniswarm lab " + undo + " HOST'."
	return c
}

func labFail(e *cmdenv.Env) *cli.Command {
	return undoneBy("start", hostCommand(e, "fail", "Power off a host, simulating a power failure", "%s is off",
		(*lab.Lab).Fail))
}

func labStart(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "Start a host, or its stopped daemon or engine", ArgsUsage: "HOST...",
		UsageText: "miniswarm lab start vm2\nminiswarm lab start vm2 --engine 28.5",
		Flags: labFlags(&cli.StringFlag{
			Name:  "engine",
			Usage: "Replace the host's Docker Engine with this directory or version, as in 'lab up'",
		}),
		Action: forEachHost(e, func(c *cli.Context, l *lab.Lab, host string) (string, error) {
			if c.IsSet("engine") {
				return host + " is running", l.StartWithEngine(c.Context, host, c.String("engine"))
			}
			return host + " is running", l.Start(c.Context, host)
		}),
	}
}

func labHeal(e *cmdenv.Env) *cli.Command {
	return hostCommand(e, "heal", "Restore a host's network", "The network of %s works again", (*lab.Lab).Heal)
}

func labFill(e *cmdenv.Env) *cli.Command {
	return undoneBy("free", hostCommand(e, "fill", "Fill the disk of a host's daemon (needs 'lab up --disk')",
		"The disk of %s is full", (*lab.Lab).FillDisk))
}

func labFree(e *cmdenv.Env) *cli.Command {
	return hostCommand(e, "free", "Free the disk space used by 'lab fill'", "The disk of %s has free space again",
		(*lab.Lab).FreeDisk)
}

func labHang(e *cmdenv.Env) *cli.Command {
	return undoneBy("resume", hostCommand(e, "hang", "Make disk writes of a host's daemon hang (needs 'lab up --disk')",
		"The disk of %s hangs", (*lab.Lab).HangDisk))
}

func labResume(e *cmdenv.Env) *cli.Command {
	return hostCommand(e, "resume", "Undo 'lab pause', 'lab starve', 'lab clock' and 'lab hang'",
		"Resumed %s: any freeze, CPU limit, clock shift or disk hang is undone", (*lab.Lab).Resume)
}

// allHosts is the value of --to and --from for all other hosts, this machine and the registry.
const allHosts = "all"

func labCut(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "cut", Usage: "Disconnect a host, or drop some of its packets", ArgsUsage: "HOST...",
		Description: `Without options, the host is disconnected completely. 'miniswarm lab heal'
repairs the network.`,
		UsageText: `miniswarm lab cut vm2
miniswarm lab cut vm2 --to vm1              # packets from vm2 to vm1 are lost
miniswarm lab cut vm2 --to vm3 --from vm3   # in both directions
miniswarm lab cut vm2 --loss 30             # 30% of all packets are lost`,
		Flags: labFlags(
			&cli.StringFlag{Name: "from", Usage: `Drop packets that HOST receives from this other host, or from "all"`},
			&cli.IntFlag{Name: "loss", Value: 100, Usage: "Percentage of packets to drop"},
			&cli.StringFlag{Name: "to", Usage: `Drop packets that HOST sends to this other host, or to "all"`},
		),
		Action: onHost(func(c *cli.Context, l *lab.Lab, _ lab.Host) error {
			to, from, percent := c.String("to"), c.String("from"), c.Int("loss")
			if percent < 1 || percent > 100 {
				return clikit.UsageError("invalid --loss %d: use 1 to 100 percent", percent)
			}
			if to == "" && from == "" && c.IsSet("loss") {
				to, from = allHosts, allHosts
			}
			for _, host := range c.Args().Slice() {
				if to == "" && from == "" {
					if err := l.Cut(c.Context, host); err != nil {
						return err
					}
					fmt.Fprintf(e.Stdout, "%s is disconnected\n", host)
				}
				if to != "" {
					if err := l.Lose(c.Context, host, labPeer(to), percent); err != nil {
						return err
					}
					fmt.Fprintln(e.Stdout, lossText(host, to, percent))
				}
				if from != "" {
					if err := l.Lose(c.Context, labPeer(from), host, percent); err != nil {
						return err
					}
					fmt.Fprintln(e.Stdout, lossText(from, host, percent))
				}
			}
			return nil
		}),
	}
}

// lossText says which packets are lost.
func lossText(from, to string, percent int) string {
	text := clikit.Choose(percent == 100, "All packets", fmt.Sprintf("%d%% of the packets", percent))
	if from != allHosts {
		text += " from " + from
	}
	if to != allHosts {
		text += " to " + to
	}
	return text + " are now dropped"
}

// labPeer returns the lab's name for a host of --to or --from; "" means all.
func labPeer(host string) string {
	if host == allHosts {
		return ""
	}
	return host
}

func labPause(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "Freeze a host, or only its daemon or engine", ArgsUsage: "HOST...",
		UsageText: "miniswarm lab pause vm2\nminiswarm lab pause --daemon vm2\nminiswarm lab resume vm2",
		Flags: labFlags(
			&cli.BoolFlag{Name: "daemon", Usage: "Freeze only the miniswarm daemon"},
			&cli.BoolFlag{Name: "engine", Usage: "Freeze only the Docker Engine"},
		),
		Action: onHost(func(c *cli.Context, l *lab.Lab, _ lab.Host) error {
			for _, host := range c.Args().Slice() {
				h, err := l.Host(host)
				if err != nil {
					return err
				}
				for _, p := range []struct {
					wanted bool
					runs   bool
					text   string
					pause  func(*lab.Lab, context.Context, string) error
				}{
					{c.Bool("daemon"), h.Daemon, "The miniswarm daemon of " + host, (*lab.Lab).PauseDaemon},
					{c.Bool("engine"), h.Engine, "The engine of " + host, (*lab.Lab).PauseEngine},
					{!c.Bool("daemon") && !c.Bool("engine"), true, host, (*lab.Lab).Pause},
				} {
					if !p.wanted {
						continue
					}
					if err := p.pause(l, c.Context, host); err != nil {
						return err
					}
					fmt.Fprintln(e.Stdout, p.text,
						clikit.Choose(p.runs, "is frozen", "is not running; nothing was frozen"))
				}
			}
			return nil
		}),
	}
}

func labStarve(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "starve",
		Usage:     "Limit a host's CPU time",
		ArgsUsage: "HOST...",
		UsageText: "miniswarm lab starve vm2 --cpus 0.05\nminiswarm lab resume vm2",
		Flags: labFlags(
			&cli.Float64Flag{
				Name: "cpus", Value: 0.1,
				Usage: "CPU limit for the host and its containers together; 0.5 is half a CPU",
			},
		),
		Action: forEachHost(e, func(c *cli.Context, l *lab.Lab, host string) (string, error) {
			cpus := c.Float64("cpus")
			return fmt.Sprintf("%s is limited to %v CPUs", host, cpus), l.Starve(c.Context, host, cpus)
		}),
	}
}

func labMove(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:        "move",
		Usage:       "Change a host's address without telling its daemon",
		ArgsUsage:   "HOST...",
		Description: "This simulates DHCP. A host that is off starts with the new address.",
		UsageText:   "miniswarm lab move vm2\nminiswarm lab move vm2 --to 10.213.0.12",
		Flags: labFlags(
			&cli.StringFlag{Name: "to", DefaultText: "a free one", Usage: "New address, in the lab's network"},
		),
		Action: forEachHost(e, func(c *cli.Context, l *lab.Lab, host string) (string, error) {
			var to netip.Addr
			if s := c.String("to"); s != "" {
				var err error
				if to, err = netip.ParseAddr(s); err != nil {
					return "", clikit.UsageError("invalid --to %s: give an unused IP address of the lab's network, "+
						"or omit --to to get one", s)
				}
				if c.Args().Len() > 1 {
					return "", clikit.UsageError("--to gives its address to one host: name only one, or omit --to")
				}
			}
			addr, err := l.Move(c.Context, host, to)
			return fmt.Sprintf("Moved %s to the new address %s", host, addr), err
		}),
	}
}

func labCopy(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "copy", Usage: "Add a host with a copy of another host's disk", ArgsUsage: "HOST",
		Description: `As when a virtual machine is cloned: the copy has the same containers and the
same daemon state.`,
		UsageText: "miniswarm lab copy vm3",
		Flags:     labFlags(),
		Action: func(c *cli.Context) error {
			warnOfExtraArguments(e, c)
			return onHost(func(c *cli.Context, l *lab.Lab, original lab.Host) error {
				name, err := l.Copy(c.Context, original.Name)
				if err != nil {
					return err
				}
				h, err := l.Host(name)
				if err != nil {
					return err
				}
				fmt.Fprintf(e.Stdout, "%s, a copy of %s, is running at %s\n", name, original.Name, h.Addr)
				return nil
			})(c)
		},
	}
}

func labClock(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "clock",
		Usage:     "Shift the clock of a host's daemon",
		ArgsUsage: "HOST...",
		UsageText: "miniswarm lab clock vm2 --ahead 26h\nminiswarm lab clock vm2 --ahead=-10m\n" +
			"miniswarm lab resume vm2",
		Flags: labFlags(
			&cli.DurationFlag{Name: "ahead", Usage: "Clock offset; negative values set it back"},
		),
		Action: forEachHost(e, func(c *cli.Context, l *lab.Lab, host string) (string, error) {
			if !c.IsSet("ahead") {
				return "", clikit.UsageError("miniswarm lab clock: --ahead is missing, for example --ahead 26h")
			}
			ahead := c.Duration("ahead")
			text := fmt.Sprintf("The daemon's clock on %s is %s", host, clockText(ahead))
			return text, l.SetClock(c.Context, host, ahead)
		}),
	}
}

// clockText says how wrong a clock is.
func clockText(ahead time.Duration) string {
	switch {
	case ahead < 0:
		return clikit.DurationText(-ahead) + " behind"
	case ahead > 0:
		return clikit.DurationText(ahead) + " ahead"
	}
	return "correct"
}
