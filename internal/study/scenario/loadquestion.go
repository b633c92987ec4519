package scenario

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file answers a scenario's questions about simulated traffic, such as a service's response time or bottleneck. A
// question asks for one fact (question.go), which is looked up in a frame: the simulated cluster's state at one step.

// loadService returns the service whose traffic the question is about, "" if it is about something else.
func (q Question) loadService() string {
	return cmp.Or(q.Answered, q.Failed, q.FailedInAll, q.MeanMS, q.P95MS, q.Replicas, q.Verdict, q.Autoscaling)
}

func (q Question) answerAboutLoad(f simulate.Frame) (Answer, error) {
	s, err := FindService(f.Snapshot, q.loadService())
	if err != nil {
		return Answer{}, err
	}
	d, scaled := f.Traffic.Decision(s.ID)
	last, loaded := f.Traffic.Latest(s.ID)
	number := func(x float64) (Answer, error) {
		return Answer{Value: strconv.FormatFloat(math.Round(x), 'f', 0, 64), Why: DescribeSecond(last)}, nil
	}
	switch {
	case q.Replicas != "" && scaled:
		return Answer{Value: strconv.Itoa(settings.Replicas(&s.Spec)), Why: "Autoscaling " + d.String() + "."}, nil
	case q.Replicas != "":
		return Answer{Value: strconv.Itoa(settings.Replicas(&s.Spec))}, nil
	case !loaded:
		return Answer{}, fmt.Errorf(`%s has no load at that time: give it one with the key "load"`, s.Spec.Name)
	case q.Autoscaling != "" && !scaled:
		return Answer{Value: "off"}, nil
	case q.Autoscaling != "":
		return Answer{Value: string(d.Code), Why: "Autoscaling " + d.String() + "."}, nil
	case q.Verdict != "":
		v := bottleneckOf(f, s.ID)
		return Answer{Value: v.Code, Why: bottleneck.Sentence(v)}, nil
	case q.FailedInAll != "":
		t := simload.Sum(f.Traffic.Seconds(s.ID, time.Time{}, f.Time))
		why := fmt.Sprintf("In %d seconds, %.0f requests succeeded and %.0f failed.", t.Seconds, t.Answered, t.Failed)
		return Answer{Value: fmt.Sprintf("%.0f", t.Failed), Why: why}, nil
	case q.Answered != "":
		return number(last.Answered)
	case q.Failed != "":
		return number(last.Failed)
	case q.MeanMS != "":
		return number(1000 * last.Mean)
	}
	return number(1000 * last.P95)
}

func bottleneckOf(f simulate.Frame, serviceID string) usage.Verdict {
	return f.Traffic.Diagnose(f.Snapshot, serviceID, f.Time)
}

// DescribeSecond tells the metrics of a second in a sentence.
func DescribeSecond(s simload.Second) string {
	if s.Answered == 0 {
		return fmt.Sprintf("Each second, no requests succeed and %.0f fail.", s.Failed)
	}
	return fmt.Sprintf("Each second, %.0f requests succeed and %.0f fail. "+
		"Response time: mean %s, p95 %s.", s.Answered, s.Failed, Took(s.Mean), Took(s.P95))
}

// Took returns a time in seconds with the few digits that the model can stand for.
func Took(seconds float64) string {
	switch {
	case seconds >= 0.9995:
		return fmt.Sprintf("%.1f s", seconds)
	case seconds >= 0.00995:
		return fmt.Sprintf("%.0f ms", 1000*seconds)
	}
	return fmt.Sprintf("%.2g ms", 1000*seconds)
}

// inRange reports whether a value is a number within a range such as "550..650", "..10" or "100..".
func inRange(value, limits string) bool {
	low, high, isRange := strings.Cut(limits, "..")
	x, err := strconv.ParseFloat(value, 64)
	from, errFrom := strconv.ParseFloat(cmp.Or(low, "0"), 64)
	to, errTo := strconv.ParseFloat(cmp.Or(high, "inf"), 64)
	return isRange && cmp.Or(err, errFrom, errTo) == nil && from <= x && x <= to
}
