package localengine

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// versionRefusal matches an engine's refusal of an API version, which names the nearest version that it accepts.
var versionRefusal = regexp.MustCompile(`(Minimum|Maximum) supported API version is ([0-9]+\.[0-9]+)`)

// nearestVersion is the transport to the engine. If the engine refuses the API version of a request, the request is
// sent with the nearest version that the engine accepts. A change in a version that is too new stays refused: the
// engine would ignore the options that it does not know.
type nearestVersion struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t nearestVersion) RoundTrip(r *http.Request) (*http.Response, error) {
	m := apiversion.Prefix.FindStringSubmatch(r.URL.Path)
	if m == nil {
		return t.next.RoundTrip(r)
	}
	// A body can be sent only once, so a ping tries the version first.
	first, hasBody := r, r.Body != nil && r.Body != http.NoBody
	if hasBody {
		ping := &url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Path: "/v" + m[1] + "/_ping"}
		first = (&http.Request{Method: http.MethodGet, URL: ping, Header: http.Header{}}).WithContext(r.Context())
	}
	resp, err := t.next.RoundTrip(first)
	if err != nil {
		if hasBody {
			r.Body.Close()
		}
		return nil, err
	}
	version := acceptedVersion(resp, r.Method, m[1])
	if version == m[1] && !hasBody {
		return resp, nil
	}
	_, _ = io.Copy(io.Discard, resp.Body) // the connection can then be used again
	resp.Body.Close()
	u := *r.URL
	u.Path, u.RawPath = strings.Replace(u.Path, m[1], version, 1), strings.Replace(u.RawPath, m[1], version, 1)
	r = r.WithContext(r.Context())
	r.URL = &u
	return t.next.RoundTrip(r)
}

// acceptedVersion returns the version in which to repeat a request, or the asked version if there is no better one. The
// response can still be read afterwards.
func acceptedVersion(resp *http.Response, method, asked string) string {
	if resp.StatusCode != http.StatusBadRequest {
		return asked
	}
	if newest := resp.Header.Get("Api-Version"); method == http.MethodHead && newest != "" {
		return newest // the refusal has no text
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxEngineResponse))
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(text))
	m := versionRefusal.FindStringSubmatch(string(text))
	if m == nil || m[1] == "Maximum" && method != http.MethodGet {
		return asked
	}
	return m[2]
}
