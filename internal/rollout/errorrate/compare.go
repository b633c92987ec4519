// Package errorrate implements the error rate limit: it decides whether the new replicas of an update fail more
// requests than the old ones. It has no I/O, clock or goroutines. The orchestrator only gives new replicas time; the
// leader calls [Evaluate] with the proxies' request counts (tallies), and stores nothing but the result.
// docs/reference/updates.md has the rules in words.
package errorrate

import (
	"fmt"
	"math"
	"strconv"
)

// Counts are requests, and those of them that have failed.
type Counts struct{ Requests, Errors uint64 }

func (c Counts) rate() float64 { return float64(c.Errors) / float64(max(c.Requests, 1)) }

// Outcome is what the requests say about an update.
type Outcome int

// The outcomes.
const (
	TooFew Outcome = iota // the new replicas have had too few requests
	Unsure                // they fail more often than the limit allows, but that may be chance, or as it was before
	Fine                  // they fail no more often than the limit allows
	Shared                // they fail more often, but so do the old ones
	Alone                 // they fail more often, and the old ones have had too few requests to compare with
	Worse                 // their error rate exceeds that of the old ones by more than the limit
)

const (
	// deviations is high because the leader looks every second, and each look is a chance for a false alarm.
	deviations = 3
	// minErrors is needed because the interval of a rate is too narrow for very few errors.
	minErrors = 5
)

// enough returns the number of requests of which one would fail at the limit, within bounds.
func enough(limit float64) uint64 { return uint64(min(max(math.Ceil(1/limit), 20), 200)) }

// Compare evaluates the requests of new and old replicas. limit is a share.
func Compare(limit float64, new, old Counts) Outcome {
	// Newcombe's interval for the difference of two shares, from Wilson's for each.
	low, _ := wilson(new)
	_, high := wilson(old)
	excess := new.rate() - old.rate()
	switch {
	case new.Errors >= minErrors && old.Requests > 0 && excess-math.Hypot(new.rate()-low, high-old.rate()) > limit:
		return Worse
	case new.Errors >= minErrors && low > limit && old.Requests < enough(limit) && old.Errors < minErrors:
		return Alone
	case new.Requests < enough(limit):
		return TooFew
	case new.rate() <= limit:
		return Fine
	case old.Errors >= minErrors && old.rate() > limit && excess <= limit+deviation(new, old):
		return Shared
	}
	return Unsure
}

// wilson returns the bounds between which the true error rate lies.
func wilson(c Counts) (low, high float64) {
	const z2 float64 = deviations * deviations
	n, errors := float64(c.Requests), float64(c.Errors)
	middle, half := (errors+z2/2)/(n+z2), deviations*math.Sqrt(errors*(1-c.rate())+z2/4)/(n+z2)
	return middle - half, middle + half
}

// deviation returns by how much two equal error rates usually differ at most.
func deviation(a, b Counts) float64 {
	p := Counts{a.Requests + b.Requests, a.Errors + b.Errors}.rate()
	return 2 * math.Sqrt(p*(1-p)*(1/float64(a.Requests)+1/float64(b.Requests)))
}

// String returns the counts as "3 of 120".
func (c Counts) String() string { return fmt.Sprintf("%d of %d", c.Errors, c.Requests) }

// Percent returns a limit as users write it.
func Percent(limit float64) string { return strconv.FormatFloat(100*limit, 'f', -1, 32) + "%" }
