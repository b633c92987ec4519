package certificates

import (
	"bytes"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// issue ends the order of a name with a certificate for 90 days.
func (w *world) issue(name string) {
	c := *w.Snapshot().Certificate(name)
	recordIssued(&c, must(parseBundle([]byte(whole(w.now(), name)))), w.now())
	w.commit(cluster.UpdateOf(&c))
}

func TestNewNamesShareTheCertificateOfTheirWildcard(t *testing.T) {
	const star, old, preview = "*.example.com", "old.example.com", "preview.example.com"
	isOrdered := func(w *world, name string) bool {
		w.settle()
		c := w.Snapshot().Certificate(name)
		return c.Thumbprint != "" && !w.now().Before(wantedAt(c))
	}
	expectShared := func(w *world) {
		w.t.Helper()
		w.expect(preview, api.DomainValid, "", "")
		own, shared := w.Snapshot().Certificate(preview), w.Snapshot().Certificate(star)
		if isOrdered(w, preview) || !bytes.Equal(own.Chain, shared.Chain) || !bytes.Equal(own.Key, shared.Key) {
			w.t.Fatal("the name does not share the wildcard's certificate")
		}
	}
	for name, lose := range map[string]func(*world){
		"removed":     func(w *world) { w.deploy(preview, "") },
		"not renewed": func(w *world) { w.advance(76 * day) },
		"no provider": func(w *world) { w.set(settings.ACMEDNS, "") },
		"another CA":  func(w *world) { w.set(settings.ACMEDirectory, "https://other.test/dir") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.secret("dns", "token")
			w.set(settings.ACMEEmail, "me@example.com")
			w.set(settings.ACMEDNS, "cloudflare:dns")
			if w.deploy(star+","+old, ""); !isOrdered(w, old) {
				t.Fatal("a name waits for a wildcard without a certificate")
			}
			w.issue(old)
			w.issue(star)
			w.deploy(star+","+old+","+preview+",a."+preview, "")
			expectShared(w)

			w.advance(61 * day) // the renewals are due
			expectShared(w)
			if !isOrdered(w, old) || !isOrdered(w, "a."+preview) {
				t.Error("a name with its own certificate, or outside the wildcard, is not ordered")
			}
			w.issue(star)
			expectShared(w)

			if lose(w); !isOrdered(w, preview) {
				t.Fatal("the name gets no certificate of its own")
			}
			w.expect(preview, api.DomainValid, "", "") // it still has the copy
			if w.issue(preview); isOrdered(w, preview) || !fromThisCA(w.Snapshot().Certificate(preview)) {
				t.Error("the name does not keep its own certificate")
			}
		})
	}
}
