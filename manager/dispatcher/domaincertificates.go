package dispatcher

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file sends every node's reverse proxy the certificates and rules of the domains; a protocol.Site is the
// certificate of one host name. A check is a numbered request that each proxy answers once it has applied them.

const (
	// checkPause is how often CheckProxies looks for the responses.
	checkPause = 10 * time.Millisecond
	// maxProblemText bounds what is kept of a node's message.
	maxProblemText = 500
)

// certificateTable has what all proxies get besides the routing table. It is never modified.
type certificateTable struct {
	byName  map[string]protocol.Site
	rules   map[string]protocol.DomainRules // by the id of the service
	trusted []netip.Prefix
}

func certificatesOf(snap *cluster.Snapshot) *certificateTable {
	t := &certificateTable{byName: map[string]protocol.Site{}, rules: map[string]protocol.DomainRules{}}
	for svc := range snap.Services() {
		if cluster.HasDomainRules(svc.Spec.Labels) {
			t.rules[svc.ID], _ = rules.Of(snap, svc) // "domain ls" shows the error
		}
	}
	for c := range snap.Certificates() {
		if c.UnusedSince.IsZero() {
			t.byName[c.Name] = protocol.Site{Name: c.Name, Chain: c.Chain, Key: c.Key, Thumbprint: c.Thumbprint}
		}
	}
	if c := snap.Cluster(); c != nil {
		t.trusted = settings.TrustedProxiesOf(c.Spec.Labels)
	}
	return t
}

// StoredSites returns the complete message for the proxy of a manager that has no leader. The manager's state may be
// old, so certificates that have expired are left out.
func StoredSites(snap *cluster.Snapshot, now time.Time) *protocol.Sites {
	m, _ := certificatesOf(snap).since(nil)
	m.Put = slices.DeleteFunc(m.Put, func(s protocol.Site) bool { return snap.Certificate(s.Name).NotAfter.Before(now) })
	return &m
}

// since returns the message for a node that has the table sent, and whether it changes anything. sent may be nil.
func (t *certificateTable) since(sent *certificateTable) (m protocol.Sites, changed bool) {
	m = protocol.Sites{Complete: sent == nil, Trusted: t.trusted}
	if sent == t {
		return m, false
	}
	sent = cmp.Or(sent, &certificateTable{})
	for _, name := range slices.Sorted(maps.Keys(t.byName)) {
		now := t.byName[name]
		if old, had := sent.byName[name]; !had || old.Thumbprint != now.Thumbprint ||
			!bytes.Equal(old.Chain, now.Chain) || !bytes.Equal(old.Key, now.Key) {
			m.Put = append(m.Put, now)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sent.byName)) {
		if _, has := t.byName[name]; !has {
			m.Remove = append(m.Remove, name)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(t.rules)) {
		if !reflect.DeepEqual(t.rules[id], sent.rules[id]) {
			m.PutRules = append(m.PutRules, t.rules[id])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(sent.rules)) {
		if _, has := t.rules[id]; !has {
			m.RemoveRules = append(m.RemoveRules, id)
		}
	}
	return m, m.Complete || m.Changes() > 0 || !slices.Equal(t.trusted, sent.trusted)
}

// proxies has what the leader wants of the nodes' proxies.
type proxies struct {
	checks atomic.Uint64 // number of the last check

	mu    sync.Mutex
	table *certificateTable // guarded by mu; nil before Run
}

// refresh reads the certificates, and reports whether they have changed.
func (p *proxies) refresh(store Store) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := certificatesOf(store.Snapshot())
	if _, changed = next.since(p.table); changed {
		p.table = next
	}
	return changed
}

func (p *proxies) current() *certificateTable {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.table
}

// changedBy reports whether an event may change the table.
func (p *proxies) changedBy(ev cluster.Event) bool {
	switch ev.Kind {
	case cluster.KindService:
		svc, _ := ev.New.(*cluster.Service)
		_, had := p.current().rules[ev.ID()]
		return had || svc != nil && cluster.HasDomainRules(svc.Spec.Labels)
	case cluster.KindSecret, cluster.KindConfig:
		return len(p.current().rules) > 0
	}
	return ev.Kind == cluster.KindCertificate || ev.Kind == cluster.KindCluster
}

// sessionProxy is what a session knows about the proxy of its node.
type sessionProxy struct {
	exists bool // from the hello
	// Only the writer uses these.
	sent      *certificateTable
	sentCheck uint64

	asked  atomic.Uint64                        // the last check that is meant for this session
	status atomic.Pointer[protocol.ProxyStatus] // the last response
}

// update returns what the node has to be sent, or nil.
func (p *sessionProxy) update(all *proxies) *protocol.Sites {
	if !p.exists {
		return nil
	}
	check := p.asked.Load() // before the table, so that the table is not older than the check
	table := all.current()
	m, changed := table.since(p.sent)
	if check != p.sentCheck {
		m.Check = check
	} else if !changed {
		return nil
	}
	p.sent, p.sentCheck = table, check
	return &m
}

func (p *sessionProxy) receive(st *protocol.ProxyStatus) {
	st.Err = strings.ToValidUTF8(st.Err[:min(len(st.Err), maxProblemText)], "")
	p.status.Store(st)
}

func (p *sessionProxy) hasResponded(check uint64) bool {
	st := p.status.Load()
	return st != nil && st.Check >= check
}

// ProxyProblem says why a node does not serve domains, or would not.
type ProxyProblem struct {
	NodeID, Hostname string
	// Text is a sentence without the node's name and without a final dot.
	Text string
	// PortTaken is set if another process has port 80 or 443, NoProxy if the node's daemon never runs a proxy, and
	// Silent if the node has not responded.
	PortTaken, NoProxy, Silent bool
}

// CheckProxies waits until the proxy of every connected node has the certificates that are stored now, or ctx ends.
// Nodes without domains test whether they could open the ports.
func (d *Dispatcher) CheckProxies(ctx context.Context) []ProxyProblem {
	d.proxies.refresh(d.cfg.Store)
	d.mu.Lock()
	check := d.proxies.checks.Add(1)
	var waiting []*session
	for _, s := range d.sessions {
		if s.proxy.exists {
			s.proxy.asked.Store(check)
			s.wakeWriter()
			waiting = append(waiting, s)
		}
	}
	d.mu.Unlock()
	for {
		d.mu.Lock()
		waiting = slices.DeleteFunc(waiting, func(s *session) bool {
			return s.proxy.hasResponded(check) || d.sessions[s.nodeID] != s
		})
		d.mu.Unlock()
		if len(waiting) == 0 || !retry.Sleep(ctx, checkPause) {
			return d.proxyProblems(check)
		}
	}
}

// proxyProblems returns the result of a check, by host name. Nodes that are Down are left out.
func (d *Dispatcher) proxyProblems(check uint64) (all []ProxyProblem) {
	d.mu.Lock()
	sessions := maps.Clone(d.sessions)
	d.mu.Unlock()
	for n := range d.cfg.Store.Snapshot().Nodes() {
		p := ProxyProblem{NodeID: n.ID, Hostname: n.Name()}
		switch s := sessions[n.ID]; {
		case n.Status.State != swarm.NodeStateReady:
		case s != nil && !s.dataPlane:
			p.Text, p.NoProxy = "its daemon runs without the routing mesh, and so without a reverse proxy", true
		case s != nil && !s.proxy.exists:
			p.Text, p.NoProxy = "its version of miniswarm has no reverse proxy: upgrade it", true
		case s == nil || !s.proxy.hasResponded(check):
			p.Text, p.Silent = "it has not answered in time", true
		default:
			st := s.proxy.status.Load()
			p.Text, p.PortTaken = st.Err, st.PortTaken
		}
		if p.Text != "" {
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b ProxyProblem) int { return cmp.Compare(a.Hostname, b.Hostname) })
	return all
}
