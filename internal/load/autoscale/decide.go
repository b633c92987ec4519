// Package autoscale is the autoscaler: it decides when to scale a service up or down, and to how many replicas. It has
// no I/O, clock or goroutines: once a second, the caller turns samples into a [Situation] with [Observe], and gives it
// to [Decide] with the [Memory] of the last call. An [Input] is all that a decision depends on, so recordings store it.
// See docs/scaling.md.
package autoscale

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/settings"
)

const (
	// Interval is the time between two decisions about a service.
	Interval = time.Second
	// A service scales up when each of the last fastSteps loads, or the mean of the last slowSteps, is above its target
	// by more than tolerance.
	fastSteps = 5
	slowSteps = 20
	tolerance = 0.1
	// It scales up sooner when each of the last surgeSteps loads is over surge times its target.
	surgeSteps = 2
	surge      = 1.5
	// A load that is high on the mean of lastingSteps is not a burst. The replicas of a burst stay for a part of the
	// policy's delay, but at least for minBurstDelay. docs/explanation/benchmarks.md has what these numbers were chosen
	// by.
	lastingSteps  = 90
	burstPart     = 10
	minBurstDelay = 20 * time.Second
)

// Input is all that a decision depends on.
type Input struct {
	// Clock is the time since any fixed moment, so that a step of the wall clock changes nothing.
	Clock  time.Duration
	Policy settings.ScalingPolicy
	Situation
	// Room is the free capacity for more replicas, or nil for no limit. Recordings store it under this name. It costs a
	// scheduler pass, so callers set it only when the decision would be to scale up.
	Room   *Capacity `json:",omitempty"`
	Memory Memory
}

// Capacity says how many more replicas the scheduler could place.
type Capacity struct {
	Replicas int
	// Why is the scheduler's reason why no more fit.
	Why string `json:",omitempty"`
}

// Memory is what one decision passes on to the next. With the zero Memory, as after an election, a service waits the
// whole time of its policy before it scales down.
type Memory struct {
	// Replicas is the number that Needed and Peaks belong to.
	Replicas int
	// Recent has the latest loads, the oldest first.
	Recent []Load `json:",omitempty"`
	// Needed is when all replicas were last needed.
	Needed time.Duration
	// Peaks has each number of replicas that was needed lately and not exceeded since, the highest first.
	// Lasting has the same for the mean of lastingSteps.
	Peaks, Lasting []Peak `json:",omitempty"`
}

// Peak is a number of replicas, and when it was last needed.
type Peak struct {
	Clock    time.Duration
	Replicas int
}

// Code says why a service has its number of replicas. Recordings store the codes.
type Code string

// The codes. With all but Grows and Shrinks, the service holds: it keeps its replica count.
const (
	Grows     Code = "grows"
	Shrinks   Code = "shrinks"
	Fits      Code = "fits"       // the load fits the number
	Delays    Code = "delays"     // fewer would do, but not for long enough yet
	Stopped   Code = "stopped"    // a user has asked for 0 replicas
	Updating  Code = "updating"   // fewer would do, after the update
	Starting  Code = "starting"   // replicas have yet to start
	NoSamples Code = "no-samples" // the use of replicas is unknown
	AtMax     Code = "at-max"     // more are needed, but the maximum is reached
	NoNode    Code = "no-node"    // another replica cannot be scheduled
	NoCPU     Code = "no-cpu"     // no node has CPU capacity for another replica
	NoTraffic Code = "no-traffic" // clients keep their connections, so a new replica would be idle
	Failing   Code = "failing"    // replicas keep failing
	HasVolume Code = "has-volume" // a new replica would lack the data of a local volume
	NotStored Code = "not-stored" // set by a caller that could not store a change
)

// Decision is the number of replicas that a service should have, and why.
type Decision struct {
	Replicas int
	Code     Code
	Reason   string
}

// String returns the decision as a state: "holds at 6: ...".
func (d Decision) String() string {
	verb := "holds at"
	if d.Code == Grows || d.Code == Shrinks {
		verb = string(d.Code) + " to"
	}
	return fmt.Sprintf("%s %d: %s", verb, d.Replicas, d.Reason)
}

// Hindered reports whether a person must act for the service to get what it needs.
func (d Decision) Hindered() bool {
	return slices.Contains([]Code{AtMax, NoNode, NoCPU, NoTraffic, Failing, HasVolume, NotStored}, d.Code)
}

// Step is a decision about a service with its input, as a recording has it.
type Step struct {
	ServiceID string
	Input     Input
	Decision  Decision
}

// Decide returns the decision, and the memory for the next one. It does not change its input.
func Decide(in Input) (Decision, Memory) {
	in.Memory = in.remember()
	return in.decide(), in.Memory
}

// remember returns the memory with the present load.
func (in *Input) remember() Memory {
	m := in.Memory
	// Full nodes hide the demand, and a new leader does not know the earlier load.
	unknown := in.Measured == 0 || in.NodesFull != "" || m.Replicas == 0
	if m.Replicas != in.Replicas {
		m.Replicas, m.Needed, m.Peaks = in.Replicas, in.Clock, nil
	}
	m.Recent = append(slices.Clone(m.Recent[max(0, len(m.Recent)+1-lastingSteps):]), in.Load)
	needed := func(steps int) int {
		if unknown {
			return in.Replicas
		}
		// A replica without samples may be running at its target.
		return min(in.Replicas, roundUp(in.needs(meanOf(m.Recent, steps)))+in.Silent)
	}
	m.Lasting = in.withPeak(m.Lasting, needed(lastingSteps))
	if n := needed(fastSteps); n < in.Replicas {
		m.Peaks = in.withPeak(m.Peaks, n)
	} else {
		m.Needed, m.Peaks = in.Clock, nil
	}
	return m
}

// withPeak adds a number of replicas that is needed now, and drops the peaks that no longer matter.
func (in *Input) withPeak(peaks []Peak, needed int) []Peak {
	obsolete := func(p Peak) bool { return p.Replicas <= needed || !in.within(in.Policy.ShrinkAfter, p) }
	return append(slices.DeleteFunc(slices.Clone(peaks), obsolete), Peak{in.Clock, needed})
}

// within reports whether a peak lies in a delay that ends now. The first seconds do not count: the mean still has the
// load from before.
func (in *Input) within(delay time.Duration, p Peak) bool {
	return p.Clock >= in.Clock-delay+fastSteps*Interval
}

// roundUp rounds a number of replicas up, ignoring the rounding error of the samples.
func roundUp(replicas float64) int { return int(math.Ceil(min(replicas, math.MaxInt32) - 0.001)) }

func (in *Input) hold(code Code, format string, args ...any) Decision {
	return Decision{in.Replicas, code, fmt.Sprintf(format, args...)}
}

func (in *Input) decide() Decision {
	n, p := in.Replicas, in.Policy
	switch {
	case n == 0:
		return in.hold(Stopped, "the service is stopped; scale it to 1 or more to start it again")
	case in.Volume != "":
		return in.hold(HasVolume, "its replicas keep data in the local volume %s, which a new one would lack", in.Volume)
	case n < p.Min:
		return Decision{p.Min, Grows, "the configured minimum"}
	case n > p.Max:
		return Decision{p.Max, Shrinks, "the configured maximum"}
	case in.Failing > 0 && (2*in.Failing >= n || in.Paused):
		return in.hold(Failing, "replicas keep failing (%d of %d), and new ones would too", in.Failing, n)
	case in.NodesFull != "":
		return in.hold(NoCPU, "no CPU capacity for another replica: %s", in.NodesFull)
	case in.Measured == 0 && in.Silent > 0:
		return in.hold(NoSamples, "no metrics from its replicas")
	case in.Measured == 0:
		return in.hold(Starting, "no replica has finished starting")
	}
	if load, over := in.overload(); over {
		return in.scaleUp(load)
	}
	return in.scaleDown()
}

// overload returns the load to scale up for, if there is one.
func (in *Input) overload() (Load, bool) {
	recent, n := in.Memory.Recent, float64(in.Replicas)
	if len(recent) < fastSteps {
		return Load{}, false
	}
	if !slices.ContainsFunc(recent[len(recent)-surgeSteps:], func(l Load) bool { return in.needs(l) <= n*surge }) {
		return in.Load, true
	}
	recent = recent[max(0, len(recent)-slowSteps):]
	bearable := func(l Load) bool { return in.needs(l) <= n*(1+tolerance) }
	fast, slow := meanOf(recent, fastSteps), meanOf(recent, slowSteps)
	if !slices.ContainsFunc(recent[len(recent)-fastSteps:], bearable) {
		return fast, true
	}
	// One spike can lift a mean, so the first half must have been too much, too.
	lasting := len(recent) == slowSteps && in.needs(meanOf(recent[:slowSteps/2], slowSteps)) > n && in.needs(fast) > n
	return slow, lasting && !bearable(slow)
}

func (in *Input) scaleUp(load Load) Decision {
	n, why := in.Replicas, in.describe(load)
	needs := in.needs(load)
	wanted := max(n+1, roundUp(needs-min(0.25, needs*tolerance/2))) // noise must not add a replica
	// A queue of connections says little about how many replicas would empty it, so those that run bound the step.
	running := in.Measured + in.Silent + in.Serving
	next := min(wanted, in.Policy.Max, max(2*running, running+4))
	switch {
	case n == in.Policy.Max:
		return in.hold(AtMax, "at the maximum, but %s would need %d", why, wanted)
	case in.Pending > 0:
		return in.hold(NoNode, "%s would need %d, but there is no node for %s", why, wanted,
			humanize.Count(in.Pending, "replica"))
	case in.Unused > 0:
		return in.hold(NoTraffic, "a new replica would get no traffic: %d of %d have none, because clients keep their "+
			"connections", in.Unused, n)
	case next <= n:
		return in.hold(Starting, "%s would need %d, but the newest replicas are not running yet", why, wanted)
	case in.Room != nil && in.Room.Replicas == 0:
		return in.hold(NoNode, "%s would need %d, but a new replica cannot be scheduled: %s", why, wanted, in.Room.Why)
	case in.Room != nil && n+in.Room.Replicas < next:
		return Decision{n + in.Room.Replicas, Grows, why + "; no more can be scheduled"}
	}
	return Decision{next, Grows, why}
}

func (in *Input) scaleDown() Decision {
	m, p := in.Memory, in.Policy
	why := in.describe(meanOf(m.Recent, fastSteps))
	switch {
	case in.Silent > 0:
		return in.hold(NoSamples, "can scale up but not down without metrics from %s",
			humanize.Count(in.Silent, "replica"))
	case in.Replicas == p.Min:
		return in.hold(Fits, "at the minimum; %s", why)
	case len(m.Peaks) == 0:
		return in.hold(Fits, "%s", why)
	case in.Updating || in.Paused:
		return in.hold(Updating, "will not scale down during an update; %s", why)
	}
	if left := m.Needed + p.ShrinkAfter - in.Clock; left > 0 {
		if next, delay, over := in.afterBurst(); over {
			return Decision{next, Shrinks, fmt.Sprintf("a burst ended %s ago; %s", delay, why)}
		}
		return in.hold(Delays, "%s; at this load, scaling down in %s", why, (left + time.Second - 1).Truncate(time.Second))
	}
	next := p.Clamp(m.Peaks[0].Replicas)
	return Decision{next, Shrinks, fmt.Sprintf("no more were needed for %s; %s", p.ShrinkAfter, why)}
}

// afterBurst returns the number of replicas without those that only a burst has needed, if that is over. They go only
// if they are several and a third of all: otherwise the noise of a steady load would start and stop them.
func (in *Input) afterBurst() (next int, delay time.Duration, over bool) {
	m := in.Memory
	delay = max(minBurstDelay, (in.Policy.ShrinkAfter / burstPart).Round(time.Second))
	lately := slices.IndexFunc(m.Peaks, func(p Peak) bool { return in.within(delay, p) }) // the last one is from now
	next = in.Policy.Clamp(max(m.Peaks[lately].Replicas, m.Lasting[0].Replicas))
	spare := in.Replicas - next
	return next, delay, in.Clock >= m.Needed+delay && in.Measured == in.Replicas && spare >= 2 && 3*spare >= in.Replicas
}
