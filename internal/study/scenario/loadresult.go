package scenario

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// LoadResult summarizes a service's simulated traffic at the end of a scenario. It is computed from frames, each of
// which is the simulated cluster's state at one step.
type LoadResult struct {
	Service, ServiceID string
	simload.Totals
	// LoadSeconds is Seconds without those after the last request, in which the cluster only comes to rest.
	LoadSeconds int
	// StartingSeconds is the longest time for which the autoscaler did nothing because all replicas were starting.
	StartingSeconds int `json:",omitempty"`
	// The other fields are about the end. Autoscale is empty without autoscaling.
	Last      simload.Second
	Verdict   usage.Verdict
	Autoscale string `json:",omitempty"`
}

// startWaits measures for how long the autoscaler waits for replicas that start, by service.
type startWaits struct {
	since   map[string]time.Time
	longest map[string]time.Duration
}

func (w *startWaits) observe(f simulate.Frame) {
	if w.since == nil {
		w.since, w.longest = map[string]time.Time{}, map[string]time.Duration{}
	}
	for id, since := range w.since {
		w.longest[id] = max(w.longest[id], f.Time.Sub(since))
	}
	for _, step := range f.Autoscaling { // only those that differ from the step before
		if delete(w.since, step.ServiceID); step.Decision.Code == autoscale.Starting {
			w.since[step.ServiceID] = f.Time
		}
	}
}

func loadResults(f simulate.Frame, waits map[string]time.Duration) (all []LoadResult) {
	if f.Traffic == nil {
		return nil
	}
	for _, s := range f.Traffic.Stats(f.Snapshot, f.Time).Services {
		if l, _, _ := f.Traffic.Load(s.ID, f.Time); !l.Background {
			last, _ := f.Traffic.Latest(s.ID)
			seconds := f.Traffic.Seconds(s.ID, time.Time{}, f.Time)
			loaded := len(seconds)
			for loaded > 0 && seconds[loaded-1].Level == 0 {
				loaded--
			}
			all = append(all, LoadResult{
				Service: s.Name, ServiceID: s.ID, Totals: simload.Sum(seconds),
				LoadSeconds: loaded, StartingSeconds: int(waits[s.ID].Seconds()),
				Last: last, Verdict: s.Verdict, Autoscale: s.Autoscale,
			})
		}
	}
	return all
}
