package ui

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// certificateView is the TLS certificate of a domain, as "miniswarm domain ls" shows it. Says describes a problem, and
// Cure is the hint for it.
type certificateView struct {
	Name    string          `json:"name"`
	State   api.DomainState `json:"state"`
	Issuer  string          `json:"issuer,omitempty"`
	Expires string          `json:"expires,omitempty"`
	Says    string          `json:"says,omitempty"`
	Cure    string          `json:"cure,omitempty"`
}

// addCertificates asks a live cluster for its certificates, and adds them to the web UI's response about the current
// load. m is the cluster at the latest step of the timeline, and may be nil.
func (l *Live) addCertificates(ctx context.Context, m *moment, to *load) {
	if m == nil || !hasDomains(m.snap) {
		return
	}
	list, err := read[api.DomainList](ctx, l, api.Domains.Path())
	if err != nil {
		to.Problems = append(to.Problems, problem{Text: "the state of certificates is unknown: " + plainText(err)})
		return
	}
	to.Certificates = map[string][]certificateView{}
	seen := map[[2]string]bool{}
	for _, d := range list.Domains {
		if seen[[2]string{d.ServiceID, d.Name}] { // under another path
			continue
		}
		seen[[2]string{d.ServiceID, d.Name}] = true
		v := certificateView{Name: d.Name, State: d.State, Issuer: d.Issuer, Says: d.Says, Cure: d.Cure}
		if !d.Expires.IsZero() {
			v.Expires = d.Expires.Local().Format(time.DateOnly)
		}
		to.Certificates[d.ServiceID] = append(to.Certificates[d.ServiceID], v)
	}
}

func hasDomains(snap *cluster.Snapshot) bool {
	for s := range snap.Services() {
		if cluster.HasDomain(s.Spec.Labels) {
			return true
		}
	}
	return false
}
