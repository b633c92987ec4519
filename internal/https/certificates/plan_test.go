package certificates

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// files returns a user's certificate for 90 days from a time, that of its CA, and its key.
func files(from time.Time, names ...string) (leaf, issuer, key string) {
	caKey, leafKey := must(newKey()), must(newKey())
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "Own CA"}, IsCA: true, BasicConstraintsValid: true}
	template := &x509.Certificate{DNSNames: names, NotBefore: from.Add(-time.Minute), NotAfter: from.Add(90 * day)}
	sign := func(c *x509.Certificate, key crypto.Signer) string {
		return string(encodeCertificate(must(x509.CreateCertificate(rand.Reader, c, ca, key.Public(), caKey))))
	}
	old := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: must(x509.MarshalECPrivateKey(leafKey))})
	return sign(template, leafKey), sign(ca, caKey), string(old)
}

func whole(from time.Time, names ...string) string {
	leaf, issuer, key := files(from, names...)
	return leaf + issuer + key
}

func (w *world) expect(name string, state api.DomainState, code, says string) {
	w.t.Helper()
	w.settle()
	if d := w.shown(name); d.State != state || d.Code != code || !strings.Contains(d.Says, says) {
		w.t.Errorf("got %+v, want %s, %q, %q", d, state, code, says)
	}
}

func TestPrivateNamesGetCertificatesOfAConstrainedCA(t *testing.T) {
	w := newWorld(t)
	names := []string{"a.internal", "b.test", "c.localhost", "d.home.arpa", strings.Repeat("e", 63) + ".test"}
	w.deploy(strings.Join(names, ","), "")
	w.settle()
	ca, roots := w.Snapshot().Issuer(cluster.OwnIssuerID), x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Root)
	verify := func(leaf *x509.Certificate, name string) error {
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots, CurrentTime: w.now()})
		return err
	}
	for range 4 { // beyond the end of the first certificates
		for _, name := range names {
			c := w.Snapshot().Certificate(name)
			if err := verify(must(tls.X509KeyPair(c.Chain, c.Key)).Leaf, name); err != nil || c.Thumbprint != "" {
				t.Errorf("%s: %v, thumbprint %q", name, err, c.Thumbprint)
			}
		}
		w.advance(35 * day)
		w.expect(names[0], api.DomainValid, "", "")
	}
	if verify(must(signOwn(ca, "bank.example", w.now())).leaf, "bank.example") == nil {
		t.Error("the CA is good for a public name")
	}
	forAddress := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(192, 0, 2, 1)}, NotAfter: w.now().Add(day)}
	der := must(x509.CreateCertificate(rand.Reader, forAddress, must(parseLeaf(ca.Root)), must(newKey()).Public(),
		must(parseKey(ca.Key))))
	if verify(must(x509.ParseCertificate(der)), "192.0.2.1") == nil {
		t.Error("the CA is good for an address")
	}
	if text := must(json.Marshal(List(w.Snapshot(), w.now()))); bytes.Contains(text, []byte("Key")) {
		t.Errorf("the list has a key: %s", text)
	}

	w.remove()
	w.settle()
	if snap := w.Snapshot(); snap.Len(cluster.KindCertificate) > 0 || snap.Issuer(ca.ID) != ca {
		t.Error("the certificates must go, and the root that browsers have must stay")
	}
}

func TestAClockThatWasAheadLeavesNoLastingHarm(t *testing.T) {
	const name = "shop.example"
	w := newWorld(t)
	w.advance(365 * day)
	w.set(settings.ACMEEmail, "me@shop.example")
	w.deploy(name+",shop.test", "")
	w.settle()
	c := *w.Snapshot().Certificate(name)
	recordPrecheck(&c, problem{Code: codeNoRecord}, w.now())
	applyRenewalInfo(&c, nil, w.now())
	backOff(&c, failure{problem: problem{Code: codeUnreachable}}, "", w.now())
	w.commit(cluster.UpdateOf(&c))

	w.advance(-365 * day)
	w.settle()
	snap := w.Snapshot()
	after := snap.Certificate(name)
	if at := later(attemptAt(after, nil, ""), after.AskAt); at.After(w.now().Add(precheckDelay)) {
		t.Errorf("the CA is not asked before %v", at)
	}
	opts := x509.VerifyOptions{Roots: x509.NewCertPool()}
	opts.Roots.AppendCertsFromPEM(snap.Issuer(cluster.OwnIssuerID).Root)
	if _, err := must(parseLeaf(snap.Certificate("shop.test").Chain)).Verify(opts); err != nil {
		t.Error(err)
	}
}

func TestBundlesInAnyUsualForm(t *testing.T) {
	leaf, issuer, key := files(time.Now(), "shop.example")
	_, _, otherKey := files(time.Now())
	for name, text := range map[string]string{
		"key first":           key + leaf + issuer,
		"chain reversed":      issuer + key + leaf,
		"twice":               leaf + leaf + issuer + issuer + key,
		"Windows":             "\ufeff" + strings.ReplaceAll(leaf+issuer+key, "\n", "\r\n"),
		"no final newlines":   strings.TrimSpace(leaf) + strings.TrimSpace(issuer) + strings.TrimSpace(key),
		"indented, with text": "Bag Attributes\n  " + strings.ReplaceAll(leaf+issuer+key, "\n", "\n  "),
	} {
		if b, err := parseBundle([]byte(text)); err != nil || string(b.chain) != leaf+issuer {
			t.Errorf("%s: %v", name, err)
		}
	}
	for want, text := range map[string]string{
		"no PEM private key": leaf,
		"no PEM certificate": key,
		"matches none":       leaf + issuer + otherKey,
		"encrypted":          leaf + strings.ReplaceAll(key, "EC PRIVATE", "ENCRYPTED PRIVATE"),
		"damaged":            strings.ReplaceAll(key, "EC PRIVATE KEY", "CERTIFICATE") + key,
	} {
		if _, err := parseBundle([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzParseBundle(f *testing.F) {
	f.Add([]byte(whole(time.Now(), "shop.example")))
	f.Fuzz(func(t *testing.T, text []byte) {
		if b, err := parseBundle(text); err == nil {
			if again, err := parseBundle(slices.Concat(b.key, b.chain)); err != nil || !again.leaf.Equal(b.leaf) {
				t.Errorf("the result does not read the same: %v", err)
			}
		}
	})
}

func TestCertificatesFromSecrets(t *testing.T) {
	const shop = "shop.a.example"
	w := newWorld(t)
	w.deploy(shop+",a.example,shop.test", "tls")
	w.expect(shop, api.DomainMissing, codeNoSecret, "no secret tls")

	w.secret("app_tls", whole(w.now(), "*.a.example"))
	w.expect(shop, api.DomainValid, "", "")
	w.expect("a.example", api.DomainMissing, codeNotCovered, "does not cover a.example (it is for *.a.example)")
	w.expect("shop.test", api.DomainValid, "", "")
	if hint := w.shown("a.example").Cure; !strings.Contains(hint, "secret create NEW") {
		t.Errorf("the certificate of the other name is to be overwritten: %s", hint)
	}
	if users := Users(w.Snapshot(), "app_tls"); !slices.Equal(users, []string{"shop"}) {
		t.Errorf("the secret is used by %v", users)
	}

	w.set(settings.ACMEEmail, "me@a.example")
	w.expect("a.example", api.DomainPending, codeNotCovered, "one is ordered instead")
	first := w.Snapshot().Certificate(shop)
	for says, content := range map[string]string{
		"has no PEM certificate": "text", "expired on": whole(w.now().Add(-91*day), shop),
		"not valid before": whole(w.now().Add(day), shop),
	} {
		w.secret("app_tls", content)
		w.expect(shop, api.DomainAtRisk, codeBadSecret, says)
		if c := w.Snapshot().Certificate(shop); !bytes.Equal(c.Chain, first.Chain) || c.Thumbprint != "" {
			t.Errorf("%s: the certificate is replaced, or another is ordered", says)
		}
	}

	w.secret("app_tls", whole(w.now(), shop))
	w.expect(shop, api.DomainValid, "", "")
	if bytes.Equal(w.Snapshot().Certificate(shop).Chain, first.Chain) {
		t.Error("new content has no effect")
	}
	w.advance(75 * day)
	w.expect(shop, api.DomainAtRisk, codeExpiresSoon, "secret app_tls expires on")
	w.advance(16 * day)
	w.expect(shop, api.DomainExpired, codeBadSecret, "expired on")

	w.remove()
	w.settle()
	for c := range w.Snapshot().Certificates() {
		if c.Key != nil {
			t.Errorf("the user's key of %s outlasts the service", c.Name)
		}
	}
}

func TestSecretsAreCheckedBeforeTheyAreUsed(t *testing.T) {
	w := newWorld(t)
	w.secret("text", "text")
	w.secret("other", whole(w.now(), "other.example"))
	w.secret("tls", whole(w.now(), "shop.example"))
	for secrets, want := range map[string]string{
		"gone":  "[] there is no secret gone",
		"text":  "[] secret text has no PEM certificate",
		"other": "[the certificate in secret other does not cover shop.example",

		"other,tls": "[] <nil>",
	} {
		spec := w.deploy("shop.example", secrets).Spec
		if got := fmt.Sprintln(CheckService(w.Snapshot(), &spec, nil, w.now())); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s", secrets, got)
		}
		if _, err := CheckService(w.Snapshot(), &spec, spec.Labels, w.now()); err != nil {
			t.Errorf("%s holds up other changes: %v", secrets, err)
		}
	}
	w.deploy("shop.example", "tls")
	for content, want := range map[string]string{
		"text":                          "[] service shop takes its certificate from secret tls",
		whole(w.now(), "shop.example"):  "[] <nil>",
		whole(w.now(), "other.example"): "[the certificate in secret tls does not cover",
	} {
		got := fmt.Sprintln(CheckContent(w.Snapshot(), w.version("tls", content), w.now()))
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNoAdviceOverwritesASecretThatIsNoCertificate(t *testing.T) {
	w := newWorld(t)
	w.secret("password", "text")
	_, err := CheckService(w.Snapshot(), &w.deploy("shop.example", "password").Spec, nil, w.now())
	w.settle()
	for _, advice := range []string{fmt.Sprint(err), w.shown("shop.example").Cure} {
		if strings.Contains(advice, "secret update") || !strings.Contains(advice, "secret create NEW") {
			t.Error(advice)
		}
	}
}

func TestPrivateNamesBesideAnOwnCertificate(t *testing.T) {
	w := newWorld(t)
	w.secret("tls", whole(w.now(), "*.own.example", "had.test"))
	for domains, want := range map[string]int{"shop.test": 1, "shop.test,a.own.example": 0} {
		if got := must(CheckService(w.Snapshot(), &w.deploy(domains, "tls").Spec, nil, w.now())); len(got) != want {
			t.Errorf("%s: %q", domains, got)
		}
	}
	w.deploy("shop.test,had.test,a.own.example", "tls")
	w.settle()
	got := must(CheckContent(w.Snapshot(), w.version("tls", whole(w.now(), "*.own.example")), w.now()))
	if len(got) != 1 || !strings.Contains(got[0], "does not cover had.test") {
		t.Errorf("a name loses its certificate: %q", got)
	}
}

func TestNamesThatNoPublicCASigns(t *testing.T) {
	w := newWorld(t)
	w.deploy("shop.lan", "")
	w.expect("shop.lan", api.DomainMissing, codeNoEmail, "public CAs do not")
}

func TestUnusedNamesAreBounded(t *testing.T) {
	w := newWorld(t)
	w.set(settings.ACMEEmail, "me@a.example")
	for round := range 3 {
		var names []string
		for i := range 80 {
			names = append(names, fmt.Sprintf("n%d.r%d.example", i, round))
		}
		w.deploy(strings.Join(names, ","), "")
		w.settle()
		w.advance(time.Hour)
	}
	w.remove()
	w.settle()
	if snap := w.Snapshot(); snap.Len(cluster.KindCertificate) != maxUnused || snap.Certificate("n79.r1.example") == nil {
		t.Errorf("%d names are kept, or not the latest", snap.Len(cluster.KindCertificate))
	}
	w.advance(keepUnused + day)
	if changes, err := plan(w.Snapshot(), secretCache{}, w.now(), 0); len(changes) > 0 || err != nil {
		t.Errorf("%d names expire before the clock is trusted: %v", len(changes), err)
	}
	if w.settle(); w.Snapshot().Len(cluster.KindCertificate) > 0 {
		t.Error("names are kept for ever")
	}
}

type countingStore struct {
	*world
	reads chan struct{}
}

func (s countingStore) Snapshot() *cluster.Snapshot {
	s.reads <- struct{}{}
	return s.world.Snapshot()
}

func TestAClusterWithoutDomainsCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store := countingStore{w, make(chan struct{}, 1000)}
		go NewKeeper(store, slog.New(slog.DiscardHandler)).Run(t.Context(), nil)
		synctest.Wait()
		reads := len(store.reads)
		time.Sleep(time.Hour)
		if len(store.reads) != reads || w.Snapshot().Index() != 1 {
			t.Error("the keeper works")
		}
	})
}

func TestTheTrialOfABackupOrdersNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := *w.Snapshot().Node("n")
		n.Spec.Availability = swarm.NodeAvailabilityDrain
		w.commit(cluster.UpdateOf(&n))
		w.set(settings.ACMEDirectory, "https://localhost:0")
		w.set(settings.ACMEEmail, "me@shop.example")
		w.deploy("shop.example", "")
		go NewKeeper(w, slog.New(slog.DiscardHandler)).Run(t.Context(), func(context.Context) {
			t.Error("an order begins")
			<-t.Context().Done()
		})
		time.Sleep(time.Hour)
		w.expect("shop.example", api.DomainMissing, codeHeldBack, "all nodes are drained")
	})
}

func TestOrdersFromTheFutureCountAsPlacedNow(t *testing.T) {
	w := newWorld(t)
	w.set(settings.ACMEEmail, "me@a.example")
	w.deploy("a.example", "")
	w.settle()
	future := w.now().Add(100 * day)
	account := *w.Snapshot().Issuer(settingsOf(w.Snapshot()).accountID())
	for range maxOrders {
		account.Orders = append(account.Orders, future)
	}
	c := *w.Snapshot().Certificate("a.example")
	for range maxIssued {
		c.Issued = append(c.Issued, cluster.Issuance{Directory: c.Ordering.Directory, Time: future})
	}
	w.commit(cluster.UpdateOf(&account), cluster.UpdateOf(&c))
	w.settle()
	at := allowedAt(w.Snapshot().Certificate(c.Name), w.Snapshot().Issuer(account.ID))
	if !at.After(w.now()) || at.After(w.now().Add(issuedPause)) {
		t.Errorf("the next order is allowed at %v", at)
	}
}
