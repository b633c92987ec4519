package dockercli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// unknownMetric stands for a value that was not measured.
const unknownMetric = "?"

// requestTitles are the titles of [requestCells].
const requestTitles = "\tREQ/S\tERRORS\tTIME\tLONGEST\tOPEN"

// printServiceStats prints a table of services, those of their replicas and versions if there are any, and the
// diagnosis of each service's bottleneck, whose column and field keep their released name, Verdict.
func printServiceStats(w io.Writer, stats *usage.Stats) error {
	titles := "CPUS\tTHROTTLED\tWAITING\tMEMORY\tCONNS\tNEW/S\tAGE"
	anyDomain := slices.ContainsFunc(stats.Services, func(s usage.ServiceStats) bool { return s.HasDomain })
	if anyDomain {
		titles += requestTitles
	}
	services, replicas := []string{"NAME\tREPLICAS\t" + titles + "\tVERDICT"}, []string{"REPLICA\tNODE\t" + titles}
	var diagnoses, notes []string
	for _, s := range stats.Services {
		requests := func(r usage.Replica) string {
			if !anyDomain {
				return ""
			}
			return requestCells(r, s.HasDomain)
		}
		name, cells := screen.Plain(s.Name), replicaCells(s.Replica, s.AgeSeconds)
		if s.Running == 0 {
			cells = "-" + strings.Repeat("\t-", strings.Count(cells, "\t"))
		}
		cells += requests(s.Replica) // also those that find no replica
		services = append(services, fmt.Sprintf("%s\t%d\t%s\t%s", name, s.Running, cells, s.Verdict))
		for _, r := range s.Replicas {
			replicas = append(replicas, fmt.Sprintf("%s\t%s\t%s", screen.Plain(r.Name), screen.Plain(r.Hostname),
				replicaCells(r.Replica, r.AgeSeconds)+requests(r.Replica)))
			if kills := r.Kills.Or(0); kills > 0 {
				notes = append(notes, fmt.Sprintf("%s: the kernel killed %.0f of its processes (out of memory).",
					r.Name, kills))
			}
		}
		autoscaling := ""
		if s.Autoscale != "" {
			autoscaling = "autoscaling " + s.Autoscale
		}
		for _, sentence := range []string{bottleneck.Sentence(s.Verdict), autoscaling} {
			if sentence != "" {
				diagnoses = append(diagnoses, s.Name+": "+sentence)
			}
		}
		if 0 < s.Sampled && s.Sampled < s.Running {
			notes = append(notes, fmt.Sprintf("%s: metrics cover %d of its %d replicas.",
				s.Name, s.Sampled, s.Running))
		}
	}
	if len(replicas) == 1 {
		replicas = nil
	}
	return printBlocks(w, [][]string{services, replicas, versionRows(stats.Services)}, diagnoses,
		append(notes, sampleNotes(stats)...))
}

// versionRows returns a table with a row for each version of the services that run several, or nil.
func versionRows(services []usage.ServiceStats) (rows []string) {
	for _, s := range services {
		for _, v := range s.Versions {
			cells := ofLimit(v.CPU, v.CPULimit, cores) + "\t" + ofLimit(v.Memory, v.MemoryLimit, byteSize)
			rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%s%s", screen.Plain(s.Name), v.VersionName, v.Running, cells,
				requestCells(v.Replica, s.HasDomain)))
		}
	}
	if rows == nil {
		return nil
	}
	return slices.Insert(rows, 0, "SERVICE\tVERSION\tREPLICAS\tCPUS\tMEMORY"+requestTitles)
}

// replicaCells returns the cells of a replica or a service.
func replicaCells(r usage.Replica, age usage.Value) string {
	return strings.Join([]string{
		ofLimit(r.CPU, r.CPULimit, cores), metricText(r.Throttled, percent), metricText(r.Waiting, percent),
		ofLimit(r.Memory, r.MemoryLimit, byteSize), metricText(r.OpenConnections, wholeNumber),
		metricText(r.NewConnections, rate), metricText(age, seconds),
	}, "\t")
}

// requestCells returns the further cells of a table with domains.
func requestCells(r usage.Replica, hasDomain bool) string {
	cells := []string{"", "-", "-", "-", "-", "-"}
	if hasDomain {
		cells[1], cells[5] = metricText(r.Requests, rate), metricText(r.OpenRequests, wholeNumber)
	}
	if hasDomain && r.Requests != usage.Known(0) {
		cells[2] = metricText(r.Errors.Per(r.Requests), errorShare)
		cells[3], cells[4] = metricText(r.RequestMillis, millis), metricText(r.LongestMillis, millis)
	}
	return strings.Join(cells, "\t")
}

// printNodeStats prints a table of nodes, and the problems.
func printNodeStats(w io.Writer, stats *usage.Stats) error {
	rows := []string{"HOSTNAME\tSTATE\tREPLICAS\tCPUS\tBY REPLICAS\tSTEAL\tWAITING\tMEMORY\tDISK FREE\tAGE"}
	for _, n := range stats.Nodes {
		free := n.DiskFree
		if !free.Known() || n.StateFree.Known() && n.StateFree.Or(0) < free.Or(0) {
			free = n.StateFree
		}
		rows = append(rows, strings.Join([]string{
			screen.Plain(cmp.Or(n.Hostname, n.ID)), screen.Plain(n.State), fmt.Sprint(n.Running),
			ofLimit(n.Busy, n.CPUs, cores), metricText(n.ReplicaCPU, cores), metricText(n.Steal.Per(n.CPUs), percent),
			metricText(n.Waiting, percent), ofLimit(n.Memory, n.MemoryTotal, byteSize), metricText(free, byteSize),
			metricText(n.AgeSeconds, seconds),
		}, "\t"))
	}
	var problems []string
	for _, p := range stats.Problems {
		problems = append(problems, p.Text+". "+p.Advice)
	}
	return printBlocks(w, [][]string{rows}, problems, sampleNotes(stats))
}

// sampleNotes says why samples are missing.
func sampleNotes(stats *usage.Stats) (notes []string) {
	history := stats.Time.Sub(stats.Since)
	if history < usage.Detail {
		notes = append(notes, fmt.Sprintf("Metrics cover the %s since the last leader election.",
			history.Round(time.Second)))
	}
	var withoutSamples []string
	for _, n := range stats.Nodes {
		if n.State == string(swarm.NodeStateReady) && !n.AgeSeconds.Known() {
			withoutSamples = append(withoutSamples, cmp.Or(n.Hostname, n.ID))
		}
	}
	if len(withoutSamples) > 0 && history.Seconds() > 3*stats.PeriodSeconds {
		notes = append(notes, "No samples from "+simulate.List(withoutSamples)+
			", so usage is unknown.")
	}
	return notes
}

// printBlocks prints tables and then paragraphs, with an empty line before each but the first.
func printBlocks(w io.Writer, tables [][]string, paragraphs ...[]string) error {
	t := screen.Table(w)
	for i, block := range append(tables, paragraphs...) {
		if i > 0 && len(block) > 0 {
			fmt.Fprintln(t)
		}
		for _, line := range block {
			if i >= len(tables) {
				line = screen.Plain(line)
			}
			fmt.Fprintln(t, line)
		}
	}
	return t.Flush()
}

func metricText(v usage.Value, format func(float64) string) string {
	if x, known := v.Get(); known {
		return format(x)
	}
	return unknownMetric
}

// ofLimit formats a metric with its limit, if it has one.
func ofLimit(v, limit usage.Value, format func(float64) string) string {
	if limit.Or(0) == 0 {
		return metricText(v, format)
	}
	return metricText(v, format) + " of " + metricText(limit, format)
}

func cores(x float64) string       { return fmt.Sprintf("%.2f", x) }
func percent(x float64) string     { return fmt.Sprintf("%.0f%%", 100*x) }
func wholeNumber(x float64) string { return fmt.Sprintf("%.0f", x) }
func rate(x float64) string        { return fmt.Sprintf("%.1f", x) }
func byteSize(x float64) string    { return units.BytesSize(x) }

// errorShare shows no error as none.
func errorShare(x float64) string {
	if x == 0 {
		return "0%"
	}
	return fmt.Sprintf("%.1f%%", max(0.1, 100*x))
}

func millis(x float64) string {
	switch {
	case x < 9.95:
		return fmt.Sprintf("%.1fms", x)
	case x < 999.5:
		return fmt.Sprintf("%.0fms", x)
	}
	return fmt.Sprintf("%.1fs", x/1000)
}

func seconds(x float64) string {
	return time.Duration(x * float64(time.Second)).Round(time.Second).String()
}
