// Package queueing is the queueing model behind simulated load. For each second, it computes how many requests to some
// services succeed, how many fail, and their latency. docs/simulated-load.md has the assumptions in words.
//
// It is a fluid model: it follows the mean number of requests at each replica, and draws no random numbers. In each
// second, a replica works as fast as a queue in balance would with that number of requests (the pointwise stationary
// fluid flow approximation). So a steady load gives the textbook's results, and a burst leaves a backlog.
//
// The results are the same on every platform, bit for bit: the package uses only operations that IEEE 754 rounds
// exactly, and converts every product, which keeps the compiler from fusing it with an addition.
package queueing

import (
	"errors"
	"fmt"
	"sort"
	"time"
)

// The limits of a load.
const (
	MaxLevel    = 10_000_000
	MaxDuration = 24 * time.Hour
)

// The defaults of a load.
const (
	DefaultCost    = 10 * time.Millisecond
	DefaultThink   = 3 * time.Second
	DefaultTimeout = 10 * time.Second
)

// Load is the requests that one service gets.
type Load struct {
	// Curve has the requests a second or, if Users is set, the number of users.
	Curve Curve
	// Users wait for their response and then for the time Think, before their next request.
	Users bool
	Think time.Duration
	// Cost is the CPU time of a request. Wait is further time that needs no CPU, as for a database.
	Cost, Wait time.Duration
	// Timeout is how long a client waits for its response.
	Timeout time.Duration
	// Cores is the most that a replica can use, 1 for a program with one thread, and 0 for all.
	Cores float64
	// Background marks a load that only stands for CPU time that is in use. Its requests mean nothing.
	Background bool
}

// Default returns a load without requests that has the defaults.
func Default() Load { return Load{Think: DefaultThink, Cost: DefaultCost, Timeout: DefaultTimeout} }

// Check returns an error if the load is beyond the model's limits.
func (l Load) Check() error {
	switch {
	case l.Cost < time.Microsecond:
		return fmt.Errorf("invalid cost %s: use the CPU time of one request, such as 5ms, and at least 1µs", l.Cost)
	case min(l.Think, l.Wait, l.Timeout) < 0 || max(l.Think, l.Cost, l.Wait, l.Timeout) > time.Hour:
		return errors.New("cost, wait, think and timeout must be from 0s to 1h")
	case l.Cost+l.Wait >= l.Timeout:
		return fmt.Errorf("every request would fail: it takes %s, and the timeout is %s; "+
			"use a longer timeout, or a unit, as in 5ms", l.Cost+l.Wait, l.Timeout)
	case l.Cores != 0 && !(l.Cores >= 0.01 && l.Cores <= 1e5):
		return fmt.Errorf("invalid cores %g: use 1 for a program with one thread, or 0 for all cores", l.Cores)
	case l.Curve.End() > int(MaxDuration/time.Second):
		return fmt.Errorf("a load changes for at most %.0f hours", MaxDuration.Hours())
	}
	for _, p := range l.Curve {
		if !(p.Level >= 0 && p.Level <= MaxLevel) {
			return fmt.Errorf("cannot simulate %g users or requests per second: use a number from 0 to %d", p.Level, MaxLevel)
		}
	}
	return nil
}

// Curve is a level that changes over time. Its points ascend. Before the first one, the level is 0.
type Curve []Point

// Point sets the level from a second on.
type Point struct {
	Second int
	Level  float64
	// Ramp lets the level move evenly from the point before to this one.
	Ramp bool
}

// Constant returns a curve that never changes.
func Constant(level float64) Curve { return Curve{{Level: level}} }

// Ramp returns a curve that moves evenly from one level to another, and stays there.
func Ramp(from, to float64, over time.Duration) Curve {
	if over < time.Second {
		return Constant(to)
	}
	return Curve{{Level: from}, {Second: int(over / time.Second), Level: to, Ramp: true}}
}

// after returns the index of the first point after a second.
func (c Curve) after(second int) int {
	return sort.Search(len(c), func(i int) bool { return c[i].Second > second })
}

// At returns the level in a second. The first one is 0.
func (c Curve) At(second int) float64 {
	i := c.after(second)
	if i == 0 {
		return 0
	}
	from := c[i-1]
	if i == len(c) || !c[i].Ramp {
		return from.Level
	}
	return from.Level + mul(c[i].Level-from.Level, float64(second-from.Second))/float64(c[i].Second-from.Second)
}

// NextChange returns the first later second that may have another level, and false if there is none.
func (c Curve) NextChange(second int) (int, bool) {
	switch i := c.after(second); {
	case i == len(c):
		return 0, false
	case c[i].Ramp:
		return second + 1, true
	default:
		return c[i].Second, true
	}
}

// End returns the second from which the level stays as it is.
func (c Curve) End() int {
	if len(c) == 0 {
		return 0
	}
	return c[len(c)-1].Second
}

// Peak returns the highest level.
func (c Curve) Peak() (level float64) {
	for _, p := range c {
		level = max(level, p.Level)
	}
	return level
}

// Times returns the curve with each level multiplied.
func (c Curve) Times(factor float64) Curve {
	scaled := make(Curve, len(c))
	for i, p := range c {
		p.Level = mul(p.Level, factor)
		scaled[i] = p
	}
	return scaled
}

// mul returns a rounded product. Without the conversion, some CPUs would round only the sum that follows.
func mul(a, b float64) float64 { return float64(a * b) }
