package certificates

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/acmedns"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/testkit/bindtest"
	"github.com/miniswarm/miniswarm/internal/testkit/cloudflaremock"
	"github.com/miniswarm/miniswarm/internal/testkit/pebbletest"
)

const wildcard = "*." + shop

// public stands for a public address of the node. The rig connects to loopback in its place.
var public = netip.MustParseAddr("192.0.2.1")

// dnsRig is a rig whose DNS provider is BIND. The challenge record has a value of someone else.
type dnsRig struct {
	*rig
	bind *bindtest.Server
	// onDial runs before each connection to the provider. Set it while no leader runs.
	onDial func() error
}

// newDNSRig returns a rig whose CA asks BIND. The HTTP challenge works only if records has an address.
func newDNSRig(t *testing.T, records string) *dnsRig {
	s := &dnsRig{rig: newRig(t), onDial: func() error { return nil }}
	s.bind = bindtest.Start(t, bindtest.Options{Zones: map[string]string{shop: "_acme-challenge TXT foreign\n" + records}})
	s.ca = pebbletest.Start(t, pebbletest.Options{
		Addr: node, HTTPPort: s.port, Lifetime: 90 * day, DNS: s.bind.Addr.String(),
	})
	s.adjust = func(k *Keeper) {
		dial := k.net.dial
		k.net.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return dial(ctx, network, strings.Replace(addr, public.String(), node.String(), 1))
		}
		k.newDNSClient = acmedns.Network{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := s.onDial(); err != nil {
				return nil, err
			}
			return dial(ctx, network, addr)
		}}.New
	}
	s.reset(t)
	return s
}

func (s *dnsRig) reset(t *testing.T) {
	s.newCluster(t)
	s.secret("dns", s.bind.Credentials())
	s.set(settings.ACMEDNS, "rfc2136:dns")
}

func (s *dnsRig) breakKey() {
	s.secret("dns", strings.Replace(s.bind.Credentials(), bindtest.Key, "d3Jvbmcga2V5IQ==", 1))
}

func (s *dnsRig) values() []string { return s.bind.TXT(s.t, "_acme-challenge."+shop) }

func (s *dnsRig) awaitClean() {
	s.t.Helper()
	s.await("no value is stored", func() bool {
		return !slices.ContainsFunc(slices.Collect(s.Snapshot().Certificates()),
			func(c *cluster.Certificate) bool { return len(c.DNS.Values) > 0 })
	})
	if got := s.values(); !slices.Equal(got, []string{"foreign"}) {
		s.t.Fatalf("the record has %q", got)
	}
}

// stopWithValue runs a leader until it has added its value.
func (s *dnsRig) stopWithValue() {
	ctx, die := context.WithCancel(s.t.Context())
	defer die()
	s.onDial = func() error {
		if len(s.values()) > 1 {
			die()
		}
		return nil
	}
	stop := s.lead(ctx, s.world)
	s.await("the value is added", func() bool { return ctx.Err() != nil })
	stop()
}

func TestDNSNameAndWildcard(t *testing.T) {
	s := newDNSRig(t, "")
	s.deploy(shop+","+wildcard, "")
	s.set(settings.ACMEDNS, "")
	if s.settle(); s.shown(wildcard).Code != codeNoProvider {
		t.Errorf("without a provider: %+v", s.shown(wildcard))
	}
	s.set(settings.ACMEDNS, "rfc2136:dns")
	stop := s.start()
	s.awaitCertificate(nil)
	s.await("the wildcard is valid", func() bool { return s.shown(wildcard).State == api.DomainValid })
	s.awaitClean()
	stop()
	s.expectOrders(2)
	if s.lookups.Load() > 0 {
		t.Error("the leader has checked where the names point")
	}
	s.breakKey()
	if s.settle(); !wantedAt(s.Snapshot().Certificate(shop)).After(s.now()) {
		t.Error("new credentials replace a valid certificate")
	}
}

func TestDNSNameBelowAWildcardIsOrderedOnlyWithoutIt(t *testing.T) {
	const below = "a." + shop
	s := newDNSRig(t, "")
	s.deploy(shop+","+wildcard, "")
	stop := s.start()
	s.awaitCertificate(nil)
	s.await("the wildcard is valid", func() bool { return s.shown(wildcard).State == api.DomainValid })
	s.deploy(shop+","+wildcard+","+below, "")
	s.await("the name is valid", func() bool { return s.shown(below).State == api.DomainValid })
	s.expectOrders(2)
	s.deploy(shop+","+below, "")
	s.await("the name has its own certificate", func() bool { return fromThisCA(s.Snapshot().Certificate(below)) })
	stop()
	s.expectOrders(3)
}

func TestDNSLeaderDiesAtEachStep(t *testing.T) {
	s := newDNSRig(t, "")
	for fatal, died := 1, true; died; fatal++ {
		s.reset(t)
		first, die := context.WithCancel(t.Context())
		var steps atomic.Int64
		step := func() {
			if steps.Add(1) == int64(fatal) {
				die()
			}
		}
		s.onDial = func() error { step(); return nil }
		stop := s.lead(first, dyingStore{s.world, step})
		s.await("the leader dies or is done", func() bool {
			return first.Err() != nil || s.shown(shop).Source != "" && len(s.Snapshot().Certificate(shop).DNS.Values) == 0
		})
		died = first.Err() != nil
		stop()
		stop = s.start()
		s.awaitCertificate(nil)
		s.awaitClean()
		stop()
		die()
		if s.expectOrders(fatal); !died && fatal < 10 {
			t.Errorf("an order has only %d steps", fatal)
		}
	}
}

func TestDNSValueOfAnAbandonedOrderIsRemoved(t *testing.T) {
	s := newDNSRig(t, "")
	for name, abandon := range map[string]func(){
		"domain removed": func() { s.remove() },
		"custom certificate": func() {
			b := must(signOwn(must(newOwnCA("c", s.now())), shop, s.now()))
			var c cluster.Certificate
			b.install(&c, cluster.SourceSecret, "")
			s.secret("tls", string(c.Chain)+string(c.Key))
			s.deploy(shop, "tls")
		},
		"other directory": func() { s.set(settings.ACMEDirectory, s.ca.Directory+"/missing") },
		"no address":      func() { s.set(settings.ACMEEmail, "") },
		"no provider":     func() { s.set(settings.ACMEDNS, "") },
	} {
		t.Log(name)
		s.reset(t)
		s.stopWithValue()
		abandon()
		stop := s.start()
		s.awaitClean()
		stop()
	}
}

func TestDNSUntouchedByATestRestore(t *testing.T) {
	s := newDNSRig(t, "")
	s.stopWithValue()
	s.remove()
	n := *s.Snapshot().Node("n")
	n.Spec.Availability = swarm.NodeAvailabilityDrain
	s.commit(cluster.UpdateOf(&n))
	s.settle()
	leader := term{Keeper: s.leader, secrets: secretCache{}, jobs: map[string]*job{}}
	if leader.pass(t.Context(), nil); len(leader.jobs) > 0 {
		t.Error("a job has started")
	}
}

func TestDNSOutageContinuesTheOrderAndTheRemoval(t *testing.T) {
	s := newDNSRig(t, "")
	var down atomic.Bool
	var refused atomic.Int64
	s.stopWithValue()
	s.onDial = func() error {
		if down.Load() {
			refused.Add(1)
			return errors.New("outage")
		}
		return nil
	}
	s.ca.Intercept(func(w http.ResponseWriter, r *http.Request, pebble http.Handler) {
		if strings.HasPrefix(r.URL.Path, pebbletest.Challenge) {
			down.Store(true)
		}
		pebble.ServeHTTP(w, r)
	})
	down.Store(true)
	s.start()
	s.awaitShown(api.DomainMissing, codeDNSFailed, "outage")
	down.Store(false)
	refused.Store(0)
	s.advance(time.Minute)
	s.awaitCertificate(nil)
	s.await("a removal fails", func() bool { return refused.Load() > 0 })
	down.Store(false)
	s.await("it is repeated", func() bool { s.advance(time.Minute); return len(s.values()) == 1 })
	s.awaitClean()
	s.expectOrders(1)
}

func TestDNSWrongKeyCostsNoOrder(t *testing.T) {
	s := newDNSRig(t, "")
	s.breakKey()
	s.start()
	s.awaitShown(api.DomainMissing, codeDNSDenied, "denied")
	s.advance(time.Minute)
	s.await("a second attempt fails", func() bool { return s.Snapshot().Certificate(shop).Ordering.Outages >= 2 })
	s.expectOrders(0)
	expectWarnings := func(want int) {
		t.Helper()
		spec := slices.Collect(s.Snapshot().Services())[0].Spec
		if got := must(CheckService(s.Snapshot(), &spec, nil, s.now())); len(got) != want {
			t.Errorf("an update warns %q", got)
		}
	}
	expectWarnings(1)
	s.secret("dns", s.bind.Credentials())
	s.awaitCertificate(nil)
	expectWarnings(0)
	s.awaitShown(api.DomainValid, "", "")
}

func TestDNSWrongKeyFallsBackToHTTP(t *testing.T) {
	s := newDNSRig(t, "@ A "+node.String())
	s.records.Store([]netip.Addr{public})
	s.breakKey()
	s.start()
	s.awaitShown(api.DomainMissing, codeDNSDenied, "denied")
	s.advance(time.Minute)
	first := s.awaitCertificate(nil)
	s.awaitShown(api.DomainValid, codeDNSDenied, "at the last order, ")

	s.records.Store([]netip.Addr{elsewhere}) // as behind NAT: only the CA reaches the node
	s.advance(82 * day)
	s.awaitShown(api.DomainAtRisk, codeDNSDenied, "denied")
	s.advance(time.Minute)
	s.awaitCertificate(first)
}

func TestDNSZoneThatTheCADoesNotSee(t *testing.T) {
	s := newDNSRig(t, "")
	s.ca = s.startCA(t)
	s.reset(t)
	s.records.Store([]netip.Addr{public})
	s.start()
	s.awaitShown(api.DomainMissing, codeRefused, "TXT")
	s.awaitClean()
	s.advance(time.Minute)
	s.awaitCertificate(nil)
}

func TestDNSNamesOutsideTheZones(t *testing.T) {
	s := newRig(t)
	s.secret("dns", bindtest.Start(t, bindtest.Options{Zones: map[string]string{"other.example": ""}}).Credentials())
	s.set(settings.ACMEDNS, "rfc2136:dns")
	s.deploy(shop+","+wildcard, "")
	s.records.Store([]netip.Addr{})
	s.start()
	s.awaitShown(api.DomainPending, codeNoRecord, "no zone")
	s.await("the wildcard has no zone", func() bool { return s.shown(wildcard).Code == codeOutsideZones })
	s.records.Store([]netip.Addr{node})
	s.awaitShown(api.DomainValid, "", "")
	s.expectOrders(1)
}

// serveTXT starts an authoritative DNS server, and returns its address.
func serveTXT(t *testing.T, values func(record string) []string) string {
	started := make(chan struct{})
	server := &dns.Server{Listener: must(net.Listen("tcp", "127.0.0.1:0")), NotifyStartedFunc: func() { close(started) }}
	server.Handler = dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m, name := new(dns.Msg).SetReply(q), q.Question[0].Name
		m.Authoritative = true
		for _, v := range values(strings.TrimSuffix(name, ".")) {
			m.Answer = append(m.Answer, must(dns.NewRR(name+" TXT "+v)))
		}
		_ = w.WriteMsg(m)
	})
	go func() { _ = server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() { _ = server.Shutdown() })
	return server.Listener.Addr().String()
}

// cloudflareRig is a rig whose DNS provider is a mock of Cloudflare, at first without zones.
type cloudflareRig struct {
	*rig
	account cloudflaremock.API
	// The DNS server has the values if propagated is set, and else for as many queries as early says.
	propagated              atomic.Bool
	early, queries, clients atomic.Int64
}

func newCloudflareRig(t *testing.T) *cloudflareRig {
	s := &cloudflareRig{rig: newRig(t)}
	addr := serveTXT(t, func(record string) []string {
		if s.queries.Add(1) > s.early.Load() && !s.propagated.Load() {
			return nil
		}
		return s.account.TXT(record)
	})
	s.ca = pebbletest.Start(t, pebbletest.Options{Addr: node, HTTPPort: s.port, Lifetime: 90 * day, DNS: addr})
	s.adjust = func(k *Keeper) {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return k.net.dial(ctx, "tcp", addr) }
		k.newDNSClient = func(provider string, credentials []byte) (*acmedns.Client, error) {
			s.clients.Add(1)
			return acmedns.Network{HTTP: &s.account, Dial: dial}.New(provider, credentials)
		}
	}
	s.newCluster(t)
	s.secret("dns", cloudflaremock.Token)
	s.set(settings.ACMEDNS, "cloudflare:dns")
	return s
}

func TestDNSSlowPropagationAtCloudflare(t *testing.T) {
	s := newCloudflareRig(t)
	s.account.AddZone(shop, "active", "full")
	s.early.Store(2) // the leader sees the value at both servers, but the CA does not
	s.start()
	s.awaitShown(api.DomainMissing, codeRefused, "TXT")
	s.advance(time.Minute)
	s.awaitShown(api.DomainMissing, codeDNSFailed, "has not reached")
	s.propagated.Store(true)
	s.await("the order ends", func() bool { s.advance(time.Minute); return s.shown(shop).State == api.DomainValid })
	s.await("the value is removed", func() bool { return len(s.account.TXT("_acme-challenge."+shop)) == 0 })
	s.expectOrders(2)
	s.expectPause(time.Minute)
}

func TestDNSRateLimitIsHonored(t *testing.T) {
	c, now := &cluster.Certificate{}, time.Unix(1e9, 0)
	backOff(c, dnsProvider{}.failure(providerError{&acmedns.RateLimitError{RetryAfter: time.Hour}}, now), "", now)
	if at := attemptAt(c, nil, "other credentials"); !at.Equal(now.Add(time.Hour)) || c.Ordering.Refusals > 0 {
		t.Errorf("next attempt at %v, after %+v", at, c.Ordering)
	}
}
