package ui

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// This file shows the simulated load on services, and reads the form that changes it. A world is the simulated cluster.
// A moment is one step of its timeline, and that step's frame has the results of the queueing model.

const (
	// maxChartPoints is about as many as a chart is wide.
	maxChartPoints = 300
	// detailSpan is how far back a simulation knows what single nodes and replicas have used.
	detailSpan = 30 * time.Second
)

// traffic is what becomes of the requests to a simulated service in one second.
type traffic struct {
	// Kind is "users" or "rate", as the change that sets Level.
	Kind     string  `json:"kind"`
	Level    float64 `json:"level"`
	Cost     string  `json:"cost"`
	Answered float64 `json:"answered"`
	Failed   float64 `json:"failed"`
	// Millis is the mean time of a response.
	Millis float64 `json:"millis"`
}

// taskTraffic is what a simulated replica does in one second.
type taskTraffic struct {
	// Busy is the percentage that it uses of the CPU time that it can get.
	Busy     int     `json:"busy"`
	Answered float64 `json:"answered"`
}

// simulatedLoad returns the load of a simulation at this step, nil if no service has one.
func (m *moment) simulatedLoad(nodes []nodeView) *load {
	f := m.frame()
	if len(f.Traffic.Services()) == 0 {
		return nil
	}
	var ids []string
	onMap := map[string]bool{}
	for _, n := range nodes {
		ids = append(ids, n.ID)
		for _, t := range n.Tasks {
			onMap[t.ID] = true
		}
	}
	out := loadOf(f.Traffic.Stats(m.snap, m.now), ids)
	out.Tasks, out.Traffic = map[string]taskTraffic{}, map[string]traffic{}
	for id := range out.Services {
		l, level, _ := f.Traffic.Load(id, m.now)
		last, _ := f.Traffic.Latest(id)
		t := traffic{"rate", math.Round(level), l.Cost.String(), last.Answered, last.Failed, 1000 * last.Mean}
		if l.Users {
			t.Kind = "users"
		}
		out.Traffic[id] = t
		for task, r := range f.Traffic.Replicas(id) {
			if onMap[task] && !r.Dead {
				out.Tasks[task] = taskTraffic{int(math.Round(100 * r.Busy())), r.Answered}
			}
		}
	}
	return &out
}

// trafficMetrics are the charts that only a simulation has. They come before those of a live service.
var trafficMetrics = []struct {
	title, unit string
	of          func(simload.Second) value
}{
	{"Responses/s", "count", func(s simload.Second) value { return usage.Known(math.Round(s.Answered)) }},
	{"Failures/s", "count", func(s simload.Second) value { return usage.Known(math.Round(s.Failed)) }},
	{"Response time", "millis", func(s simload.Second) (millis value) {
		if s.Answered > 0 {
			millis = usage.Known(1000 * s.Mean)
		}
		return millis
	}},
	{"Replicas", "count", func(s simload.Second) value { return usage.Known(float64(s.Running)) }},
}

// simulatedCharts returns the span of something's history that ends at this step, nil if it has no traffic.
func (m *moment) simulatedCharts(about selection, span time.Duration) *charts {
	past, services := m.frame().Traffic, map[string]bool{}
	var c charts
	switch since := m.now.Add(-detailSpan); about.Kind {
	case "node":
		points := past.History(m.now).Node(about.ID, since)
		c = chartsOf(usage.Series[machine]{Time: m.now, Since: since, Points: points}, nodeMetrics, detailSpan)
	case "task":
		points := past.History(m.now).Replica(about.ID, since)
		c = chartsOf(usage.Series[replica]{Time: m.now, Since: since, Points: points}, replicaMetrics, detailSpan)
	default:
		span = min(max(span, time.Minute), usage.Retention)
		c, services[about.ID] = trafficCharts(past.Seconds(about.ID, m.now.Add(-span), m.now), m.now), true
	}
	if len(c.Charts) == 0 {
		return nil
	}
	c.Marks = m.marks(services, time.UnixMilli(c.From))
	return &c
}

func trafficCharts(seconds []simload.Second, now time.Time) charts {
	if len(seconds) == 0 {
		return charts{}
	}
	own, series := make([]chart, len(trafficMetrics)), usage.Series[replica]{Time: now}
	stride := 1 + (len(seconds)-1)/maxChartPoints
	for i := (len(seconds) - 1) % stride; i < len(seconds); i += stride {
		series.Points = append(series.Points, usage.Point[replica]{Time: seconds[i].End, Use: seconds[i].Use})
		for j, f := range trafficMetrics {
			own[j] = chart{Title: f.title, Unit: f.unit, Values: append(own[j].Values, f.of(seconds[i]))}
		}
	}
	c := chartsOf(series, measuredMetrics, max(10*time.Second, now.Sub(seconds[0].End)))
	flat := func(one chart) bool {
		return !slices.ContainsFunc(one.Values, func(v value) bool { return v.Or(0) > 0 })
	}
	c.Since, c.Charts = c.From, append(slices.DeleteFunc(own, flat), c.Charts...)
	return c
}

// readLoad reads the change that gives a service users or a rate. Without a cost, the service keeps the one it has.
func (c *change) readLoad(f form, s *cluster.Service) error {
	level, err := f.number(c.kind, 0, queueing.MaxLevel)
	if err != nil {
		return err
	}
	edit := &scenario.LoadChange{Rate: new(float64(level))}
	c.title = fmt.Sprintf("%s gets %d requests/s", s.Spec.Name, level)
	if c.kind == "users" {
		edit.Users, edit.Rate = edit.Rate, nil
		c.title = s.Spec.Name + " gets " + humanize.Count(int(level), "user")
	}
	if text := f["cost"]; text != "" {
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			text += "ms"
		}
		cost, err := scenario.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("invalid cost %q: enter the CPU time per request, such as 5ms", f["cost"])
		}
		edit.Cost = &cost
	}
	c.event = scenario.Loads{s.ID: edit}
	return nil
}

func (c *change) readWait(f form) error {
	minutes, err := f.number("minutes", 1, 60)
	c.lasts = time.Duration(minutes) * time.Minute
	c.title, c.event = fmt.Sprintf("time passes for %d min", minutes), pass(c.lasts)
	return err
}

// pass lets time pass. Its end is on the world's agenda, so the world does not settle before it.
type pass time.Duration

func (p pass) Apply(w *simulate.World) error {
	w.Notef("time passes for %.0f min", time.Duration(p).Minutes())
	w.Schedule(w.Now().Add(time.Duration(p)), simulate.EventFunc(func(w *simulate.World) error {
		w.Notef("the time has passed")
		return nil
	}))
	return nil
}

// trafficText says what becomes of the requests at the end of a preview.
func trafficText(f simulate.Frame) (text string) {
	if len(f.Traffic.Services()) == 0 {
		return ""
	}
	services, _ := limited(f.Traffic.Stats(f.Snapshot, f.Time).Services, 3)
	for _, s := range services {
		last, _ := f.Traffic.Latest(s.ID)
		text += fmt.Sprintf(" %s would serve %.0f requests/s, and %.0f would fail (diagnosis: %s).",
			s.Name, last.Answered, last.Failed, s.Verdict)
	}
	return text
}
