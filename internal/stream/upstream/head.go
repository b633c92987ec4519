package upstream

import (
	"iter"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// This file writes the head of a request (its first line and headers) for a backend, and filters hop-by-hop headers.

// Origin is what a backend is told about the client, in X-Forwarded-For, X-Forwarded-Host and X-Forwarded-Proto. These
// replace the request's own, as do X-Real-IP and X-Forwarded-Port if their fields are set.
type Origin struct{ For, Host, Proto, RealIP, Port string }

// isForgedBy reports whether a trailer could override the origin at a backend that merges trailers into the headers.
func (o Origin) isForgedBy(name string, _ []string) bool {
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	return o.RealIP != "" && (name == "x-real-ip" || strings.HasPrefix(name, "x-forwarded-"))
}

// wellFormed reports whether the first line and the host of a request can be written in HTTP/1.1. net/http checks the
// other headers, but HTTP/2 lets spaces through here, which a backend would read as another request line.
func wellFormed(r *http.Request) bool {
	return httpguts.ValidHeaderFieldName(r.Method) && r.Method != http.MethodConnect && r.URL.Opaque == "" &&
		!strings.Contains(r.URL.RawQuery, " ") && httpguts.ValidHostHeader(r.Host)
}

// isHopByHop reports whether a header concerns only the connection on which it came. connection is the header of that
// name, which can list more.
func isHopByHop(name string, connection []string) bool {
	switch name {
	case "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade":
		return true
	}
	return httpguts.HeaderValuesContainsToken(connection, name)
}

// upgradeOf returns the protocol to which a message wants to switch, or "".
func upgradeOf(h http.Header) string {
	if !httpguts.HeaderValuesContainsToken(h["Connection"], "Upgrade") {
		return ""
	}
	return h.Get("Upgrade")
}

// headers yields the headers for the backend, without those that frame the request.
func (q *Request) headers() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		o, connection := q.options.Origin, q.in.Header["Connection"]
		for name, values := range q.in.Header {
			switch name {
			case "Host", "Content-Length", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto":
				continue
			case "Expect": // net/http has answered it, or will
				continue
			}
			isReplaced := name == "X-Real-Ip" && o.RealIP != "" || name == "X-Forwarded-Prefix" && q.Prefix != "" ||
				name == "X-Forwarded-Port" && o.Port != ""
			if isReplaced || isHopByHop(name, connection) {
				continue
			}
			for _, value := range values {
				if !yield(name, value) {
					return
				}
			}
		}
		if o.RealIP != "" && !yield("X-Real-Ip", o.RealIP) {
			return
		}
		if o.Port != "" && !yield("X-Forwarded-Port", o.Port) {
			return
		}
		if q.Prefix != "" && !yield("X-Forwarded-Prefix", q.Prefix) {
			return
		}
		if yield("X-Forwarded-For", o.For) && yield("X-Forwarded-Host", o.Host) &&
			yield("X-Forwarded-Proto", o.Proto) && httpguts.HeaderValuesContainsToken(q.in.Header["Te"], "trailers") {
			yield("Te", "trailers")
		}
	}
}

// appendHead appends the head of the request in HTTP/1.1.
func (q *Request) appendHead(b []byte, host string) []byte {
	r := q.in
	b = append(append(append(b, r.Method...), ' '), target(q.url())...)
	b = appendField(append(b, " HTTP/1.1\r\n"...), "Host", host)
	for name, value := range q.headers() {
		b = appendField(b, name, value)
	}
	if q.upgrade != "" {
		b = appendField(appendField(b, "Connection", "Upgrade"), "Upgrade", q.upgrade)
	} else if q.Last {
		b = appendField(b, "Connection", "close")
	}
	switch {
	case r.ContentLength < 0:
		b = appendField(b, "Transfer-Encoding", "chunked")
		if len(r.Trailer) > 0 {
			b = appendField(b, "Trailer", namesOf(r.Trailer))
		}
	case r.ContentLength > 0 || !safeMethod(r.Method):
		b = append(strconv.AppendInt(append(b, "Content-Length: "...), r.ContentLength, 10), "\r\n"...)
	}
	return append(b, "\r\n"...)
}

func appendField(b []byte, name, value string) []byte {
	return append(append(append(append(b, name...), ": "...), value...), "\r\n"...)
}

func namesOf(h http.Header) string { return strings.Join(slices.Sorted(maps.Keys(h)), ", ") }

// copyHeaders adds the headers of a response that are meant for the client.
func copyHeaders(to, from http.Header) {
	connection := from["Connection"]
	for name, values := range from {
		if !isHopByHop(name, connection) {
			to[name] = values
		}
	}
}

// safeMethod reports whether requests with this method have no side effects, so that they can be repeated.
func safeMethod(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	default:
		return false
	}
}
