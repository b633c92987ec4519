package proxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file derives the forwarded headers, such as X-Forwarded-For. It accepts incoming ones only from trusted proxies.

// originOf returns what replicas are told about a request's client, and the client's address. peer has sent the
// request. Unless it is trusted, its own claims are removed from the headers.
func (rs *routes) originOf(r *http.Request, peer netip.Addr, peerText string) (upstream.Origin, netip.Addr) {
	o := upstream.Origin{For: peerText, Host: r.Host, Proto: "http", RealIP: peerText}
	if r.TLS != nil {
		o.Proto = "https"
	}
	trusted := rs.trusts(peer)
	removeUntrustedHeaders(r.Header, trusted)
	if !trusted {
		o.Port = portOf(o)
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
	o.Port = cmp.Or(r.Header.Get("X-Forwarded-Port"), portOf(o))
	chain := strings.Join(r.Header["X-Forwarded-For"], ", ")
	if chain == "" {
		// Some balancers send only this header. One that passes on a client's would pass on its X-Forwarded-For too.
		if named := r.Header["X-Real-Ip"]; len(named) > 0 {
			if addr, ok := parseHop(named[len(named)-1]); ok {
				o.RealIP = addr.WithZone("").String()
			}
		}
		return o, peer
	}
	o.For = chain + ", " + peerText
	// Each proxy has added its own peer. Entries to the left of the nearest untrusted address may be forged.
	client := peer
	for _, hop := range slices.Backward(strings.Split(chain, ",")) {
		addr, ok := parseHop(strings.TrimSpace(hop))
		if !ok || !rs.trusts(client) {
			break
		}
		client = addr
	}
	o.RealIP = client.WithZone("").String()
	// A balancer that maintains X-Forwarded-For may have passed on the client's other headers unread.
	for _, name := range addressHeaders {
		if r.Header[name] != nil {
			r.Header.Set(name, o.RealIP)
		}
	}
	return o, client
}

// portOf returns the port that the client has asked for. A router may have forwarded it to ours.
func portOf(o upstream.Origin) string {
	if port := (&url.URL{Host: o.Host}).Port(); port != "" {
		return port
	}
	if o.Proto == "https" {
		return "443"
	}
	return "80"
}

// parseHop reads an address of X-Forwarded-For. Some proxies add the port.
func parseHop(text string) (netip.Addr, bool) {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap(), true
	}
	addr, err := netip.ParseAddr(text)
	return addr.Unmap(), err == nil
}

// addressHeaders are those besides X-Forwarded-For in which programs look for the client's address.
var addressHeaders = []string{
	"X-Real-Ip", "Client-Ip", "X-Client-Ip", "True-Client-Ip", "X-Cluster-Client-Ip", "Cf-Connecting-Ip",
	"Fastly-Client-Ip",
}

// removeUntrustedHeaders removes the headers that applications assume their proxy has set, except those that a trusted
// peer may have set. Few balancers look at Forwarded, so it is the client's. Programs that get headers as variables
// cannot tell an underscore from a hyphen, but balancers can.
func removeUntrustedHeaders(h http.Header, trusted bool) {
	for name := range h {
		read := name
		if strings.Contains(name, "_") {
			read = http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
		}
		claim := strings.HasPrefix(read, "X-Forwarded-") || slices.Contains(addressHeaders, read)
		if read == "Forwarded" || claim && (!trusted || read != name) {
			delete(h, name)
		}
	}
}
