package outcome

// This file classifies the status of a probe, a test request to a domain, and decides whether it has become worse after
// an update.

// A status is the HTTP status that an application has sent, or one of these. The values are stored.
const (
	// GRPC is the response of a server that speaks only gRPC.
	GRPC = 1
	// NoServerError stands for every status below 500 at a published port. The probe does not know the host name that
	// visitors use, so a 4xx status proves nothing.
	NoServerError = 2
	// NoResponse means that the request was sent, and timed out.
	NoResponse = 0
	// NotProbed means that no node could send the request.
	NotProbed = -1
	// NoConnection means that no replica accepted a connection and kept it open.
	NoConnection = -2
	// RedirectLoop means that the redirects did not end.
	RedirectLoop = -3
	// Blocked means that the proxy refuses all visitors, because it cannot read the access restrictions.
	Blocked = -4
	// ExpectsTLS means that a replica has responded to a TLS handshake. No request has this status.
	ExpectsTLS = -5
)

// A pure package does not import net/http.
const (
	statusOK                  = 200
	statusBadRequest          = 400
	statusUnauthorized        = 401
	statusForbidden           = 403
	statusTooManyRequests     = 429
	statusInternalServerError = 500
	statusBadGateway          = 502
	statusServiceUnavailable  = 503
	statusGatewayTimeout      = 504
	statusLoopDetected        = 508
)

// Worse reports whether visitors lose something if a domain's status changes.
func Worse(before, now int) bool {
	switch {
	case IsDown(before):
		return false
	case before < statusBadRequest:
		return IsBroken(now)
	case before == statusUnauthorized: // frameworks disagree on the status for missing credentials
		return IsBroken(now) && now != statusForbidden
	}
	return IsDown(now) // an API has no page to lose
}

// IsBroken reports whether a visitor would call a response broken. A login prompt or a rate limit is not.
func IsBroken(status int) bool {
	asksVisitorToAct := status == statusUnauthorized || status == statusTooManyRequests
	return IsDown(status) || status >= statusBadRequest && !asksVisitorToAct
}

// IsDown reports whether a response is missing or blames the server.
func IsDown(status int) bool { return status <= NoResponse || status >= statusInternalServerError }

// HasResponded reports whether the application has sent a response, even an error.
func HasResponded(status int) bool { return status > NoResponse }

// MayBeStarting reports whether a program, or a proxy in front of it, has this status during a slow start.
func MayBeStarting(status int) bool {
	return status == NoConnection || status >= statusBadGateway && status <= statusGatewayTimeout
}

// Describe words a status that is not an HTTP status, to follow "returns". It returns "" for any other.
func Describe(status int) string {
	switch status {
	case GRPC:
		return "a gRPC response"
	case NoServerError:
		return "no server error"
	case NoResponse, NotProbed:
		return "no response"
	case NoConnection:
		return "no response (no replica takes the request)"
	case RedirectLoop:
		return "a redirect loop"
	case Blocked:
		return "an error from the proxy, which cannot read its access restrictions"
	}
	return ""
}

// AsHTTP returns the HTTP status that stands for a pseudo-status, and any other status unchanged.
func AsHTTP(status int) int {
	switch status {
	case GRPC, NoServerError:
		return statusOK
	case NoConnection, Blocked:
		return statusServiceUnavailable
	case RedirectLoop:
		return statusLoopDetected
	}
	return status
}
