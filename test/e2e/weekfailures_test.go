package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
)

// connectionClosed matches the errors of an established connection that the server has closed.
const connectionClosed = `EOF|connection reset by peer|broken pipe|server closed idle connection`

// eventLag is how much later than a client an engine may note the signal that it has sent to a container.
const eventLag = 2 * time.Second

// exception is an error that a program causes itself after a restart, under any orchestrator.
type exception struct{ reason, pattern string }

// failedRequest is a record that was not acknowledged.
type failedRequest struct {
	err       error
	connected time.Time // when its connection was established; zero if that failed
	ended     time.Time
}

func (f failedRequest) String() string {
	connection := "not connected"
	if !f.connected.IsZero() {
		connection = "connected at " + f.connected.Format("15:04:05.000")
	}
	return fmt.Sprintf("%s (%s) %v", f.ended.Format("15:04:05.000"), connection, f.err)
}

func (f failedRequest) matches(pattern string) bool {
	return pattern != "" && regexp.MustCompile(pattern).MatchString(f.err.Error())
}

// failureCauses sorts the failed requests of a planned change.
type failureCauses struct {
	inFlight    int
	exceptions  map[string]int // by reason
	unexplained []failedRequest
}

// explain finds the causes of failed requests. stops has the times at which containers got their stop signals, in
// order. The client has one connection at a time, so each stop interrupts at most one request.
func (app application) explain(failed []failedRequest, stops []time.Time) failureCauses {
	causes := failureCauses{exceptions: map[string]int{}}
	for _, f := range failed {
		pooled := f.matches(app.poolInterrupted)
		stop := slices.IndexFunc(stops, func(at time.Time) bool {
			wasOpen := pooled || !f.connected.IsZero() && f.connected.Before(at)
			return wasOpen && at.Before(f.ended.Add(eventLag))
		})
		own := slices.IndexFunc(app.exceptions, func(e exception) bool { return f.matches(e.pattern) })
		switch {
		case stop >= 0 && (pooled || f.matches(app.interrupted)):
			causes.inFlight++
			stops = stops[stop+1:]
		case own >= 0:
			causes.exceptions[app.exceptions[own].reason]++
		default:
			causes.unexplained = append(causes.unexplained, f)
		}
	}
	return causes
}

// watchStops follows the engines until the returned function is called. That returns when each container got its first
// signal.
func (w *week) watchStops(t *testing.T) func() []time.Time {
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	t.Cleanup(watchers.Wait)
	stops := make([][]time.Time, len(w.managers))
	for i, host := range w.managers {
		signals, ended := w.engine(host).Events(ctx, events.ListOptions{
			Since: strconv.FormatInt(time.Now().Unix(), 10), Filters: filters.NewArgs(filters.Arg("event", "kill")),
		})
		watchers.Go(func() {
			stopped := map[string]bool{}
			for {
				select {
				case e := <-signals:
					if !stopped[e.Actor.ID] {
						stopped[e.Actor.ID] = true
						at := time.Unix(0, e.TimeNano)
						stops[i] = append(stops[i], at)
						t.Logf("%s %s stops %s", at.Format("15:04:05.000"), host, e.Actor.Attributes["name"])
					}
				case err := <-ended:
					if ctx.Err() == nil {
						t.Errorf("follow the events of %s: %v", host, err)
					}
					return
				}
			}
		})
	}
	return func() []time.Time {
		cancel()
		watchers.Wait()
		return slices.SortedFunc(slices.Values(slices.Concat(stops...)), time.Time.Compare)
	}
}

func TestFailureCauses(t *testing.T) {
	app := application{
		interrupted: connectionClosed, poolInterrupted: "pool", exceptions: []exception{{"loading", "503: loading"}},
	}
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	stops := []time.Time{at(10)}
	eof, pool := errors.New("EOF"), errors.New("pool")
	for _, c := range []struct {
		name                       string
		failed                     []failedRequest
		inFlight, own, unexplained int
	}{
		{"connected before the stop", []failedRequest{{eof, at(9), at(11)}}, 1, 0, 0},
		{"connected after the stop", []failedRequest{{eof, at(11), at(12)}}, 0, 0, 1},
		{"never connected", []failedRequest{{eof, time.Time{}, at(11)}}, 0, 0, 1},
		{"closed long before the stop", []failedRequest{{eof, at(1), at(2)}}, 0, 0, 1},
		{"two for one stop", []failedRequest{{eof, at(8), at(9)}, {eof, at(9), at(11)}}, 1, 0, 1},
		{"two on a pooled connection", []failedRequest{{pool, at(11), at(12)}, {pool, at(13), at(14)}}, 1, 0, 1},
		{"held in vain", []failedRequest{{errors.New("503: no replica"), at(9), at(40)}}, 0, 0, 1},
		{"the program's own", []failedRequest{{errors.New("503: loading"), at(9), at(20)}}, 0, 1, 0},
	} {
		got := app.explain(c.failed, stops)
		if got.inFlight != c.inFlight || got.exceptions["loading"] != c.own || len(got.unexplained) != c.unexplained {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
	if got := new(application).explain([]failedRequest{{eof, at(9), at(11)}}, stops); got.inFlight > 0 {
		t.Error("a request was in flight, although the application allows none")
	}
}
