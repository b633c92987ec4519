package usage

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file aggregates the counts of all reverse proxies into request rates, error rates and latencies.

// ProxyReport has what the proxy of one node has counted since its last report.
type ProxyReport struct {
	// Span is the time that the counts cover.
	Span time.Duration
	// Counts leaves out the replicas without requests.
	Counts []Counts `json:",omitempty"`
}

// Counts are the requests that one proxy had for one replica; see [Replica] for their meaning.
type Counts struct {
	// TaskID is empty for requests that found no replica. Only those need a ServiceID.
	TaskID, ServiceID      string `json:",omitempty"`
	Requests, Errors, Open uint32 `json:",omitempty"`
	// Time is the sum of their times.
	Time, Longest time.Duration `json:",omitempty"`
	// Responded is set if the replica has begun a response, and Hung if it is ejected and a trial request has hung.
	Responded, Hung bool `json:",omitempty"`
}

// Encode returns the report as a node sends it.
func (r ProxyReport) Encode() []byte {
	data, _ := json.Marshal(r) // it has only numbers and strings
	return data
}

// DecodeProxyReport reads what [ProxyReport.Encode] returned.
func DecodeProxyReport(data []byte) (r ProxyReport, err error) {
	if err := json.Unmarshal(data, &r); err != nil {
		return ProxyReport{}, fmt.Errorf("read request counters: %w", err)
	}
	impossible := func(c Counts) bool { return c.Errors > c.Requests || c.Time < 0 || c.Longest < 0 }
	if r.Span < time.Millisecond || slices.ContainsFunc(r.Counts, impossible) {
		return ProxyReport{}, errors.New("invalid request counters")
	}
	return r, nil
}

// Tally has the requests that the replicas of one version of a service have ended in about a second.
type Tally struct {
	// Time is when the first of them was reported.
	Time             time.Time
	Requests, Errors uint64
}

const (
	// maxTallies is how many are kept for each version.
	maxTallies = 300
	// maxCounts bounds the counts that are held for all nodes together.
	maxCounts = 4 * MaxSeries
)

// traffic adds up the reports of the proxies. Nodes report at different moments, so the rates of each one hold until
// its next report, or until that is overdue. The zero traffic is ready, and stays empty in a cluster without domains.
type traffic struct {
	// latest has the last report of each node, and held is the number of their counts.
	latest map[string]heldReport
	held   int
	// tasks and services are the sums at the last advance. services has all that have a domain, if any proxy reports.
	tasks, services map[string]rates
	// tallies has whole numbers, which statistics need, by service and by the index of the tasks' SpecVersion.
	tallies map[string]map[uint64][]Tally
	// unconfirmed has, by the node of their replica, the counts with errors that wait for a sign of life from that node.
	// The errors that a dead node causes say nothing about the version that ran there.
	unconfirmed map[string][]Counts
	// hung has when a proxy last reported a task as hung, unless any proxy has had a response from it since.
	hung map[string]time.Time
}

type heldReport struct {
	ProxyReport
	at time.Time
}

// rates is a sum of counts, each divided by its span.
type rates struct{ requests, errors, millis, longest, open float64 }

func (r rates) plus(c Counts, span time.Duration) rates {
	s := span.Seconds()
	return rates{
		r.requests + float64(c.Requests)/s, r.errors + float64(c.Errors)/s, r.millis + 1000*c.Time.Seconds()/s,
		max(r.longest, 1000*c.Longest.Seconds()), r.open + float64(c.Open),
	}
}

func (r rates) metrics() Replica {
	use := Replica{Requests: Known(r.requests), Errors: Known(r.errors), OpenRequests: Known(r.open)}
	if r.requests > 0 {
		use.RequestMillis, use.LongestMillis = Known(r.millis/r.requests), Known(r.longest)
	}
	return use
}

// AddRequests stores the report of a node's proxy. Its metrics appear in the samples after the next [History.Advance].
func (h *History) AddRequests(snap *cluster.Snapshot, now time.Time, nodeID string, r ProxyReport) {
	tr := &h.traffic
	held := tr.held - len(tr.latest[nodeID].Counts) + len(r.Counts)
	if snap.Node(nodeID) == nil || held > maxCounts {
		return
	}
	if tr.latest == nil {
		tr.latest, tr.tallies = map[string]heldReport{}, map[string]map[uint64][]Tally{}
		tr.unconfirmed, tr.hung = map[string][]Counts{}, map[string]time.Time{}
	}
	h.confirmErrors(snap, now, nodeID)
	tr.latest[nodeID], tr.held = heldReport{r, now}, held
	for _, c := range r.Counts {
		if c.Hung && snap.Task(c.TaskID) != nil {
			tr.hung[c.TaskID] = now
		} else if c.Responded {
			delete(tr.hung, c.TaskID)
		}
		switch t := snap.Task(c.TaskID); {
		case t == nil || c.Requests == 0:
		case c.Errors == 0 || t.NodeID == nodeID:
			tr.tally(t, c, now)
		case !h.unreachable(t.NodeID, now):
			tr.unconfirmed[t.NodeID] = append(tr.unconfirmed[t.NodeID], c)
		}
	}
}

// Hung reports whether the reverse proxies' latest news of a task is that it hangs while other replicas respond.
func (h *History) Hung(taskID string) bool { return !h.traffic.hung[taskID].IsZero() }

// overdue returns the age from which a node's last report is too old.
func overdue(period time.Duration) time.Duration { return 2*period + time.Second }

// unreachable reports whether both the samples of a node and the counts of its proxy are overdue.
func (h *History) unreachable(nodeID string, now time.Time) bool {
	if s := h.nodes[nodeID]; s != nil && h.at(now)-s.recent.last().at <= overdue(h.period).Milliseconds() {
		return false
	}
	return now.Sub(h.traffic.latest[nodeID].at) > overdue(h.period)
}

// confirmErrors tallies the errors of the replicas on a node whose report has just arrived, unless that comes late.
func (h *History) confirmErrors(snap *cluster.Snapshot, now time.Time, nodeID string) {
	for _, c := range h.traffic.unconfirmed[nodeID] {
		if t := snap.Task(c.TaskID); t != nil && !h.unreachable(nodeID, now) {
			h.traffic.tally(t, c, now)
		}
	}
	delete(h.traffic.unconfirmed, nodeID)
}

func (tr *traffic) tally(t *cluster.Task, c Counts, now time.Time) {
	if tr.tallies[t.ServiceID] == nil {
		tr.tallies[t.ServiceID] = map[uint64][]Tally{}
	}
	list := tr.tallies[t.ServiceID][t.SpecVersion.Index]
	if n := len(list); n == 0 || now.Sub(list[n-1].Time) >= time.Second {
		list = append(slices.Delete(list, 0, max(0, n+1-maxTallies)), Tally{Time: now})
	}
	last := &list[len(list)-1]
	last.Requests, last.Errors = last.Requests+uint64(c.Requests), last.Errors+uint64(c.Errors)
	tr.tallies[t.ServiceID][t.SpecVersion.Index] = list
}

// Tallies returns the latest tallies of a service, the oldest first, by the index of its tasks' SpecVersion. They
// outlast the tasks.
func (h *History) Tallies(serviceID string) map[uint64][]Tally {
	all := map[uint64][]Tally{}
	for version, list := range h.traffic.tallies[serviceID] {
		all[version] = slices.Clone(list)
	}
	return all
}

// advance forgets what is too old, and adds up the rest.
func (tr *traffic) advance(snap *cluster.Snapshot, now time.Time, period time.Duration) {
	maps.DeleteFunc(tr.hung, func(_ string, at time.Time) bool { return now.Sub(at) > Retention })
	for id, versions := range tr.tallies {
		maps.DeleteFunc(versions, func(_ uint64, l []Tally) bool { return now.Sub(l[len(l)-1].Time) > Retention })
		if len(versions) == 0 || snap.Service(id) == nil {
			delete(tr.tallies, id)
		}
	}
	for id, r := range tr.latest {
		if now.Sub(r.at) > overdue(period) {
			tr.held -= len(r.Counts)
			delete(tr.latest, id)
		}
	}
	if tr.tasks, tr.services = nil, nil; len(tr.latest) == 0 {
		return
	}
	tr.tasks, tr.services = map[string]rates{}, map[string]rates{}
	for s := range snap.Services() {
		if cluster.HasDomain(s.Spec.Labels) {
			tr.services[s.ID] = rates{}
		}
	}
	for _, r := range tr.latest {
		for _, c := range r.Counts {
			if t := snap.Task(c.TaskID); t != nil {
				tr.tasks[t.ID], c.ServiceID = tr.tasks[t.ID].plus(c, r.Span), t.ServiceID
			}
			if sum, counted := tr.services[c.ServiceID]; counted {
				tr.services[c.ServiceID] = sum.plus(c, r.Span)
			}
		}
	}
}

func (tr *traffic) ofTask(t *cluster.Task) (use Replica, known bool) {
	if _, known = tr.services[t.ServiceID]; known {
		use = tr.tasks[t.ID].metrics()
	}
	return use, known
}
