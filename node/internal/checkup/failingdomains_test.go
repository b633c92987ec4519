package checkup

import (
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestFailingDomains(t *testing.T) {
	// A phase lasts some seconds, and has requests in every nth of them.
	type phase struct {
		seconds, nth     int
		requests, errors uint32
	}
	quiet, down := phase{600, 1, 0, 0}, phase{60, 1, 10, 10}
	const failed = "service web: 100% of the requests for its domains have failed in the last "
	for name, c := range map[string]struct {
		phases []phase
		want   string
	}{
		"no requests":             {[]phase{quiet}, "unknown"},
		"some errors":             {[]phase{{60, 1, 10, 1}}, ""},
		"two errors":              {[]phase{quiet, {2, 1, 1, 1}}, "unknown"},
		"three errors":            {[]phase{quiet, {3, 1, 1, 1}}, failed + "30s"},
		"a peak":                  {[]phase{{60, 1, 10, 0}, {5, 1, 10, 10}}, ""},
		"down after a good hour":  {[]phase{{3600, 1, 10, 0}, down}, failed + "30s"},
		"a visitor every 2 min":   {[]phase{quiet, {360, 120, 1, 1}}, failed + "5m50s"},
		"the visitors have left":  {[]phase{down, quiet}, failed + "10m0s"},
		"a visitor gets answered": {[]phase{down, quiet, {1, 1, 1, 0}}, ""},
		"one retry succeeds":      {[]phase{{1, 1, 2, 1}, quiet}, "unknown"},
		"and a visitor follows":   {[]phase{{1, 1, 2, 1}, quiet, {1, 1, 1, 0}}, ""},
	} {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name, svc.Spec.Labels = "id", "web", map[string]string{cluster.LabelDomain: "web.test"}
		snap := snapshot(t, now, cluster.CreateOf(svc), cluster.CreateOf(newNode("n1", "", "", "")))
		h, at := usage.NewHistory(now), now
		for _, p := range c.phases {
			for second := range p.seconds {
				report := usage.ProxyReport{Span: time.Second}
				if at = at.Add(time.Second); second%p.nth == 0 {
					report.Counts = []usage.Counts{{ServiceID: svc.ID, Requests: p.requests, Errors: p.errors}}
				}
				h.AddRequests(snap, at, "n1", report)
				h.Advance(snap, at)
			}
		}
		found, unknown := FailingDomains(h, snap, at)
		got := ""
		for _, p := range Survey(snap, Problems(snap, oneManagerSilent, found, nil), unknown, nil).Problems {
			got += p.Says
		}
		if slices.Contains(unknown, "requests/web") {
			got += "unknown"
		}
		if got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestWrongPortIsNamedOnce(t *testing.T) {
	if found := WrongPorts("web", []string{"deaf", "deaf"}); len(found) != 1 || found[0].Says != "service web: deaf" {
		t.Error(found)
	}
}
