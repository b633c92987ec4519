package simulate

import (
	"fmt"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/load/simload"
)

// This file sends simulated requests to the services of a World, a simulated cluster. A queueing model advances
// ("plays") one second at a time, and the real autoscaler acts on its metrics. A frame is one reported step.

// Load is the requests that a service gets. docs/simulated-load.md describes the model.
type Load = queueing.Load

// While nothing happens but a change of the traffic, there is a frame every few seconds. A load that has lasted for
// long gets fewer, so that a day has some thousands.
const (
	trafficFrameGap     = 5 * time.Second
	longLoad            = 10 * time.Minute
	longTrafficFrameGap = 30 * time.Second
)

// SetLoad gives a service a load in place of the one that it has. From then on the autoscaler acts on the service. The
// load of a new service begins when its replicas have had the time to start.
func (w *World) SetLoad(s *cluster.Service, l Load) error {
	if err := l.Check(); err != nil {
		return fmt.Errorf("the load of %s: %w", s.Spec.Name, err)
	}
	since := w.now
	if started := s.CreatedAt.Add(w.timing.Start); started.After(since) && !s.CreatedAt.After(w.now) {
		since = started
	}
	w.traffic, w.loadSet = w.traffic.With(s.ID, l, w.now, since), w.now
	w.Notef("%s gets %s", s.Spec.Name, describeLoad(l))
	return nil
}

func describeLoad(l Load) string {
	unit, c := "requests a second", l.Curve
	if l.Users {
		unit = "users"
	}
	number := func(x float64) string { return strconv.FormatFloat(x, 'f', -1, 32) }
	switch length := time.Duration(c.End()) * time.Second; {
	case c.Peak() == 0:
		return "no more requests"
	case length == 0 && l.Users && c.Peak() == 1:
		return "1 user"
	case length == 0:
		return number(c.Peak()) + " " + unit
	case len(c) == 2 && c[1].Ramp:
		return fmt.Sprintf("from %.0f to %s %s within %s", c[0].Level, number(c[1].Level), unit, length)
	default:
		return fmt.Sprintf("up to %s %s for %s", number(c.Peak()), unit, length)
	}
}

// Traffic returns the present [Frame.Traffic].
func (w *World) Traffic() *simload.State { return w.traffic }

// trafficDue reports whether a second of traffic ends at the present time.
func (w *World) trafficDue() bool {
	due, ok := w.traffic.Due()
	return ok && !due.After(w.now)
}

// playTraffic plays the second that ends now, and stores what the autoscaler decides. It reports whether that is worth
// a frame even if nothing was stored.
func (w *World) playTraffic() bool {
	snap := w.Snapshot()
	c := simload.Cluster{Snapshot: snap, Silent: w.unreachable, Led: w.hasLeader()}
	w.traffic, w.frame.Autoscaling = w.player.Play(w.traffic, c, w.now)
	var changes []cluster.Change
	for _, step := range w.frame.Autoscaling {
		if d := step.Decision; d.Replicas != step.Input.Replicas {
			changes = append(changes, cluster.UpdateOf(snap.Service(step.ServiceID).Scaled(d.Replicas, d.Reason, w.now)))
		}
	}
	w.store(changes...)
	gap, age := trafficFrameGap, w.now.Sub(w.loadSet)
	if age > longLoad {
		gap = longTrafficFrameGap
	}
	_, goesOn := w.traffic.Due()
	return len(w.frame.Autoscaling) > 0 || !goesOn || w.traffic.Changing() && age%gap < time.Second
}
