package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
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
type exception struct {
	reason, pattern string
	// after is the prefix of the services whose restart causes it.
	after string
	// lasts limits the time from the first to the last error of one restart. Zero allows a single error.
	lasts time.Duration
}

// containerStop is the first signal that a container has got, or its crash.
type containerStop struct {
	at      time.Time
	service string
}

func (s containerStop) precedes(f failedRequest) bool { return s.at.Before(f.ended.Add(eventLag)) }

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

// exceptionFor returns the exception with the request's error, regardless of its limits, or nil.
func (app application) exceptionFor(f failedRequest) *exception {
	for _, e := range app.exceptions {
		if f.matches(e.pattern) {
			return &e
		}
	}
	return nil
}

// firstErrors has the time of the first excused error after each stop.
type firstErrors map[containerStop]time.Time

// admit reports whether a failure is within the limits of its exception, counted from the latest restart.
func (first firstErrors) admit(f failedRequest, e *exception, stops []containerStop) bool {
	for _, stop := range slices.Backward(stops) {
		if strings.HasPrefix(stop.service, e.after) && stop.precedes(f) {
			if first[stop].IsZero() {
				first[stop] = f.ended
			}
			return f.ended.Sub(first[stop]) <= e.lasts
		}
	}
	return false
}

// explain finds the causes of failed requests. Both lists are in order. The client has one connection at a time, so
// each stop interrupts at most one request.
func (app application) explain(failed []failedRequest, stops []containerStop) failureCauses {
	causes := failureCauses{exceptions: map[string]int{}}
	unused, first := stops, firstErrors{}
	for _, f := range failed {
		pooled := f.matches(app.poolInterrupted)
		stop := slices.IndexFunc(unused, func(s containerStop) bool {
			wasOpen := pooled || !f.connected.IsZero() && f.connected.Before(s.at)
			return wasOpen && s.precedes(f)
		})
		own := app.exceptionFor(f)
		switch {
		case stop >= 0 && (pooled || f.matches(app.interrupted)):
			causes.inFlight++
			unused = unused[stop+1:]
		case own != nil && first.admit(f, own, stops):
			causes.exceptions[own.reason]++
		default:
			causes.unexplained = append(causes.unexplained, f)
		}
	}
	return causes
}

// watchStops follows the engines until the returned function is called. That returns when each container got its first
// signal, or crashed: a broken Prometheus accepts connections for 0.1 s before it exits.
func (w *lifecycle) watchStops(t *testing.T) func() []containerStop {
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	t.Cleanup(watchers.Wait)
	stops := make([][]containerStop, len(w.managers))
	for i, host := range w.managers {
		signals, ended := w.engine(host).Events(ctx, events.ListOptions{
			Since:   strconv.FormatInt(time.Now().Unix(), 10),
			Filters: filters.NewArgs(filters.Arg("event", "kill"), filters.Arg("event", "die")),
		})
		watchers.Go(func() {
			stopped := map[string]bool{}
			for {
				select {
				case e := <-signals:
					isComplete := e.Actor.Attributes["exitCode"] == "0"
					if !stopped[e.Actor.ID] && !isComplete {
						stopped[e.Actor.ID] = true
						at := time.Unix(0, e.TimeNano)
						stops[i] = append(stops[i], containerStop{at, e.Actor.Attributes[serviceLabel]})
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
	return func() []containerStop {
		cancel()
		watchers.Wait()
		return slices.SortedFunc(slices.Values(slices.Concat(stops...)),
			func(a, b containerStop) int { return a.at.Compare(b.at) })
	}
}

func TestFailureCauses(t *testing.T) {
	app := application{
		interrupted: connectionClosed, poolInterrupted: "pool",
		exceptions: []exception{{reason: "loading", pattern: "503: loading", after: "db", lasts: 5 * time.Second}},
	}
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	stops := []containerStop{{at(10), "db"}, {at(100), "web"}, {at(200), "db"}}
	loading := func(second int64) failedRequest { return failedRequest{errors.New("503: loading"), at(0), at(second)} }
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
		{"the program's own", []failedRequest{loading(20), loading(25)}, 0, 2, 0},
		{"its own for too long", []failedRequest{loading(20), loading(24), loading(26)}, 0, 2, 1},
		{"its own without a restart", []failedRequest{loading(5)}, 0, 0, 1},
		{"its own after another service's restart", []failedRequest{loading(20), loading(101)}, 0, 1, 1},
		{"its own after each restart", []failedRequest{loading(20), loading(201)}, 0, 2, 0},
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
