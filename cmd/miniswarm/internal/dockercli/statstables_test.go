package dockercli

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestStatsTellUnknownFromZero(t *testing.T) {
	known, now := usage.Known, time.Now()
	use := usage.Replica{CPU: known(0), CPULimit: known(0.5), Memory: known(1 << 20), MemoryLimit: known(0)}
	stats := &usage.Stats{
		Time: now, Since: now.Add(-20 * time.Second), PeriodSeconds: 1,
		Nodes: []usage.NodeStats{
			{Hostname: "vm1", State: "ready", AgeSeconds: known(1.2), Node: usage.Node{CPUs: known(2), Busy: known(0)}},
			{Hostname: "old", State: "ready"},
		},
		Services: []usage.ServiceStats{{
			Name: "web", Running: 2, Sampled: 1, AgeSeconds: known(1.2), Replica: use,
			Verdict:  usage.Verdict{Code: "idle", Text: "It keeps up."},
			Replicas: []usage.ReplicaStats{{Name: "web.1", Hostname: "vm1", Replica: use}, {Name: "web.2", Hostname: "old"}},
		}},
	}
	format := func(format string) func(io.Writer, *usage.Stats) error {
		return func(w io.Writer, stats *usage.Stats) error {
			return screen.PrintRows(w, format, serviceRow{}, stats.Services,
				func(s usage.ServiceStats) serviceRow { return serviceRow{s} })
		}
	}
	for _, c := range []struct {
		print func(io.Writer, *usage.Stats) error
		want  string
	}{
		{printServiceStats, `web 2 0.00 of 0.50 \? \? 1MiB \? \? 1s idle\n`},
		{printServiceStats, `web.2 old( \?){7}\n\nweb: It keeps up.\n\nweb: metrics cover 1 of its 2`},
		{printNodeStats, `vm1 ready 0 0.00 of 2.00( \?){5} 1s\nold ready 0( \?){7}\n`},
		{printNodeStats, `Metrics cover the 20s since.*\nNo samples from old,`},
		{format("{{.Verdict}} {{.CPU}} {{.Waiting}}"), `^idle 0 unknown\n$`},
		{format(`table {{.Name}}\t{{.CPU}}`), `^NAME CPU\nweb 0\n$`},
		{format("json"), `"CPU":0,"CPULimit":0.5,"Throttled":null`},
	} {
		var out strings.Builder
		err := c.print(&out, stats)
		if text := regexp.MustCompile(" +").ReplaceAllString(out.String(), " "); err != nil ||
			!regexp.MustCompile(c.want).MatchString(text) {
			t.Errorf("no %s in\n%s(%v)", c.want, &out, err)
		}
	}
}

func TestStatsShowRequestsOfServicesWithADomain(t *testing.T) {
	k := usage.Known
	busy := usage.Replica{
		Requests: k(200), Errors: k(0.01), RequestMillis: k(3.21), LongestMillis: k(1500), OpenRequests: k(4),
	}
	var out strings.Builder
	err := printServiceStats(&out, &usage.Stats{Services: []usage.ServiceStats{
		{Name: "db", Running: 1},
		{Name: "down", HasDomain: true, Replica: usage.Replica{Requests: k(2), Errors: k(2)}},
		{Name: "shop", HasDomain: true, Running: 2, Replica: busy, Replicas: []usage.ReplicaStats{
			{Name: "shop.1", Hostname: "a", Replica: usage.Replica{Requests: k(0), Errors: k(0), OpenRequests: k(0)}},
			{Name: "shop.2", Hostname: "b"},
		}},
	}})
	text := regexp.MustCompile(" +").ReplaceAllString(out.String(), " ")
	for _, want := range []string{
		`AGE REQ/S ERRORS TIME LONGEST OPEN VERDICT`, `db 1( \?){7}( -){5} unknown`, `down 0( -){7} 2.0 100.0% `,
		`shop 2( \?){7} 200.0 0.1% 3.2ms 1.5s 4 `, `shop.1 a( \?){7} 0.0 - - - 0\n`, `shop.2 b( \?){12}\n`,
	} {
		if err != nil || !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("no %s in\n%s(%v)", want, &out, err)
		}
	}
}
