package identity

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// The clock goes back by a year. Either time may be the right one, so the replacement is valid at both for a week.
func TestRenewerReplacesACertificateFromTheFuture(t *testing.T) {
	for name, failFor := range map[string]time.Duration{"idle": 0, "in a long backoff": 90 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAuthority(t)
				c := &clock{offset: year}
				ca := must(LoadCA(a.c.RootCA, a.c.RootCAKey, CAConfig{Now: c.now}))
				old := must(Bootstrap(ca, a.store, testIdentity, 0))
				if failFor > 0 {
					c.shift(DefaultValidity * 9 / 10)
				}
				back := time.Now().Add(failFor)
				r := must(NewRenewer(RenewerConfig{Store: a.store, Now: c.now,
					Request: func(ctx context.Context, csr []byte) (IssueResponse, error) {
						if time.Now().Before(back) {
							return IssueResponse{}, ErrUnreachable
						}
						cert, err := a.Sign(ctx, a.c, csr, testIdentity, a.store.Current().Period())
						return IssueResponse{Certificate: string(cert)}, err
					}}))
				go func() { _ = r.Run(t.Context()) }()
				time.Sleep(failFor + time.Second)
				c.shift(-time.Until(c.now()))
				time.Sleep(clockCheck)
				synctest.Wait()
				fresh := a.store.Current()
				if err := errors.Join(fresh.CheckTime(c.now()), fresh.CheckTime(old.leaf.NotAfter)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(provisionalFor)
				if got := a.store.Current(); got.provisional() || got.leaf.NotAfter.After(c.now().Add(DefaultValidity)) {
					t.Errorf("after a week the certificate is still valid until %s", got.leaf.NotAfter)
				}
			})
		})
	}
}

// periodRecorder is an issuer that records the period in each request.
type periodRecorder struct {
	Issuer
	got chan Period
}

func (p periodRecorder) Issue(ctx context.Context, r IssueRequest, peer *Identity, addr string) (IssueResponse, error) {
	p.got <- r.Current
	return p.Issuer.Issue(ctx, r, peer, addr)
}

func TestCertificateFromTheFutureAllowsOnlyItsRenewal(t *testing.T) {
	tc := newTestCluster(t, year) // the root is created while the clock is ahead, too
	worker := tc.join(Worker)
	stranger := newTestCluster(t, year).join(Worker)
	tc.clock.shift(-year)
	must(Bootstrap(tc.ca, tc.store, tc.store.Current().Identity, 0))
	issuer := periodRecorder{tc, make(chan Period, 3)}
	addr := tc.serve(tc.store, issuer)
	client := NewClient(ClientConfig{})
	_, csr, err := NewRequest()
	if err != nil {
		t.Fatal(err)
	}

	renewing := ClientTLS(worker, Manager, "", RenewProtocol, "http/1.1")
	own := worker.Current()
	wish := Period{time.Now().Add(year), time.Now().Add(10 * year)}
	req := IssueRequest{CSR: string(csr), NodeID: own.Identity.NodeID, Current: wish}
	if _, err := client.post(t.Context(), addr, renewing, req); err != nil {
		t.Fatalf("renewal: %v", err)
	}
	if got := <-issuer.got; !got.NotAfter.Equal(own.leaf.NotAfter) {
		t.Errorf("the issuer got %v instead of the certificate's period", got)
	}
	join := IssueRequest{CSR: string(csr), Token: tc.tokens.Worker, Current: wish}
	must(client.post(t.Context(), addr, client.anonymousTLS(), join))
	if got := <-issuer.got; got != (Period{}) {
		t.Errorf("a joining node chose the period %v", got)
	}

	for _, protocols := range [][]string{{"http/1.1"}, renewing.NextProtos} {
		conf := ClientTLS(worker, Manager, "", protocols...)
		if _, err := client.exchange(t.Context(), addr, conf, http.MethodGet, "/any", nil); err == nil {
			t.Errorf("another request was accepted with %v", protocols)
		}
	}
	foreign := ClientTLS(stranger, Manager, "", renewing.NextProtos...)
	foreign.VerifyConnection = nil
	_, err = client.post(t.Context(), addr, foreign, req)
	if statusOf(err) != http.StatusForbidden || len(issuer.got) > 0 {
		t.Errorf("renewal with a certificate of another root: %v", err)
	}
	tc.change(func() { tc.removed[req.NodeID] = true })
	if _, err := client.post(t.Context(), addr, renewing, req); !errors.Is(err, ErrRemoved) {
		t.Errorf("renewal of a removed node: %v", err)
	}
}
