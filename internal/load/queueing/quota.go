package queueing

// This file models how a CPU limit (a CFS quota) delays the requests of a simulated replica. It extends the queueing
// formula of [Replica.solve], whose factor g is 1 for a fixed request rate, and lower for a small number of users.

// period is the time in seconds for which the kernel grants a quota. Docker leaves it at its default.
const period = 0.1

// quota is how the kernel enforces a CPU limit (Documentation/scheduler/sched-bwc.rst). In each period, a replica runs
// at full speed until it has used its limit's share of the period. Then it stands still until the next one begins.
type quota struct {
	// limit is in cores. free is the cores that the replica could get without it, and most those of an empty node.
	limit, free, most float64
	// alone is the time of a request that meets no other. It exceeds the cost if one quota is too small for it.
	alone float64
	// requests is how many fit into one quota.
	requests float64
}

func (r *Replica) quota(cost float64) quota {
	granted := mul(r.Limit, period)
	return quota{
		limit: r.Limit, free: r.free, most: r.mostFree,
		alone: max(cost, granted+(cost-granted)/min(1, r.Limit)), requests: granted / cost,
	}
}

// waiting returns the number of requests that wait for others while the replica uses some cores. g is as in solve.
//
// A replica is ahead of cores that are as slow as its limit by half a quota, on average. Only while more work than that
// has piled up do its requests wait as on such cores, and otherwise as without a limit. With the share u of the limit
// in use, the chance that the work of over n requests piles up is about u^2n, as in M/D/1.
func (q quota) waiting(cores, g float64) float64 {
	crowd := func(u float64) float64 { return mul(g, mul(u, u)) / (1 - mul(g, u)) }
	u := cores / q.limit
	fast := mul(q.free/q.most, crowd(cores/q.free))
	return fast + mul(power(u, q.requests), max(0, crowd(u)-fast))
}

// answered returns the requests a second, up to capacity, with which the balance holds. No formula gives them, but the
// queue grows with them, so bisection finds them.
func (q quota) answered(b balance, cost, capacity, g float64) (low float64) {
	high := min(capacity, b.total/(mul(b.perQueued, q.alone)+b.perAnswered))
	for range 40 {
		x := (low + high) / 2
		if queue := mul(x, q.alone) + q.waiting(mul(x, cost), g); mul(b.perQueued, queue)+mul(b.perAnswered, x) > b.total {
			high = x
		} else {
			low = x
		}
	}
	return high
}

// power returns x^y for x from 0 to 1, with straight lines between whole y. [math.Pow] differs between platforms.
func power(x, y float64) float64 {
	n := int64(y)
	result := 1 - mul(y-float64(n), 1-x)
	for ; n > 0; n, x = n/2, mul(x, x) {
		if x < 1e-9 {
			return 0
		}
		if n%2 == 1 {
			result = mul(result, x)
		}
	}
	return result
}
