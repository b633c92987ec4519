package metrics

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
)

// This file has the Prometheus metrics of the reverse proxy and of its domains' TLS certificates. A series (view.go) is
// read from the node's state, a View, on each scrape. Predecessors are replaced proxy processes that still have
// connections.

// ofProxy returns the reader of a series that nodes have only while there are domains.
func ofProxy(read func(proxyhost.Status) float64) func(*View, emit) {
	return func(v *View, emit emit) {
		if v.Proxy.Wanted {
			emit(read(v.Proxy))
		}
	}
}

func proxyUp(st proxyhost.Status) float64           { return indicator(st.PID != 0) }
func proxyRestarts(st proxyhost.Status) float64     { return float64(st.Restarts) }
func proxyPredecessors(st proxyhost.Status) float64 { return float64(st.Predecessors) }

var domainSeries = []series{
	{
		group: "Cluster", name: "miniswarm_domain_state", labels: []string{"domain", "state"},
		help: "1 for the state of a name's certificate: valid, pending, at-risk, missing or expired.",
		read: leader(func(l *Leader, emit emit) {
			for _, d := range certificates.Names(l.Snapshot, time.Now()) {
				emit(1, d.Name, string(d.State))
			}
		}),
	},
	{
		group: "Cluster", name: "miniswarm_domain_certificate_expiry_timestamp_seconds", labels: []string{"domain"},
		help: "When the certificate of a name expires. Absent if it has none.",
		read: leader(func(l *Leader, emit emit) {
			for _, d := range certificates.Names(l.Snapshot, time.Now()) {
				if !d.Expires.IsZero() {
					emit(float64(d.Expires.Unix()), d.Name)
				}
			}
		}),
	},
}
