package proxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/forward"
)

// originOf returns what replicas are told about a request's client, and the client's address. peer has sent the
// request. Unless it is trusted, its own claims are removed from the headers.
func (rs *routes) originOf(r *http.Request, peer netip.Addr, peerText string) (forward.Origin, netip.Addr) {
	o := forward.Origin{For: peerText, Host: r.Host, Proto: "http"}
	if r.TLS != nil {
		o.Proto = "https"
	}
	if !rs.trusts(peer) {
		for name := range r.Header {
			if isClaim(name) {
				delete(r.Header, name)
			}
		}
		return o, peer
	}
	o.Host = cmp.Or(r.Header.Get("X-Forwarded-Host"), o.Host)
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	switch strings.ToLower(strings.TrimSpace(first)) {
	case "https", "wss":
		o.Proto = "https"
	case "http", "ws":
		o.Proto = "http"
	}
	chain := strings.Join(r.Header["X-Forwarded-For"], ", ")
	if chain == "" {
		return o, peer
	}
	o.For = chain + ", " + peerText
	// Each proxy has added its own peer. What is left of the first one that is not trusted, anybody can have written.
	client := peer
	for _, hop := range slices.Backward(strings.Split(chain, ",")) {
		addr, ok := parseHop(strings.TrimSpace(hop))
		if !ok || !rs.trusts(client) {
			break
		}
		client = addr
	}
	return o, client
}

// parseHop reads an address of X-Forwarded-For. Some proxies add the port.
func parseHop(text string) (netip.Addr, bool) {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap(), true
	}
	addr, err := netip.ParseAddr(text)
	return addr.Unmap(), err == nil
}

// isClaim reports whether programs take a header for the word of their proxy. Those that get headers as variables
// cannot tell an underscore from a hyphen.
func isClaim(name string) bool {
	if strings.Contains(name, "_") {
		name = http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
	}
	return name == "Forwarded" || name == "X-Real-Ip" || strings.HasPrefix(name, "X-Forwarded-")
}
