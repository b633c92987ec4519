package certificates

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

var epoch = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func ordered(lifetime time.Duration) *cluster.Certificate {
	return &cluster.Certificate{
		Source: cluster.SourceACME, Origin: "ca", Ordering: cluster.Ordering{Directory: "ca"},
		NotBefore: epoch, NotAfter: epoch.Add(lifetime),
	}
}

func TestRenewalFollowsTheSuggestionElseTheLifetime(t *testing.T) {
	for _, test := range []struct{ lifetime, suggested, want time.Duration }{
		{90 * day, 0, 60 * day}, {45 * day, 0, 30 * day}, {160 * time.Hour, 0, 80 * time.Hour},
		{90 * day, 2 * day, 2 * day}, {90 * day, 70 * day, 70 * day}, {90 * day, 100 * day, 81 * day},
	} {
		c, info := ordered(test.lifetime), &acme.RenewalInfo{}
		if at := epoch.Add(test.suggested); test.suggested > 0 {
			info.SuggestedWindow.Start, info.SelectedTime, info.SuggestedWindow.End = at.Add(-day), at, at.Add(day)
		}
		for range 2 { // the same window keeps its time
			applyRenewalInfo(c, info, epoch)
			info.SelectedTime = info.SuggestedWindow.Start
		}
		if got := wantedAt(c).Sub(epoch); got != test.want || c.AskAt.Sub(epoch) > 12*time.Hour {
			t.Errorf("%+v: renews after %v, asks at %v", test, got, c.AskAt)
		}
	}
}

// The limits are Let's Encrypt's, and the records change all the time.
func TestRefusalsStayBelowTheLimits(t *testing.T) {
	for _, c := range []*cluster.Certificate{{}, ordered(day), ordered(30 * day)} {
		var times []time.Time
		for now := epoch; now.Sub(epoch) < 180*day; now = attemptAt(c, nil, "new") {
			backOff(c, failure{problem: problem{Code: codeRefused}}, "old", now)
			if times = append(times, now); len(times) >= 5 && now.Sub(times[len(times)-5]) <= time.Hour {
				t.Fatalf("five refusals in the hour before %v", now)
			}
			if c.Ordering.RetryAt.Before(c.Ordering.Earliest) {
				t.Fatalf("the usual pause is the shorter one: %+v", c.Ordering)
			}
		}
		if len(times) > 800 {
			t.Errorf("%d refusals in a row", len(times))
		}
	}
}

func TestPausesAfterFailures(t *testing.T) {
	pauses := func(c *cluster.Certificate, f failure) (all []time.Duration) {
		for now := epoch; len(all) < 5; now = now.Add(all[len(all)-1]) {
			backOff(c, f, "", now)
			all = append(all, attemptAt(c, nil, "").Sub(now))
		}
		return all
	}
	of := func(code string) failure { return failure{problem: problem{Code: code}} }
	for want, got := range map[string][]time.Duration{
		"[1m0s 10m0s 1h40m0s 24h0m0s 24h0m0s]": pauses(&cluster.Certificate{}, of(codeRefused)),
		"[1m0s 10m0s 1h0m0s 55m0s 31m15s]":     pauses(ordered(251*time.Minute), of(codeRefused)),
		"[15s 30s 1m0s 2m0s 4m0s]":             pauses(&cluster.Certificate{}, of(codeUnreachable)),
		"[1h0m0s 1h0m0s 1h0m0s 1h0m0s 1h0m0s]": pauses(ordered(time.Hour), of(codeRateLimited)),
	} {
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

// An order that is given up may have cost a certificate.
func TestAnOrderAfterALongOutageGetsSeveralAttempts(t *testing.T) {
	c, givenUp := &cluster.Certificate{}, 0
	for range 3 * maxOutages {
		c.Ordering.Key = []byte("key")
		if backOff(c, failure{problem: problem{Code: codeUnreachable}}, "", epoch); c.Ordering.Key == nil {
			givenUp++
		}
	}
	if givenUp != 3 {
		t.Errorf("%d orders are given up", givenUp)
	}
}

// A new leader takes another digest for changed records, and so for a reason to try again.
func TestInputsAreTheSameInEachProcess(t *testing.T) {
	addrs := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
	const want = "false [192.0.2.1 2001:db8::1] [2001:db8::1]"
	if got := fmt.Sprint(precheckResult{addrs: addrs, unreachable: addrs[1:]}); got != want {
		t.Errorf("the digest is made of %s", got)
	}
}

func TestTheEmailAddressStaysOutOfMessages(t *testing.T) {
	j := &job{Keeper: &Keeper{}, settings: acmeSettings{email: "Me@shop.example"}}
	ca := j.connect()
	ca.status = http.StatusBadRequest
	f := ca.failure(accountError{acme.Problem{Detail: `contact email "me@shop.example" is invalid`}}, 0)
	if f.Says != `the CA rejected the account: contact email "ADDRESS" is invalid` {
		t.Errorf("got %s", f.Says)
	}
}

func TestOrdersStayBelowTheLimits(t *testing.T) {
	// issuedInAWeek counts the certificates if each is replaced as early as is allowed.
	issuedInAWeek := func(lifetime time.Duration) (n int) {
		c := ordered(lifetime)
		for now := epoch; now.Sub(epoch) < week; now, n = later(now.Add(time.Minute), allowedAt(c, nil)), n+1 {
			c.NotBefore, c.NotAfter = now, now.Add(lifetime)
			c.Issued = append(c.Issued, cluster.Issuance{Directory: "ca", Time: now})
		}
		return n
	}
	if long, short := issuedInAWeek(90*day), issuedInAWeek(day); long != 4 || short != 16 {
		t.Errorf("%d and %d certificates", long, short)
	}
	account := &cluster.Issuer{}
	for range maxOrders {
		account.Orders = append(account.Orders, epoch)
	}
	if at := attemptAt(&cluster.Certificate{}, account, ""); !at.Equal(epoch.Add(ordersPeriod)) {
		t.Errorf("a busy account orders at %v", at)
	}
}

// Nothing is dialed here: the function behind the check only records its calls.
func TestNoTestReachesAPublicCA(t *testing.T) {
	var dialed []string
	n := newNetwork(network{dial: func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		return nil, net.ErrClosed
	}})
	j := &job{Keeper: &Keeper{net: n, now: time.Now}, settings: acmeSettings{directory: settings.ACMEDirectory.Default}}
	if _, err := j.connect().transport.DialContext(t.Context(), "tcp", "ca.example:443"); !errors.Is(err, errLocalOnly) {
		t.Errorf("got %v", err)
	}
	for _, addr := range []string{"192.0.2.1", "2001:db8::1", "127.0.0.1", "10.213.0.1"} {
		n.servesChallenge(t.Context(), netip.MustParseAddr(addr), "shop.example", "")
	}
	if got := fmt.Sprint(dialed); got != "[127.0.0.1:80 10.213.0.1:80]" || n.proxy != nil {
		t.Errorf("dialed %s, or an HTTP proxy could", got)
	}
}

func TestPausesFromAClockThatWasAhead(t *testing.T) {
	for _, code := range []string{codeRefused, codeUnreachable, codeRateLimited} {
		for _, lead := range []time.Duration{0, 12 * time.Hour, week} {
			c, then := &cluster.Certificate{}, epoch.Add(lead)
			c.Ordering.Doubted = then
			applyRenewalInfo(c, nil, then)
			backOff(c, failure{problem: problem{Code: code}, retryAfter: then.Add(week)}, "", then)
			forgetFuture(c, epoch)
			for i, at := range []time.Time{c.AskAt, c.Ordering.RetryAt, c.Ordering.Earliest, c.Ordering.Doubted} {
				if at.IsZero() != (lead > 0) {
					t.Errorf("%s, %v ahead: time %d is %v", code, lead, i, at)
				}
			}
		}
	}
}
