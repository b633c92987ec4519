package ui

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file builds the web UI's time series charts from usage samples, and marks scalings and updates on them. Live is
// the connection to a real cluster. A moment is the cluster at one step of the timeline, and its frames are the steps
// up to there.

// maxMarks is how many changes a chart marks. The latest stay.
const maxMarks = 40

// charts is the history of a service, a task or a node. Times are Unix milliseconds by the leader's clock.
type charts struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Since is when the leader's history began, and Latest the time of the last sample, 0 for none.
	Since  int64 `json:"since"`
	Latest int64 `json:"latest"`
	// Times are those of the values of each chart. A time without samples has one entry, whose values are unknown.
	Times  []int64 `json:"times"`
	Charts []chart `json:"charts"`
	Marks  []mark  `json:"marks"`
}

type chart struct {
	Title string `json:"title"`
	// Unit is cores, bytes, share, count or millis.
	Unit   string        `json:"unit"`
	Values []usage.Value `json:"values"`
	// Limits are the limit or the capacity at each time, unknown or 0 for none.
	Limits    []usage.Value `json:"limits,omitempty"`
	LimitName string        `json:"limitName,omitempty"`
}

// mark is a change that may explain a chart.
type mark struct {
	Time int64 `json:"time"`
	// Kind is scale or update.
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// metric says how to get one chart from samples.
type metric[S usage.Sample] struct {
	title, unit, limitName string
	// of returns the value and its limit.
	of func(S) (value, limit usage.Value)
	// notable is the value from which the chart is shown. With 0, it is always shown.
	notable float64
}

type (
	replica = usage.Replica
	machine = usage.Node
	value   = usage.Value
)

// measuredMetrics are those that nodes measure. replicaMetrics adds what the proxies count.
var measuredMetrics = []metric[replica]{
	{"CPU", "cores", "limit", func(r replica) (_, _ value) { return r.CPU, r.CPULimit }, 0},
	{"Memory", "bytes", "limit", func(r replica) (_, _ value) { return r.Memory, r.MemoryLimit }, 0},
	{"Throttled", "share", "", func(r replica) (_, none value) { return r.Throttled, none }, 0.01},
	{"CPU pressure", "share", "", func(r replica) (_, none value) { return r.Waiting, none }, 0.1},
	{"New connections/s", "count", "", func(r replica) (_, none value) { return r.NewConnections, none }, 0.01},
	{"Open connections", "count", "", func(r replica) (_, none value) { return r.OpenConnections, none }, 0.01},
}

var replicaMetrics = slices.Concat(measuredMetrics, []metric[replica]{
	{"Requests/s", "count", "", func(r replica) (_, none value) { return r.Requests, none }, 0},
	{"Failed requests/s", "count", "", func(r replica) (_, none value) { return r.Errors, none }, 0.001},
	{"Response time", "millis", "", func(r replica) (_, none value) { return r.RequestMillis, none }, 0},
	{"Open requests", "count", "", func(r replica) (_, none value) { return r.OpenRequests, none }, 0.01},
})

var nodeMetrics = []metric[machine]{
	{"CPU", "cores", "capacity", func(n machine) (_, _ value) { return n.Busy, n.CPUs }, 0},
	{"CPU steal", "cores", "", func(n machine) (_, none value) { return n.Steal, none }, 0.05},
	{"Memory", "bytes", "capacity", func(n machine) (_, _ value) { return n.Memory, n.MemoryTotal }, 0},
	{"Free disk", "bytes", "capacity", func(n machine) (_, _ value) { return n.DiskFree, n.DiskTotal }, 0},
}

// charts returns the last span of the history of something.
func (l *Live) charts(ctx context.Context, m *moment, about selection, span time.Duration) (c charts, err error) {
	span = min(max(span, time.Minute), usage.Retention)
	query := url.Values{"since": {span.String()}}
	services := map[string]bool{} // whose changes are marked
	switch about.Kind {
	case "node":
		for t := range m.snap.TasksOfNode(about.ID) {
			services[t.ServiceID] = true
		}
		c, err = readCharts(ctx, l, api.NodeSeries.URL(query, about.ID), nodeMetrics, span)
	case "task":
		if t := m.snap.Task(about.ID); t != nil {
			services[t.ServiceID] = true
		}
		c, err = readCharts(ctx, l, api.TaskSeries.URL(query, about.ID), replicaMetrics, span)
	default:
		services[about.ID] = true
		c, err = readCharts(ctx, l, api.ServiceSeries.URL(query, about.ID), replicaMetrics, span)
	}
	if err != nil {
		return c, fmt.Errorf("cannot load charts: %w", err)
	}
	c.Marks = m.marks(services, time.UnixMilli(c.From))
	return c, nil
}

func readCharts[S usage.Sample](
	ctx context.Context, l *Live, path string, metrics []metric[S], span time.Duration,
) (charts, error) {
	series, err := read[usage.Series[S]](ctx, l, path)
	return chartsOf(series, metrics, span), err
}

func chartsOf[S usage.Sample](series usage.Series[S], metrics []metric[S], span time.Duration) charts {
	c := charts{
		From: series.Time.Add(-span).UnixMilli(), To: series.Time.UnixMilli(), Since: series.Since.UnixMilli(),
		Times: []int64{}, Charts: []chart{},
	}
	points := withGaps(series.Points)
	for _, p := range points {
		c.Latest = p.Time.UnixMilli()
		c.Times = append(c.Times, c.Latest)
	}
	for _, f := range metrics {
		one := chart{Title: f.title, Unit: f.unit, LimitName: f.limitName}
		for _, p := range points {
			v, limit := f.of(p.Use)
			if one.Values = append(one.Values, v); f.limitName != "" {
				one.Limits = append(one.Limits, limit)
			}
		}
		if slices.ContainsFunc(one.Values, func(v value) bool { return v.Or(-1) >= f.notable }) {
			c.Charts = append(c.Charts, one)
		}
	}
	return c
}

// withGaps adds an unknown point wherever samples are missing. The latest points are closer together than the older
// ones, and both distances depend on the size of the cluster. So each kind is compared with its usual distance.
func withGaps[S usage.Sample](points []usage.Point[S]) (out []usage.Point[S]) {
	const gapFactor, minGap = 2.5, 4 * time.Second
	isRecent := func(i int) bool { return points[len(points)-1].Time.Sub(points[i].Time) < usage.Detail }
	distances := map[bool][]time.Duration{}
	for i := 1; i < len(points); i++ {
		distances[isRecent(i-1)] = append(distances[isRecent(i-1)], points[i].Time.Sub(points[i-1].Time))
	}
	slices.Sort(distances[true])
	slices.Sort(distances[false])
	for i, p := range points {
		if i > 0 {
			kind := distances[isRecent(i-1)]
			usual, distance := kind[(len(kind)-1)/2], p.Time.Sub(points[i-1].Time)
			if distance > minGap && distance.Seconds() > gapFactor*usual.Seconds() {
				out = append(out, usage.Point[S]{Time: p.Time.Add(-distance / 2)})
			}
		}
		out = append(out, p)
	}
	return out
}

// marks returns the scalings and updates of services after a time. The timeline has those since the page's server
// started. Of earlier ones, a service remembers its last update and the autoscaler's changes.
func (m *moment) marks(services map[string]bool, after time.Time) []mark {
	marks := []mark{}
	add := func(at time.Time, kind string, s *cluster.Service, text string) {
		if at.After(after) {
			marks = append(marks, mark{at.UnixMilli(), kind, s.Spec.Name + " " + text})
		}
	}
	remembered := func(s *cluster.Service) {
		for _, scaling := range s.Scalings {
			add(scaling.Time, "scale", s, scaling.String())
		}
		if u := s.UpdateStatus; u != nil && u.StartedAt != nil {
			add(*u.StartedAt, "update", s, "update or rollback started")
		}
	}
	for id := range services {
		if s := m.snap.Service(id); s != nil {
			remembered(s)
		}
	}
	for i := len(m.frames) - 1; i >= 0 && m.frames[i].Time.After(after); i-- {
		for _, ev := range m.frames[i].Changes {
			old, _ := ev.Old.(*cluster.Service)
			s, _ := ev.New.(*cluster.Service)
			if old == nil || s == nil || !services[s.ID] {
				continue
			}
			remembered(old)
			if _, automatic := s.JustScaled(); !automatic && replicasOf(old) != replicasOf(s) {
				add(s.UpdatedAt, "scale", s, fmt.Sprintf("scaled from %d to %d", replicasOf(old), replicasOf(s)))
			}
		}
	}
	slices.SortFunc(marks, func(a, b mark) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Text, b.Text))
	})
	marks = slices.Compact(marks)
	return marks[max(0, len(marks)-maxMarks):]
}

func replicasOf(s *cluster.Service) uint64 {
	if r := s.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
		return *r.Replicas
	}
	return 0
}
