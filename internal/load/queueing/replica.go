package queueing

import "math"

// This file models one replica under simulated load as a queue, and advances it by one second. It is a fluid model:
// request counts are averages, not whole numbers. A load is either a fixed request rate, or a number of users who each
// wait for a response before they send again. mul is a product that rounds alike on all platforms.

// Replica is one queue. The caller sets the first three fields, and keeps the rest from one [Step] to the next.
type Replica struct {
	// Node is an index into the nodes. Limit is its CPU limit in cores, 0 for none.
	Node  int
	Limit float64
	// Dead is set if it does not respond, but has not been taken out of service yet.
	Dead bool

	// Queue is the number of requests that have or want a CPU. Doomed is the number of further ones whose clients wait
	// for their timeout.
	Queue, Doomed float64

	// Users is the number that are connected to it. The other three count the requests of the last second.
	Users, Arrived, Answered, Failed float64
	// CPU is the cores that it has used, and Available those that it could have got.
	CPU, Available float64
	// Took is the mean response time in seconds, without the load's Wait.
	Took float64

	// most is the cores that it could use on an empty node, and wanted a bound of what it uses in this second.
	most, wanted float64
	// mostFree and free are most and Available without the limit.
	mostFree, free float64
}

// Busy returns the share that it has used of the CPU time that it could get.
func (r *Replica) Busy() float64 {
	if r.Available == 0 {
		return 0
	}
	return r.CPU / r.Available
}

// terms are the parameters of a load in seconds.
type terms struct {
	users bool
	cost  float64
	// away is the time that a user spends outside the queue for each request, queueTimeout the longest time inside.
	away, queueTimeout float64
	// stay is the share of the doomed requests that still wait a second later.
	stay float64
}

func termsOf(l *Load) terms {
	timeout := l.Timeout.Seconds()
	return terms{
		users: l.Users, cost: l.Cost.Seconds(), away: (l.Think + l.Wait).Seconds(),
		queueTimeout: (l.Timeout - l.Wait).Seconds(), stay: timeout / (timeout + 1),
	}
}

// balance says that nothing gets lost in a second: perQueued·queue + perAnswered·answered = total, with the queue at
// the second's end. Solving for the end keeps the model stable, however short a request is.
type balance struct{ perQueued, perAnswered, total float64 }

// ofRate is the balance of the requests: queue + answered = old queue + arrived.
func (r *Replica) ofRate() balance { return balance{1, 1, r.Queue + r.Arrived} }

// balance returns ofRate, or for users the same with arrived = (users - queue) / away.
func (r *Replica) balance(t terms) balance {
	if !t.users {
		return r.ofRate()
	}
	return balance{1 + t.away, t.away, mul(t.away, r.Queue) + max(0, r.Users-mul(t.stay, r.Doomed))}
}

// want sets what the replica would use if no request ever waited for another.
func (r *Replica) want(t terms) {
	b := r.balance(t)
	r.wanted = min(r.most, max(b.total/(b.perQueued+b.perAnswered/t.cost), r.shedding(t)))
}

// shedding returns the work that is left of users who have gone.
func (r *Replica) shedding(t terms) float64 {
	if !t.users || r.Queue+r.Doomed <= r.Users {
		return 0
	}
	return mul(r.Queue, t.cost)
}

// solve returns the answered requests and the queue. With the share u of its c cores busy, a replica has
//
//	c·u + q·g·u² / (1 - g·u)
//
// requests: those that run, and those that wait. For one core and g = q = 1 that is u/(1-u), as in M/M/1. g is below 1
// for few users, since none waits for its own request (Schweitzer's approximation). q is below 1 for replicas that
// share a node's cores, since they share one queue for them. A replica with a limit follows its [quota].
func (r *Replica) solve(t terms, b balance, g float64) (answered, queue float64) {
	if b.total <= 0 || r.Available <= 0 {
		return 0, b.total / b.perQueued
	}
	capacity, q := r.Available/t.cost, r.Available/r.most
	if r.most < r.mostFree {
		answered = r.quota(t.cost).answered(b, t.cost, capacity, g)
	} else {
		linear, crowd := mul(b.perQueued, r.Available)+mul(b.perAnswered, capacity), mul(b.total, g)
		root := math.Sqrt(mul(linear-crowd, linear-crowd) + mul(mul(4, crowd), mul(b.perQueued, q)))
		answered = mul(capacity, min(1, mul(2, b.total)/(linear+crowd+root)))
	}
	return answered, max(0, (b.total-mul(b.perAnswered, answered))/b.perQueued)
}

// work plays one second.
func (r *Replica) work(t terms) {
	g := 1.0
	if t.users {
		g = max(0, 1-max(1, r.Available)/max(1, r.Users))
	}
	answered, queue := r.solve(t, r.balance(t), g)
	if t.users {
		if r.Arrived = queue + answered - r.Queue; r.Arrived < 0 { // more users have gone than it can answer
			r.Arrived = 0
			answered, queue = r.solve(t, r.ofRate(), 1)
		}
	}
	answered = min(answered, r.wanted/t.cost)
	queue = max(queue, r.Queue+r.Arrived-answered)
	// What could not be answered in time fails, and costs nothing.
	if longest := mul(r.Available/t.cost, t.queueTimeout); queue > longest {
		left := r.Queue - answered - longest
		if t.users { // those who wait for their timeout ask for nothing else
			r.Arrived = max(0, -left, (r.Users-longest-mul(t.stay, r.Doomed+left))/(t.away+t.stay))
		}
		queue, r.Failed = longest, max(0, left+r.Arrived)
	}
	if r.Answered, r.CPU, r.Took = answered, mul(answered, t.cost), 0; answered > 0 {
		r.Took = min(t.queueTimeout, max(t.cost, queue/answered)) // Little's law
	}
	r.Queue, r.Doomed = orNone(queue), orNone(mul(t.stay, r.Doomed+r.Failed))
}

// orNone ends a decay that would go on for ever.
func orNone(requests float64) float64 {
	if requests < 1e-9 {
		return 0
	}
	return requests
}

// Pressure returns what the kernel would report: the share of its periods in which the replica met its limit, the cores
// that it was denied then, and the share of the time in which it waited for a CPU. They are estimates that rise steeply
// as the replica gets busy.
func (r *Replica) Pressure(l *Load, nodeCores float64) (throttled, denied, waiting float64) {
	u := r.Busy()
	cube := mul(u, mul(u, u))
	often, ready := mul(cube, cube), max(1, r.Queue)
	if l.Cores > 0 {
		ready = min(ready, l.Cores)
	}
	if r.Limit > 0 && r.Available >= r.Limit && min(ready, nodeCores) > r.Limit {
		// The more requests fit into a quota, the less often they use it up.
		throttled = min(often, power(u, r.quota(l.Cost.Seconds()).requests))
		denied = mul(often, min(ready, nodeCores)-r.Limit)
	}
	return throttled, denied, max(0, min(mul(often, 1-r.Available/ready), r.Queue-r.CPU))
}

// Unanswered returns the number of clients that wait for the replica.
func (r *Replica) Unanswered(l *Load) float64 {
	return r.Queue + r.Doomed + mul(r.Answered, l.Wait.Seconds())
}
