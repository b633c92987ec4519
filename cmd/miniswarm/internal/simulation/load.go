package simulation

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/internal/study/sizing"
)

// This file has the capacity planning of "miniswarm simulate". A load is the simulated traffic to one service, and its
// cost is the CPU time per request. The command either reports how many replicas and machines a load needs, or compares
// scaling policies (--policies).

// loadDetails are the flags that describe the requests of --rate and --users.
var loadDetails = []string{"times", "cost", "wait", "think", "timeout", "cores"}

func simulatedLoadFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{
			Name:  "rate",
			Usage: "Requests per second: SERVICE=NUMBER, or SERVICE=FILE for a CSV file",
		},
		&cli.Float64Flag{Name: "times", Value: 1, Usage: "Multiplier for the request rates in the CSV file"},
		&cli.StringSliceFlag{Name: "users", Usage: "Concurrent users, who pause between requests: SERVICE=NUMBER"},
		&cli.DurationFlag{Name: "think", Value: queueing.DefaultThink, Usage: "Think time between a user's requests"},
		&cli.DurationFlag{
			Name: "cost", Usage: "CPU time per request (default: measured with --from-cluster, otherwise 10ms)",
		},
		&cli.DurationFlag{Name: "wait", Usage: "Additional non-CPU time per request"},
		&cli.DurationFlag{Name: "timeout", Value: queueing.DefaultTimeout, Usage: "Request timeout"},
		&cli.Float64Flag{Name: "cores", Usage: "Maximum CPUs per replica: 1 if single-threaded (default: all)"},
		&cli.BoolFlag{
			Name:  "policies",
			Usage: "Compare miniswarm's autoscaler, the Kubernetes HPA and fixed replica counts",
		},
	}
}

// loadsOfFlags returns the loads of --rate and --users, nil if there are none.
func loadsOfFlags(c *cli.Context) (loads scenario.Loads, err error) {
	duration := func(name string) *time.Duration { return clikit.Choose(c.IsSet(name), new(c.Duration(name)), nil) }
	files := false
	for _, flag := range []string{"rate", "users"} {
		for _, pair := range c.StringSlice(flag) {
			l := &scenario.LoadChange{
				Think: duration("think"), Cost: duration("cost"), Wait: duration("wait"), Timeout: duration("timeout"),
				Cores: clikit.Choose(c.IsSet("cores"), new(c.Float64("cores")), nil),
			}
			service, value, _ := strings.Cut(pair, "=")
			switch number, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), "/s"), 64); {
			case service == "" || value == "" || err != nil && flag == "users":
				return nil, simulateUsage("invalid --%s %q: use SERVICE=NUMBER, such as web=2000", flag, pair)
			case loads[service] != nil:
				return nil, simulateUsage("%s has two loads: give it one --rate or one --users", service)
			case err != nil && missing(value):
				return nil, simulateUsage("invalid --rate: %q is neither a number nor a file", value)
			case err != nil:
				l.File, l.Times, files = value, new(c.Float64("times")), true
			case flag == "users":
				l.Users = &number
			default:
				l.Rate = &number
			}
			if loads == nil {
				loads = scenario.Loads{}
			}
			loads[service] = l
		}
	}
	switch i := slices.IndexFunc(loadDetails, c.IsSet); {
	case c.IsSet("times") && !files:
		return nil, simulateUsage("--times needs a CSV file, as in --rate web=requests.csv")
	case c.IsSet("think") && !c.IsSet("users"):
		return nil, simulateUsage("--think needs --users")
	case i >= 0 && loads == nil:
		return nil, simulateUsage("--%s describes a load; use it with --rate or --users", loadDetails[i])
	}
	return loads, loads.Prepare(".")
}

func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// measureLoads completes the loads by what the live cluster has measured, and says so. Other services go on using the
// CPU time that they use now.
func measureLoads(e *cmdenv.Env, c *cli.Context, s *scenario.Scenario, loads scenario.Loads, notes io.Writer) error {
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	stats, err := daemonclient.Read[usage.Stats](c.Context, cl, api.Stats, nil)
	if err != nil && !c.IsSet("cost") {
		return fmt.Errorf("cannot measure the cost of a request: %w; give it with --cost, such as --cost 5ms", err)
	} else if err != nil {
		fmt.Fprintf(e.Stderr, "The other services count as idle, because their usage is unknown: %s\n",
			errortext.FirstLine(err))
	}
	for _, name := range slices.Sorted(maps.Keys(loads)) {
		svc, err := scenario.FindService(s.From.Snapshot, name)
		if c.IsSet("cost") {
			continue
		} else if err != nil {
			return err
		}
		var now usage.ServiceStats
		if i := slices.IndexFunc(stats.Services, func(s usage.ServiceStats) bool { return s.ID == svc.ID }); i >= 0 {
			now = stats.Services[i]
		}
		query := url.Values{"since": {sizing.CostWindow.String()}}
		series, err := daemonclient.Read[usage.Series[usage.Replica]](c.Context, cl, api.ServiceSeries, query, svc.ID)
		if err != nil {
			return fmt.Errorf("cannot read what %s has used: %w", name, err)
		}
		cost, err := sizing.CostOf(series.Points, now.Running)
		if errors.Is(err, sizing.ErrNotServed) {
			return fmt.Errorf("cannot measure the cost of a request: it is unknown how many %s has served, because "+
				"requests took over half a second or failed, or clients kept their connections; give the cost with "+
				"--cost, such as --cost 5ms, or, if it was overloaded, send it a lighter load", name)
		} else if err != nil {
			return fmt.Errorf("cannot measure the cost of a request: %s has had too little traffic in the last %.0f "+
				"minutes; send it %d requests or more, over %d per second through its domain or over %g per second "+
				"on new connections, or give the cost with --cost, such as --cost "+
				"5ms", name, sizing.CostWindow.Minutes(),
				sizing.MinRequests, sizing.MinRate, sizing.MinRate+bottleneck.ProbeRate*float64(now.Running))
		}
		loads[name].Cost = &cost.Each
		fmt.Fprintf(notes, "\nA request to %s costs %s of CPU time, measured over %d %s.\n", svc.Spec.Name,
			scenario.Took(cost.Each.Seconds()), cost.Requests,
			clikit.Choose(cost.ByConnections, "new connections", "requests through the proxy"))
		if cost.ByConnections {
			fmt.Fprintln(notes, "If clients send several requests on one connection, a request costs less: use --cost.")
		}
		if !c.IsSet("cores") && now.Verdict.Code == bottleneck.SingleThreaded {
			cores := max(1, math.Round(now.CPU.Or(0)/float64(max(1, now.Sampled))))
			loads[name].Cores = &cores
			fmt.Fprintf(notes, "A replica uses %s at most, according to its diagnosed bottleneck.\n",
				humanize.Count(int(cores), "core"))
		}
	}
	others := slices.DeleteFunc(stats.Services, func(use usage.ServiceStats) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(loads)), func(name string) bool {
			svc, err := scenario.FindService(s.From.Snapshot, name)
			return err == nil && svc.ID == use.ID
		})
	})
	*s.From = sizing.WithPresentUse(*s.From, others)
	return nil
}

// comparePolicies prints what the scenario's load leads to with each policy. then takes effect at the beginning.
func comparePolicies(e *cmdenv.Env, c *cli.Context, s *scenario.Scenario, then scenario.Event) error {
	if then.Load != nil && s.Stack != nil && c.NArg() == 0 { // a scenario's file has its own times
		s.Events = append(s.Events, scenario.Event{At: time.Second + scenario.RunIn, Load: then.Load})
		if then.Load = nil; s.Until > 0 {
			s.Until += scenario.RunIn
		}
	}
	if s.Questions = nil; !then.Empty() {
		s.Events = append(s.Events, then)
	}
	outcomes, err := sizing.Compare(c.Context, s)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(e.Stdout)
	if format := c.String("format"); format != "" {
		for _, o := range outcomes {
			if err := clikit.PrintFormatted(out, format, o); err != nil {
				return err
			}
		}
		return out.Flush()
	}
	table := screen.Table(out)
	fmt.Fprintln(table, "SERVICE\tPOLICY\tOVERLOADED\tREPLICA-SECONDS\tCHANGES\tFAILED\tMEAN TIME")
	for _, o := range outcomes {
		fmt.Fprintf(table, "%s\t%s\t%d of %d s\t%d\t%d\t%s\t%s\n", o.Service, o.Policy, o.OverloadedSeconds, o.Seconds,
			o.ReplicaSeconds, o.Changes, failedShare(o.Answered, o.Failed), scenario.Took(o.MeanSeconds))
	}
	_ = table.Flush() // out.Flush reports errors
	fmt.Fprintln(out)
	for i, o := range outcomes {
		if i == 0 || o.Service != outcomes[i-1].Service {
			fmt.Fprintf(out, "This is for %s with %.6g CPUs in all, and %s of CPU time for a request to %s (--cost).\n",
				humanize.Count(o.Nodes, "node"), o.CPUs, scenario.Took(o.CostSeconds), o.Service)
			fmt.Fprintln(out, clikit.Choose(o.Cores > 0,
				fmt.Sprintf("A replica uses at most %g of them (--cores).", o.Cores),
				"A replica can use all cores of its node, up to its limit. If the program is "+
					"single-threaded, add --cores 1."))
		}
	}
	fmt.Fprintln(out, "In an overloaded second, over 5 % of the requests fail or meet a replica over 95 % busy.")
	fmt.Fprintln(out, `"kubernetes" is the formula of its HorizontalPodAutoscaler, with its defaults and the same targets.`)
	return out.Flush()
}

func failedShare(served, failed float64) string {
	if failed < 0.5 {
		return "0"
	}
	return fmt.Sprintf("%.0f (%.1f %%)", failed, 100*failed/(served+failed))
}

// sizedResult is a result with what each load of the flags needs, by the name of its service.
type sizedResult struct {
	*scenario.Result
	Needs map[string]sizing.Need
}

// printSized prints a simulation that has loads from flags: what became of them, and what they need.
func printSized(e *cmdenv.Env, c *cli.Context, r *scenario.Result, loads scenario.Loads) error {
	sized := sizedResult{r, map[string]sizing.Need{}}
	for name := range loads {
		svc, err := scenario.FindService(r.Last.Snapshot, name)
		if err == nil {
			sized.Needs[svc.Spec.Name], err = sizing.Needs(c.Context, r.Last, svc.ID)
		}
		if err != nil {
			return fmt.Errorf("cannot find out what %s needs: %w", name, err)
		}
	}
	out := bufio.NewWriter(e.Stdout)
	if format := c.String("format"); format != "" {
		if err := clikit.PrintFormatted(out, format, sized); err != nil {
			return err
		}
		return out.Flush()
	}
	t := newSimulationText(out, c)
	t.timeline(r)
	t.waiting(r.Last.Snapshot)
	for i, l := range r.Loads {
		if i > 0 {
			t.linef("")
		}
		t.load(l)
		if need, asked := sized.Needs[l.Service]; asked {
			t.need(r, l, need)
		}
	}
	t.answers(r, c)
	return out.Flush()
}

// longStart is a threshold in seconds. If autoscaling has waited longer for replicas to start, the report says so. The
// autoscaler needs less time to see that a new replica's CPU usage is low.
const longStart = 10

func (t simulationText) load(l scenario.LoadResult) {
	t.linef("The load on %s, for %d s:", l.Service, l.LoadSeconds)
	t.linef("  Total:       %.0f requests answered, in %s on average; failed: %s; overloaded for %d s",
		l.Answered, scenario.Took(l.MeanSeconds), failedShare(l.Answered, l.Failed), l.OverloadedSeconds)
	if l.StartingSeconds > longStart {
		t.linef("  Start:       autoscaling waited for %d s, because it treats a new replica's CPU usage as startup "+
			"cost; start the load later to avoid that", l.StartingSeconds)
	}
	if l.Last.Level == 0 {
		return
	}
	t.linef("  At the end:  %s. %s", humanize.Count(l.Last.Running, "replica"), scenario.DescribeSecond(l.Last))
	t.linef("  Diagnosis:   %s", bottleneck.Sentence(l.Verdict))
	if l.Autoscale != "" {
		t.linef("  Autoscaling: %s", l.Autoscale)
	}
}

func (t simulationText) need(r *scenario.Result, l scenario.LoadResult, need sizing.Need) {
	load, _, _ := r.Last.Traffic.Load(l.ServiceID, r.Last.Time)
	t.linef("")
	if load.Users {
		t.linef("If they need not wait, %.0f users send %.0f requests per second.", load.Curve.Peak(), need.Rate)
	}
	t.linef("%s%.0f requests per second at %s each take %.2f cores. To be at most %.0f %% busy, %s needs:",
		clikit.Choose(load.Curve.End() > 0, "At the peak, ", ""), need.Rate, scenario.Took(load.Cost.Seconds()),
		need.Cores, 100*sizing.Comfortable, l.Service)
	for i, size := range []sizing.Size{need.Whole, need.OneLost} {
		text := fmt.Sprintf("%s on the %s that the cluster has", humanize.Count(size.Replicas, "replica"),
			humanize.Count(size.Machines, "machine"))
		if size.Obstacle != "" {
			text = "no answer: " + size.Obstacle
		} else if size.Added > 0 {
			text = fmt.Sprintf("%s on %d machines: add %d like %s (%g %s)", humanize.Count(size.Replicas, "replica"),
				size.Machines, size.Added, need.Like, need.LikeCores, clikit.Choose(need.LikeCores == 1, "CPU", "CPUs"))
		}
		t.linef("  %-19s %s", clikit.Choose(i == 0, "With all nodes:", "With one node lost:"), text)
	}
	policy := autoscale.PolicyOf(&r.Last.Snapshot.Service(l.ServiceID).Spec)
	if most := max(need.Whole.Replicas, need.OneLost.Replicas); policy.On() && most > policy.Max {
		t.linef("  Autoscaling stops at max=%d. To allow %d replicas, raise that in the label %s.", policy.Max, most,
			cluster.LabelAutoscale)
	}
	if n := len(r.Last.Managers); n == 1 || n == 2 {
		t.linef("  If the lost node is a manager, nothing is replaced: that needs 3 managers, and the cluster has %d.", n)
	}
	if load.Cores == 0 && need.Cores > sizing.Comfortable*float64(need.Whole.Replicas) && need.Whole.Obstacle == "" {
		t.linef("  This assumes that replicas use several cores. If the program is single-threaded, add --cores 1.")
	}
}
