package main

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

func TestFindGain(t *testing.T) {
	load := func(answered, failed int64) phase {
		return phase{Answered: answered, RequestsPerSecond: float64(answered), Failures: failed}
	}
	for _, tc := range []struct {
		name      string
		one, more phase
		ok        bool
		says      string
	}{
		{"a gain", load(10, 20), load(40, 1), true, "serve 40 requests/s"},
		{"a gain, but most fail", load(1, 300), load(18, 280), false, "That is a gain, but"},
		{"a small machine", load(10, 20), load(11, 0), false, "too small"},
		{"no answer at all", load(0, 20), load(0, 20), false, "too small"},
		{"few users", load(10, 0), load(10, 0), false, "one container was enough"},
	} {
		if got := findGain(tc.one, tc.more); got.ok != tc.ok || !strings.Contains(got.text, tc.says) {
			t.Errorf("%s: %+v; want ok=%t and %q", tc.name, got, tc.ok, tc.says)
		}
	}
}

func TestFindLosses(t *testing.T) {
	outcome := func(f finding, err error) string {
		switch {
		case err != nil:
			return "failure"
		case f.ok:
			return "ok"
		}
		return "sentence"
	}
	for _, tc := range []struct {
		name                    string
		requests, refused, lost int64
		bearable, any           string
	}{
		{"all answered", 100, 0, 0, "ok", "ok"},
		{"one lost", 100, 0, 1, "failure", "failure"},
		{"replicas refused most", 100, 90, 0, "sentence", "sentence"},
		{"lost beside refusals", 100, 50, 1, "failure", "sentence"},
		{"no request", 0, 0, 0, "failure", "failure"},
	} {
		all := loadgen.Phase{Requests: tc.requests, Failures: tc.refused + tc.lost,
			Classes: map[loadgen.Class]int64{loadgen.Overloaded: tc.refused, loadgen.Timeout: tc.lost}}
		if got := outcome(findLosses("clients", all)); got != tc.bearable {
			t.Errorf("%s, under a bearable load: %s; want %s", tc.name, got, tc.bearable)
		}
		if got := outcome(findLossesIfBearable("clients", all)); got != tc.any {
			t.Errorf("%s, under any load: %s; want %s", tc.name, got, tc.any)
		}
	}
}

func TestExplainLimit(t *testing.T) {
	for _, tc := range []struct {
		code   string
		failed int64
		says   string
	}{
		{"idle", 0, "at most 100 per second"},
		{"idle", 100, "requests fail although"},
		{"nodes-full", 100, "the CPUs are the limit"},
		{"unknown", 0, "the diagnosis is unknown"},
	} {
		got := explainLimit(phase{Answered: 100, Failures: tc.failed, Bottleneck: bottleneck{Code: tc.code}}, 300)
		if !strings.Contains(got, tc.says) {
			t.Errorf("%s with %d failures: %q; want %q", tc.code, tc.failed, got, tc.says)
		}
	}
}
