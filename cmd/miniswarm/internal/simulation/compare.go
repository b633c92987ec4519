package simulation

import (
	"bufio"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/study/comparison"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file compares placement strategies, such as "spread" and "pack", for "miniswarm simulate". A seed is a random
// seed for a scenario's generated workload. The argument "then" is the what-if event of flags such as --fail and
// --scale.

const maxSeeds = 1000

// strategiesOfFlags returns the run options for each --strategy. Each run applies the event then at its end.
func strategiesOfFlags(c *cli.Context, then scenario.Event) (all []scenario.RunOptions, err error) {
	for _, name := range c.StringSlice("strategy") {
		opts := scenario.RunOptions{}
		if name != "" { // the scenario's own
			opts, err = scenario.LoadStrategy(name, ".")
		}
		if err != nil {
			return nil, err
		}
		opts.Then = then
		all = append(all, opts)
	}
	return all, nil
}

// defaultStrategies returns the scenario's own strategy, and another one to compare it with.
func defaultStrategies(s *scenario.Scenario, then scenario.Event) []scenario.RunOptions {
	own, other := scheduler.Strategy(s.Strategy), scheduler.Spread
	if own == "" && s.From != nil {
		own = scheduler.StrategyOf(s.From.Snapshot.Cluster())
	}
	if s.Script == nil && (own == "" || own == scheduler.Spread) {
		other = scheduler.Pack
	}
	return []scenario.RunOptions{{Then: then}, {Then: then, Strategy: other}}
}

// onlyFigures reports whether the flags ask for the table of metrics alone.
func onlyFigures(c *cli.Context) bool { return c.IsSet("seeds") || c.String("format") == "csv" }

// compareStrategies prints the metrics of the strategies over all random seeds.
func compareStrategies(e *cmdenv.Env, c *cli.Context, s *scenario.Scenario, strategies []scenario.RunOptions) error {
	seeds := []uint64{s.Seed}
	for i := 1; i < c.Int("seeds"); i++ {
		seeds = append(seeds, s.Seed+uint64(i))
	}
	if len(seeds) > 1 && s.Generate == nil {
		return simulateUsage(`--seeds repeats a generated workload, and this one is the same for every seed; ` +
			`use a scenario with "generate", see docs/strategies.md`)
	}
	columns, err := comparison.Run(c.Context, *s, seeds, strategies)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(e.Stdout)
	switch format := c.String("format"); format {
	case "csv":
		err = comparison.WriteCSV(out, columns)
	case "":
		table := screen.Table(out)
		fmt.Fprint(table, "STRATEGY")
		for _, column := range columns {
			fmt.Fprint(table, "\t", screen.Plain(column.Strategy))
		}
		for _, row := range comparison.Rows(columns) {
			fmt.Fprint(table, "\n", rowText(row))
		}
		_ = table.Flush() // out.Flush reports errors
		fmt.Fprintf(out, "\nEach figure is the mean of %s, with the lowest and the highest if they differ.\n",
			humanize.Count(len(seeds), "seed"))
	default:
		for i := 0; i < len(columns) && err == nil; i++ {
			err = clikit.PrintFormatted(out, format, columns[i])
		}
	}
	if err != nil {
		return err
	}
	return out.Flush()
}

func rowText(row comparison.Row) string {
	text := row.Name
	for i := range row.Spreads {
		text += "\t" + row.Cell(i)
	}
	return text
}
