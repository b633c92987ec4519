package imageref

import "regexp"

// This file classifies the registry errors that Docker Engine passes on. The engine's HTTP status varies with its
// version and with the step that failed, but its message has the registry's error code in lowercase.

var (
	notFound = regexp.MustCompile(`manifest unknown|name unknown`)
	// A code stands alone, unlike the word in "connect: permission denied". For a private registry with basic auth, the
	// engine itself notices that it has no credentials.
	denied = regexp.MustCompile(`(?m)(^|: )(denied|unauthorized|no basic auth credentials)(:|$)`)
	// A response that is not JSON has no code.
	rateLimited = regexp.MustCompile(`toomanyrequests|HTTP 429 |429 Too Many Requests`)
	// With the containerd image store, a pull's error may have no code.
	refusedPull = regexp.MustCompile(`: not found$|pull access denied|401 Unauthorized|403 Forbidden`)
	outage      = regexp.MustCompile(`connection (refused|reset|timed out)|network is unreachable|no route to host|` +
		`(i/o|handshake) timeout|(Timeout|deadline) exceeded|\bEOF\b|server misbehaving|Temporary failure|` +
		` 5\d\d [A-Z]|unavailable: `)
)

// IsNotFound reports whether the registry has no such image.
func IsNotFound(err error) bool { return err != nil && notFound.MatchString(err.Error()) }

// IsDenied reports whether the registry refuses access. Docker Hub also does so if the repository does not exist.
func IsDenied(err error) bool { return err != nil && denied.MatchString(err.Error()) }

// IsRateLimited reports whether the client has reached the registry's rate limit.
func IsRateLimited(err error) bool { return err != nil && rateLimited.MatchString(err.Error()) }

// IsFinal reports whether a pull has failed for its name or credentials, so that repeating it is no use.
func IsFinal(err error) bool {
	isRefused := err != nil && refusedPull.MatchString(err.Error())
	return IsNotFound(err) || IsDenied(err) || isRefused
}

// IsTransient reports whether the registry is unreachable, failing or busy.
func IsTransient(err error) bool {
	isOutage := err != nil && outage.MatchString(err.Error())
	return IsRateLimited(err) || isOutage
}
