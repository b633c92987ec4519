package scenario

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/simload"
	"github.com/miniswarm/miniswarm/internal/usage"
	"github.com/miniswarm/miniswarm/simulate"
)

// LoadResult is what has become of a service's load.
type LoadResult struct {
	Service, ServiceID string
	simload.Totals
	// The other fields are about the end. Autoscale is empty without autoscaling.
	Last      simload.Second
	Verdict   usage.Verdict
	Autoscale string `json:",omitempty"`
}

func loadResults(f simulate.Frame) (all []LoadResult) {
	if f.Traffic == nil {
		return nil
	}
	for _, s := range f.Traffic.Stats(f.Snapshot, f.Time).Services {
		if l, _, _ := f.Traffic.Load(s.ID, f.Time); !l.Background {
			last, _ := f.Traffic.Latest(s.ID)
			all = append(all, LoadResult{
				Service: s.Name, ServiceID: s.ID, Totals: simload.Sum(f.Traffic.Seconds(s.ID, time.Time{}, f.Time)),
				Last: last, Verdict: s.Verdict, Autoscale: s.Autoscale,
			})
		}
	}
	return all
}
