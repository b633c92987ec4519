package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/stack"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// This file turns the flags of "miniswarm simulate" into a scenario, and runs it or replays a recording. A frame is the
// cluster's state at one step, with the changes that led to it. "then" is the what-if event of flags such as --fail,
// which is applied at the scenario's end.

// Command returns the command "miniswarm simulate".
func Command(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "simulate", Usage: "Simulate a cluster in virtual time, with the real scheduler",
		Category:  cmdenv.GroupTools,
		ArgsUsage: "[SCENARIO]",
		Description: `Shows where tasks go, when and why, and compares two strategies: "spread" over
the nodes, and "pack" onto few. No real cluster is changed, and only
--from-cluster needs one. SCENARIO is a YAML file; see docs/simulation.md.

--strategy selects others to compare, including your own; see
docs/strategies.md. The timeline and --why refer to the first one.

--add, --scale, --drain and --fail take effect once the simulated cluster has
settled, or at --until. The simulation then continues to show their results.
Name a node by its hostname, by a label such as zone=a, or as "leader".

--rate and --users start at the same time. They show how requests are served,
and how many replicas and machines the load needs; see
docs/simulated-load.md.`,
		UsageText: `miniswarm simulate -c compose.yml --nodes 100 --fail node7
miniswarm simulate examples/scenarios/zone-fails.yml --why web.3
miniswarm simulate -c compose.yml --nodes 9 --strategy mine.star,spread
miniswarm simulate --from-cluster --drain vm2 --add 1
miniswarm simulate --from-cluster --rate web=2000
miniswarm simulate -c compose.yml --rate web=requests.csv --policies
miniswarm simulate --replay update.jsonl.gz`,
		Flags: slices.Concat([]cli.Flag{
			&cli.StringSliceFlag{Name: "compose-file", Aliases: []string{"c"}, Usage: "Deploy this Compose file"},
			&cli.StringFlag{Name: "stack", Usage: "Stack name for the Compose file"},
			&cli.StringSliceFlag{Name: "profile", Usage: "Also deploy services of this Compose profile"},
			&cli.StringSliceFlag{Name: "env-file", Usage: "Read variables for the Compose file from this file"},
			&cli.IntFlag{Name: "nodes", Value: 3, Usage: "Number of nodes, up to 10000"},
			&cli.StringFlag{
				Name:  "cpus",
				Usage: "CPUs of each new node (default: same as the cluster's first node; 4 in a new cluster)",
			},
			&cli.StringFlag{
				Name:  "memory",
				Usage: "Memory of each new node (default: same as the cluster's first node; 8G in a new cluster)",
			},
			&cli.StringSliceFlag{Name: "label", Usage: "Label of new nodes; zone=a,b alternates zone=a and zone=b"},
			&cli.UintFlag{Name: "subnet-size", Usage: "Subnet prefix length for overlay networks (default 24)"},
			&cli.BoolFlag{Name: "from-cluster", Usage: "Start from a copy of the real cluster's current state"},
			&cli.StringFlag{Name: "from-recording", Usage: "Start from the last state in this 'miniswarm record' file"},
			&cli.StringFlag{
				Name:  "replay",
				Usage: "Replay this recording, and check that a simulation places its tasks the same way",
			},
			&cli.IntFlag{Name: "add", Usage: "Add this many nodes"},
			&cli.StringSliceFlag{Name: "scale", Usage: "Scale a service: SERVICE=REPLICAS"},
			&cli.StringSliceFlag{Name: "drain", Usage: "Drain this node in the simulation"},
			&cli.StringSliceFlag{Name: "fail", Usage: "Power off this node in the simulation"},
		}, simulatedLoadFlags(), []cli.Flag{
			&cli.StringSliceFlag{
				Name: "strategy", Usage: `Compare these strategies: "spread", "pack", "even", or a script such as mine.star`,
			},
			&cli.IntFlag{Name: "seeds", Usage: "Run the scenario's generated workload with this many seeds"},
			&cli.DurationFlag{
				Name:  "until",
				Usage: "End the scenario at this simulated time, such as 90s (default: once nothing changes)",
			},
			&cli.StringSliceFlag{Name: "why", Usage: "Explain the placement of a replica, such as web.3"},
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "Do not truncate long lists"},
			&cli.StringFlag{Name: "format", Aliases: []string{"f"}, Usage: "Format output using a Go template, " +
				`"json", or "csv" (metrics only)`},
		}),
		Action: func(c *cli.Context) error { return runSimulate(e, c) },
	}
}

func simulateUsage(format string, args ...any) error {
	return clikit.UsageError("miniswarm simulate: "+format+"\nSee 'miniswarm simulate --help'.", args...)
}

// checkSimulateFlags refuses flags that would have no effect.
func checkSimulateFlags(c *cli.Context) error {
	ownNodes := c.NArg() > 0 || c.Bool("from-cluster") || c.IsSet("from-recording")
	for _, name := range slices.Sorted(slices.Values(c.LocalFlagNames())) {
		among := func(names ...string) bool { return slices.Contains(names, name) }
		switch {
		case len(name) == 1: // the long name is set too
		case c.IsSet("replay") && !among("replay", "why", "all", "format"):
			return simulateUsage("--%s cannot be used with --replay; to simulate changes to a recorded cluster, "+
				"use --from-recording", name)
		case c.Bool("from-cluster") && among("from-recording"):
			return simulateUsage("use either --from-cluster or --from-recording")
		case (c.Bool("from-cluster") || c.IsSet("from-recording")) && among("nodes", "subnet-size"):
			return simulateUsage("--%s cannot be used with --from-cluster or --from-recording; %s", name,
				clikit.Choose(among("nodes"), "to add nodes, use --add", "leave it out"))
		case ownNodes && !c.IsSet("add") && !c.IsSet("nodes") && among("cpus", "memory", "label"):
			return simulateUsage("--%s describes new nodes; use it with --add%s", name,
				clikit.Choose(c.Bool("from-cluster") || c.IsSet("from-recording"), "", " or --nodes"))
		case c.Bool("policies") && among("why"):
			return simulateUsage("--why cannot be used with --policies")
		case onlyFigures(c) && among("why", "policies", "replay"):
			return simulateUsage("--%s cannot be used with --seeds or --format csv, which show only the metrics", name)
		case !c.IsSet("compose-file") && among("stack", "profile", "env-file"):
			return simulateUsage("--%s needs a Compose file (-c)", name)
		}
	}
	switch {
	case c.NArg() > 1 || c.NArg() > 0 && c.IsSet("replay"):
		return simulateUsage("specify one scenario or one recording")
	case !ownNodes && !c.IsSet("compose-file") && !c.IsSet("replay"):
		return simulateUsage("specify a scenario, a Compose file (-c), --from-cluster, --from-recording or --replay")
	case c.IsSet("seeds") && (c.Int("seeds") < 1 || c.Int("seeds") > maxSeeds):
		return simulateUsage("--seeds must be from 1 to %d", maxSeeds)
	case c.Bool("policies") && len(c.StringSlice("strategy")) > 1:
		return simulateUsage("--policies takes one --strategy")
	case c.IsSet("until") && c.Duration("until") <= 0:
		return simulateUsage("--until must be later than 0s")
	}
	return nil
}

func runSimulate(e *cmdenv.Env, c *cli.Context) error {
	if err := checkSimulateFlags(c); err != nil {
		return err
	}
	if c.IsSet("replay") {
		return runReplay(e, c)
	}
	nodes, then, err := whatIfFlags(c)
	if err != nil {
		return err
	}
	if then.Load, err = loadsOfFlags(c); err != nil {
		return err
	}
	strategies, err := strategiesOfFlags(c, then)
	if err != nil {
		return err
	}
	s, err := loadScenario(e, c, nodes)
	if err == nil && then.Load != nil && c.Bool("from-cluster") {
		var notes strings.Builder
		err = measureLoads(e, c, s, then.Load, &notes)
		// They belong beside the result, which comes last.
		defer fmt.Fprint(clikit.Choose[io.Writer](c.IsSet("format"), e.Stderr, e.Stdout), notes.String())
	}
	if err != nil {
		return err
	}
	if len(strategies) > 0 {
		s.Use(strategies[0])
	} else if strategies = defaultStrategies(s, then); then.Load != nil && !onlyFigures(c) {
		strategies = strategies[:1]
	}
	switch {
	case c.Bool("policies"):
		return comparePolicies(e, c, s, then)
	case onlyFigures(c):
		return compareStrategies(e, c, s, strategies)
	}
	first, err := s.Run(c.Context, strategies[0])
	if err != nil {
		return err
	}
	if then.Load != nil && len(strategies) == 1 {
		return cmp.Or(printSized(e, c, first, then.Load), first.Err())
	}
	results := []*scenario.Result{first}
	s.Questions = nil // they are about the first strategy
	for _, opts := range strategies[1:] {
		next, err := s.Run(c.Context, opts)
		if err != nil && !c.IsSet("strategy") {
			return fmt.Errorf("no result: simulate compares two strategies by default, and the run with %q failed: "+
				"%w; to run only %[3]q, add --strategy %[3]s", opts.Strategy, err, first.Strategy)
		} else if err != nil {
			return err
		}
		results = append(results, next)
	}
	return cmp.Or(printSimulation(e, c, s.Title, results), first.Err())
}

// whatIfFlags returns the nodes that the flags describe, and what the flags let happen at the end.
func whatIfFlags(c *cli.Context) (nodes scenario.Nodes, then scenario.Event, err error) {
	nodes = scenario.Nodes{
		Count: new(c.Int("nodes")), CPUs: c.String("cpus"), Memory: c.String("memory"), Labels: map[string]scenario.Names{},
	}
	key := ""
	for _, value := range c.StringSlice("label") { // the library splits zone=a,b at the comma
		if k, v, ok := strings.Cut(value, "="); ok {
			key, value = k, v
		}
		if key == "" {
			return nodes, then, simulateUsage("invalid --label %q: use KEY=VALUE", value)
		}
		nodes.Labels[key] = append(nodes.Labels[key], value)
	}
	then.Drain, then.Fail = append(then.Drain, c.StringSlice("drain")...), append(then.Fail, c.StringSlice("fail")...)
	if c.Int("add") != 0 {
		then.Join = new(nodes)
		then.Join.Count = new(c.Int("add"))
	}
	if c.IsSet("scale") {
		then.Scale = make(map[string]uint64)
	}
	for _, pair := range c.StringSlice("scale") {
		service, replicas, _ := strings.Cut(pair, "=")
		if then.Scale[service], err = strconv.ParseUint(replicas, 10, 64); err != nil {
			return nodes, then, simulateUsage("invalid --scale %q: use SERVICE=REPLICAS", pair)
		}
	}
	return nodes, then, nil
}

// loadScenario returns the scenario of the command line. Flags replace what its file says.
func loadScenario(e *cmdenv.Env, c *cli.Context, nodes scenario.Nodes) (s *scenario.Scenario, err error) {
	if s = (&scenario.Scenario{}); c.NArg() > 0 {
		if s, err = scenario.Load(c.Args().First()); err != nil {
			return nil, err
		}
	}
	if c.IsSet("compose-file") {
		if s.Stack, err = loadSimulatedStack(e, c); err != nil {
			return nil, err
		}
	}
	s.Until = cmp.Or(c.Duration("until"), s.Until)
	s.SubnetSize = cmp.Or(uint32(min(c.Uint("subnet-size"), math.MaxUint32)), s.SubnetSize)
	s.Questions = append(s.Questions, whyQuestions(c)...)
	switch {
	case c.Bool("from-cluster"):
		s.From, s.Nodes = new(simulate.Frame), nil
		*s.From, err = cmdenv.CurrentFrame(c)
	case c.IsSet("from-recording"):
		s.Nodes = nil
		err = readRecordedFrames(e, c, c.String("from-recording"), func(f simulate.Frame) {
			if marksGap := !f.Full && f.Leader() == "" && len(f.Changes)+len(f.Notes) == 0; !marksGap {
				s.From = &f
			}
		})
	case c.IsSet("nodes") || c.NArg() == 0:
		s.Nodes = scenario.NodeList{nodes}
	}
	return s, err
}

func loadSimulatedStack(e *cmdenv.Env, c *cli.Context) (*scenario.Stack, error) {
	var args []string
	for _, flag := range []string{"compose-file", "profile", "env-file"} {
		for _, value := range c.StringSlice(flag) {
			args = append(args, "--"+flag+"="+value)
		}
	}
	files, err := stack.LoadCompose(e.Stdin, e.Stderr, append(args, "--", c.String("stack")))
	if err != nil {
		return nil, err
	}
	return scenario.NewStack(c.String("stack"), files)
}

func whyQuestions(c *cli.Context) (all []scenario.Question) {
	for _, replica := range c.StringSlice("why") {
		all = append(all, scenario.Question{Where: replica})
	}
	return all
}

// readRecordedFrames calls each for the frames of a file. A file that was cut off counts as far as it goes.
func readRecordedFrames(e *cmdenv.Env, c *cli.Context, name string, each func(simulate.Frame)) (err error) {
	file := e.Stdin
	if name != "-" {
		if file, err = os.Open(name); err != nil {
			return fmt.Errorf("cannot read the recording: %w", err)
		}
		defer file.Close()
	}
	frames := 0
	for f, err := range recording.Read(file) {
		if errors.Is(err, recording.ErrCutOff) && frames > 0 {
			fmt.Fprintf(e.Stderr, "Recording %s is incomplete: its end is cut off. Using the part before that.\n", name)
			break
		}
		if err != nil && frames > 0 && name != "-" {
			return fmt.Errorf("%s: %w; 'miniswarm ui %[1]s' shows the part before that", name, err)
		}
		if err = cmp.Or(err, c.Context.Err()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		frames++
		each(f)
	}
	return nil
}

func runReplay(e *cmdenv.Env, c *cli.Context) error {
	var replay recording.Replay
	var differs error
	result, title := &scenario.Result{Questions: whyQuestions(c), Settled: true}, ""
	err := readRecordedFrames(e, c, c.String("replay"), func(f simulate.Frame) {
		title = cmp.Or(title, "Recording from "+f.Time.Format("2006-01-02 15:04:05 -0700"))
		if leader := f.Leader(); leader != "" && leader != result.Last.Leader() {
			f.Notes = append(f.Notes, leader+" leads")
		}
		differs = cmp.Or(differs, replay.Check(f))
		result.Observe(f)
	})
	if err != nil {
		return err
	}
	if err := result.Finish(); err != nil {
		return err
	}
	if err := printSimulation(e, c, title, []*scenario.Result{result}); err != nil {
		return err
	}
	switch {
	case differs != nil:
		return differs
	case c.IsSet("format"):
	case replay.Decisions == 0:
		fmt.Fprintln(e.Stdout, "\nThe recording has no decisions that can be replayed, so nothing was compared.\n"+
			"To get some, create or scale up a service while 'miniswarm record' runs.")
	default:
		fmt.Fprintf(e.Stdout, "\nReplayed %s: all are the same as recorded.\n",
			humanize.Count(replay.Decisions, "decision"))
	}
	return nil
}
