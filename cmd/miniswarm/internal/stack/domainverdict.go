package stack

import (
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
)

const (
	// minAnswers is how many answers in a row must be broken.
	minAnswers = 3
	// errorPatience is how long a program may answer with an error of its own.
	errorPatience = 10 * time.Second
	// firstStartPatience is how long a deployment waits for a new domain before it only warns.
	firstStartPatience = 30 * time.Second
)

// verdict is what the answers of a domain say about a release.
type verdict int

const (
	noWorse verdict = iota
	undecided
	worse
)

// isBroken reports whether a visitor would call an answer broken. A login or a limit of requests is not.
func isBroken(status int) bool {
	return status == 0 || status >= 400 && status != http.StatusUnauthorized && status != http.StatusTooManyRequests
}

// isDown reports whether an answer is missing or blames the server.
func isDown(status int) bool { return status == 0 || status >= 500 }

// mayBeStarting reports whether an answer is missing, or is what a proxy says while the program behind it starts.
func mayBeStarting(status int) bool {
	return status == 0 || status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
}

// judgeDomain compares a domain's answer with its status before the release. The answers before this one were worse
// too; with this one they are count, and have lasted that long.
func judgeDomain(before int, now api.DomainAnswer, count int, lasted time.Duration) verdict {
	patience := min(errorPatience, now.Patience)
	if mayBeStarting(now.Status) {
		patience = now.Patience
	}
	switch {
	case isDown(before), !isBroken(now.Status):
		return noWorse
	case before >= 400 && !isDown(now.Status): // a login or an API has shown no page to lose
		return noWorse
	case count < minAnswers || lasted < patience:
		return undecided
	}
	return worse
}
