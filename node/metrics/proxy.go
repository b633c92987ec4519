package metrics

import "github.com/miniswarm/miniswarm/internal/https/proxyhost"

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
