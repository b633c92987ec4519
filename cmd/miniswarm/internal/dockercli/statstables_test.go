package dockercli

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/usage"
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
			return formatRows(w, format, stats.Services, func(s usage.ServiceStats) serviceRow { return serviceRow{s} })
		}
	}
	for _, c := range []struct {
		print func(io.Writer, *usage.Stats) error
		want  string
	}{
		{printServiceStats, `web 2 0.00 of 0.50 \? \? 1MiB \? \? 1s idle\n`},
		{printServiceStats, `web.2 old( \?){7}\n\nweb: It keeps up.\n\nweb: the figures are those of 1 of its 2`},
		{printNodeStats, `vm1 ready 0 0.00 of 2.00( \?){5} 1s\nold ready 0( \?){7}\n`},
		{printNodeStats, `began anew 20s ago.*\nNo samples from old,`},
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
