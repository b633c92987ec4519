package imageref

import (
	"errors"
	"testing"
)

func TestClassification(t *testing.T) {
	classes := map[string]func(error) bool{"not found": IsNotFound, "denied": IsDenied, "limited": IsRateLimited}
	const head = `Head "https://registry.test/v2/denied/manifests/1": `
	for _, c := range []struct{ message, want string }{
		{"manifest unknown: manifest unknown", "not found"},
		{"name unknown: repository name not known to registry", "not found"},
		{"errors:\ndenied: requested access to the resource is denied\nunauthorized: authentication required\n", "denied"},
		{head + "denied", "denied"},
		{head + "unauthorized: incorrect username or password", "denied"},
		{head + "no basic auth credentials", "denied"},
		{"toomanyrequests: You have reached your pull rate limit.", "limited"},
		{"error parsing HTTP 429 response body: invalid character 'T'", "limited"},
		{head + "dial tcp 192.0.2.1:429: connect: permission denied", ""},
		{"authorization denied by plugin opa: request rejected", ""},
	} {
		for class, is := range classes {
			if got := is(errors.New(c.message)); got != (class == c.want) {
				t.Errorf("%q: %s = %t", c.message, class, got)
			}
		}
	}
}

func TestPullErrors(t *testing.T) {
	for message, want := range map[string]string{
		"manifest for web:2 not found: manifest unknown: manifest unknown":    "final",
		`failed to resolve reference "r.test/web:2": r.test/web:2: not found`: "final",
		"failed to authorize: failed to fetch oauth token: 401 Unauthorized":  "final",
		"failed to authorize: failed to fetch oauth token: 502 Bad Gateway":   "transient",
		"received unexpected HTTP status: 503 Service Unavailable":            "transient",
		"dial tcp 192.0.2.1:443: connect: connection refused":                 "transient",
		"net/http: TLS handshake timeout":                                     "transient",
		"toomanyrequests: Rate exceeded":                                      "transient",
		"dial tcp: lookup r.test: no such host":                               "",
		"write /var/lib/docker/tmp/1: no space left on device":                "",
	} {
		if err := errors.New(message); IsFinal(err) != (want == "final") || IsTransient(err) != (want == "transient") {
			t.Errorf("%q: final = %t, transient = %t", message, IsFinal(err), IsTransient(err))
		}
	}
}
