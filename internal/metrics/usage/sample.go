// Package usage stores the resource usage metrics of nodes and replicas: the samples that agents send, the leader's
// bounded [History] of them, and the responses for "service stats" and "node stats". It has no I/O, clock or
// goroutines. Samples never enter the raft log.
//
// CPU time is in cores: 0.5 is half a second in each second. Memory and disks are in bytes. A share is between 0 and 1.
// Every metric is a [Value], for which unknown is not zero.
package usage

import "time"

// Replica is what one replica has used since its last sample.
type Replica struct {
	// CPU is the usage in cores. CPULimit is the limit that the kernel enforces, 0 for none.
	CPU, CPULimit Value
	// Throttled is the share of the kernel's periods (100 ms) in which the replica met its limit. ThrottledTime is how
	// long it was held back then, in cores.
	Throttled, ThrottledTime Value
	// Waiting is the share of the time in which a thread was ready but had no CPU: the kernel's CPU pressure. It also
	// rises while the replica is throttled.
	Waiting Value
	// Memory leaves out inactive file pages, as "docker stats" does. MemoryLimit is 0 for none.
	Memory, MemoryLimit Value
	// Kills counts the processes that were killed for lack of memory since the container started.
	Kills Value
	// Threads counts the threads of all its processes.
	Threads Value
	// NewConnections, in each second, and OpenConnections are those through published ports and virtual IPs.
	NewConnections, OpenConnections Value
	// Unanswered estimates on how many of the open connections a client waits for a response. It is unknown for a
	// replica that listens on no port. Pending counts others on which a client may wait: see docs/monitoring.md.
	Unanswered Value
	Pending    Value `json:",omitzero"`
	// Cache is the part of Memory that has copies of files. The kernel drops them when it needs the memory.
	Cache Value `json:",omitzero"`

	// The other metrics are known only for a service with a domain. They are sums over the proxies of all nodes.

	// Requests have ended, in each second. Errors are those of them with a status from 500 or without a response.
	Requests, Errors Value `json:",omitzero"`
	// RequestMillis is their mean time until the response began, and LongestMillis the longest. Both are unknown
	// without requests.
	RequestMillis, LongestMillis Value `json:",omitzero"`
	// OpenRequests are under way. That includes streams and WebSockets.
	OpenRequests Value `json:",omitzero"`
}

// Clients returns how many clients the replica serves at once: its open connections, or with a domain its open
// requests, because the proxies keep connections that nobody uses. Clients that come another way count while they wait.
func (r Replica) Clients() Value {
	if open, proxied := r.OpenRequests.Get(); proxied {
		return Known(max(open, r.Unanswered.Or(0)))
	}
	return r.OpenConnections
}

// AtMemoryLimit reports whether the replica has nearly all the memory that it may have, and needs it. A file server or
// a database fills any limit with cached files.
func (r Replica) AtMemoryLimit() bool {
	limit, used := r.MemoryLimit.Or(0), r.Memory.Or(0)
	return limit > 0 && used >= 0.9*limit && used-r.Cache.Or(0) >= 0.75*limit
}

// withRequests returns r with the proxies' metrics of another sample.
func (r Replica) withRequests(from Replica) Replica {
	r.Requests, r.Errors, r.OpenRequests = from.Requests, from.Errors, from.OpenRequests
	r.RequestMillis, r.LongestMillis = from.RequestMillis, from.LongestMillis
	return r
}

// Node is what one node has used since its last sample.
type Node struct {
	// CPUs is the capacity. Busy is the part of it that was not free, including Steal, which the hypervisor gave to
	// other machines. ReplicaCPU is the part that the cluster's replicas used.
	CPUs, Busy, Steal, ReplicaCPU Value
	// Waiting is the share of the time in which a thread was ready but had no CPU.
	Waiting Value
	// Memory leaves out the caches that the kernel can drop.
	Memory, MemoryTotal Value
	// Room is what further programs could get: the free memory, the page cache and the free swap.
	Room Value `json:",omitzero"`
	// DiskFree and DiskTotal describe the file system of the engine's data, StateFree and StateTotal that of the
	// daemon's state directory.
	DiskFree, DiskTotal, StateFree, StateTotal Value
}

const (
	// columns is the number of metrics of a sample. The first of them are measured by the node. Their order is part of
	// its message: new ones go to their end.
	columns, measured = measured + 5, 14
	// These columns of a replica are no plain sums or means.
	requestsColumn, millisColumn, longestColumn = measured, measured + 1, measured + 2
)

type row [columns]Value

func (r *Replica) fields() [columns]*Value {
	return [...]*Value{&r.CPU, &r.CPULimit, &r.Throttled, &r.ThrottledTime, &r.Waiting, &r.Memory, &r.MemoryLimit,
		&r.Kills, &r.Threads, &r.NewConnections, &r.OpenConnections, &r.Unanswered, &r.Pending, &r.Cache,
		&r.Requests, &r.RequestMillis, &r.LongestMillis, &r.Errors, &r.OpenRequests}
}

// fields is nil for the columns that a node does not need.
func (n *Node) fields() [columns]*Value {
	return [columns]*Value{&n.CPUs, &n.Busy, &n.Steal, &n.ReplicaCPU, &n.Waiting, &n.Memory, &n.MemoryTotal,
		&n.DiskFree, &n.DiskTotal, &n.StateFree, &n.StateTotal, &n.Room}
}

// Sample holds the metrics of a replica or of a node.
type Sample interface{ Replica | Node }

func fieldsOf[S Sample](s *S) [columns]*Value {
	if r, ok := any(s).(*Replica); ok {
		return r.fields()
	}
	return any(s).(*Node).fields()
}

func rowOf[S Sample](s S) (r row) {
	for i, field := range fieldsOf(&s) {
		if field != nil {
			r[i] = *field
		}
	}
	return r
}

func sampleOf[S Sample](r row) (s S) {
	fill(&s, r[:])
	return s
}

// fill sets the first metrics of a sample.
func fill[S Sample](s *S, values []Value) {
	fields := fieldsOf(s)
	for i, v := range values {
		if fields[i] != nil {
			*fields[i] = v
		}
	}
}

// Point is a sample with the time at which the leader received it.
type Point[S Sample] struct {
	Time time.Time
	Use  S
}

// Mean returns the mean of each metric over the points that know it. Times of requests are the mean and the longest of
// all requests.
func Mean[S Sample](points []Point[S]) S {
	var t total
	for _, p := range points {
		t.add(rowOf(p.Use))
	}
	return sampleOf[S](t.mean())
}

// total adds up the known metrics of rows.
type total struct {
	sums   [columns]float64
	counts [columns]int32
	// timed is the sum of the requests whose times are known, and millis that of their times.
	timed, millis float64
}

func (t *total) add(r row) {
	longest := max(t.sums[longestColumn], r[longestColumn].Or(0))
	if millis, known := r[millisColumn].Get(); known {
		requests := r[requestsColumn].Or(0)
		t.timed, t.millis = t.timed+requests, t.millis+millis*requests
	}
	for i := range r {
		if r[i].Known() {
			t.sums[i] += r[i].Or(0)
			t.counts[i]++
		}
	}
	t.sums[longestColumn] = longest
}

func (t *total) mean() (r row) {
	for i, n := range &t.counts {
		if n > 0 {
			r[i] = Known(t.sums[i] / float64(n))
		}
	}
	if t.counts[longestColumn] > 0 {
		r[longestColumn] = Known(t.sums[longestColumn])
	}
	r[millisColumn] = Known(t.millis / t.timed)
	return r
}

// Sum returns what replicas use together, as far as that is known. Shares are means.
// A limit is 0 if a replica has none.
func Sum(replicas []Replica) Replica {
	var t total
	var noCPULimit, noMemoryLimit bool
	for _, r := range replicas {
		t.add(rowOf(r))
		noCPULimit = noCPULimit || r.CPULimit == Known(0)
		noMemoryLimit = noMemoryLimit || r.MemoryLimit == Known(0)
	}
	var sums row
	for i, sum := range t.sums {
		if t.counts[i] > 0 {
			sums[i] = Known(sum)
		}
	}
	sum, mean := sampleOf[Replica](sums), sampleOf[Replica](t.mean())
	sum.Throttled, sum.Waiting, sum.RequestMillis = mean.Throttled, mean.Waiting, mean.RequestMillis
	if noCPULimit {
		sum.CPULimit = Known(0)
	}
	if noMemoryLimit {
		sum.MemoryLimit = Known(0)
	}
	return sum
}
