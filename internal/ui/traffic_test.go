package ui

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestASandboxHasTrafficAtEachStep(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 3})
	sandbox := s.source(kindSandbox)
	web := sandbox.latest().ServiceNamed("web").ID
	loadAt := func(step int) *load {
		return call[clusterMap](s, fmt.Sprint("sources/sandbox/map?step=", step), nil).Load
	}
	quiet := sandbox.at(maxSteps).number
	s.change(form{"kind": "rate", "service": "web", "rate": "300", "cost": "20"})
	calm := sandbox.at(maxSteps).number
	s.change(form{"kind": "rate", "service": "web", "rate": "1500"}) // 30 cores, of 12

	if l := loadAt(quiet); l != nil {
		t.Errorf("before the first request, the load is %+v", l)
	}
	for step, want := range map[int]string{calm: "300 0 20ms idle", maxSteps: "600 900 20ms nodes-full"} {
		l := loadAt(step)
		flow := l.Traffic[web]
		got := fmt.Sprintf("%.0f %.0f %s %s", flow.Answered, flow.Failed, flow.Cost, l.Services[web].Verdict)
		expectEqual(t, "answered, failed, cost and verdict", got, want)
		expectEqual(t, "busy replicas", len(l.Tasks), 4)
	}

	c := call[charts](s, fmt.Sprintf("sources/sandbox/charts?step=%d&kind=service&id=%s&minutes=5", calm, web), nil)
	expectEqual(t, "the end of the charts", c.To, sandbox.at(calm).now.UnixMilli())
	for _, one := range c.Charts {
		expectEqual(t, "the values of "+one.Title, len(one.Values), len(c.Times))
	}
	expectEqual(t, "the last of "+c.Charts[0].Title, c.Charts[0].Values[len(c.Times)-1].Or(0), 300)
}

func TestASandboxAutoscalesAsTimePasses(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	replicas := func() uint64 { return replicasOf(s.source(kindSandbox).latest().ServiceNamed("web")) }
	s.change(form{"kind": "users", "service": "web", "users": "30"})
	s.change(form{"kind": "autoscale", "service": "web", "autoscale": "min=2,max=10,cpu=0.5,shrink-after=10m"})
	began := s.source(kindSandbox).at(maxSteps).now
	s.change(form{"kind": "continue"})
	expectEqual(t, "the time of +1 min", s.source(kindSandbox).at(maxSteps).now.Sub(began), time.Minute)
	expectEqual(t, "replicas before the delay has ended", replicas(), 8)
	s.change(form{"kind": "wait", "minutes": "11"})
	expectEqual(t, "replicas after a quiet time", replicas(), 2)

	rush := form{"kind": "users", "service": "web", "users": "3000"}
	p := call[preview](s, "sources/sandbox/preview"+atEnd, rush)
	if !strings.Contains(p.Answer, "8 replicas would start") || !strings.Contains(p.Answer, "web would serve 99") {
		t.Errorf("the preview says %q", p.Answer)
	}
	s.change(rush)
	expectEqual(t, "replicas in a rush", replicas(), 10)

	s.change(form{"kind": "autoscale", "service": "web", "autoscale": "off"})
	s.change(form{"kind": "users", "service": "web", "users": "0"})
	s.change(form{"kind": "wait", "minutes": "11"})
	expectEqual(t, "replicas without autoscaling", replicas(), 10)
	expectRestored(t, s.source(kindSandbox))

	for want, f := range map[string]form{
		"invalid users":            {"kind": "users", "service": "web", "users": "-1"},
		"invalid cost":             {"kind": "rate", "service": "web", "rate": "1", "cost": "dear"},
		"every request would fail": {"kind": "rate", "service": "web", "rate": "1", "cost": "1m"},
		"invalid minutes":          {"kind": "wait", "minutes": "61"},
		"max":                      {"kind": "autoscale", "service": "web", "autoscale": "cpu=0.5"},
	} {
		_, err := try[string](s, "sources/sandbox/apply"+atEnd, f)
		expectError(t, err, want)
	}
}
