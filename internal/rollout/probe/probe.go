// Package probe requests a domain as a browser would through the proxy: it keeps cookies and follows redirects.
package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

const (
	userAgent    = "miniswarm-readiness"
	maxRedirects = 20 // as in the Fetch standard
	// The body is read, within these limits, because programs log a client that leaves as an error.
	maxBody        = 1 << 20
	bodyTimeout    = time.Second
	maxHeaderBytes = 1 << 20
)

// Dial connects to a replica.
type Dial func(context.Context) (net.Conn, error)

// Route returns the replicas that serve a path, in the order in which they are tried. It returns none for a path that
// the probe must not follow. strip is the prefix that the proxy removes from the path, if any.
type Route func(path string) (replicas []Dial, strip string)

// Get returns the status of a domain's page, or one of package outcome's values if the application sent none.
func Get(ctx context.Context, d cluster.Domain, route Route) int {
	if !d.IsPort() {
		return browse(ctx, &url.URL{Scheme: "https", Host: domain.ProbeHost(d.Name), Path: cmp.Or(d.Path, "/")}, route)
	}
	host := strings.TrimSuffix(fmt.Sprint("localhost:", d.Port), ":80")
	if status := browse(ctx, &url.URL{Scheme: "http", Host: host, Path: "/"}, route); outcome.IsDown(status) {
		return status
	}
	return outcome.NoServerError
}

// browse returns the status of a page after its redirects. An HTTPS page is requested as through the proxy.
func browse(ctx context.Context, page *url.URL, route Route) int {
	jar, _ := cookiejar.New(nil) // it never fails
	status := outcome.NoConnection
	for range 1 + maxRedirects {
		replicas, strip := route(page.Path)
		if len(replicas) == 0 {
			return status
		}
		if strip != "" && page.Path == strip { // the proxy redirects it
			page.Path += "/"
		}
		var location string
		status, location = getPage(ctx, page, strip, jar, replicas)
		next, err := page.Parse(location)
		isRedirect := status/100 == 3 && location != "" && err == nil
		if !isRedirect || !isSameSite(page, next) {
			return status
		}
		next.Scheme, next.Host = page.Scheme, page.Host // the proxy redirects plain HTTP
		page = next
	}
	return outcome.RedirectLoop
}

func isSameSite(page, next *url.URL) bool {
	if page.Scheme == "http" {
		return next.Scheme == "http" && strings.EqualFold(strings.TrimSuffix(next.Host, ":80"), page.Host)
	}
	return strings.EqualFold(strings.TrimSuffix(next.Host, ":443"), page.Host)
}

// getPage tries the replicas until one responds.
func getPage(
	ctx context.Context, page *url.URL, strip string, jar http.CookieJar, replicas []Dial,
) (status int, location string) {
	for _, dial := range replicas {
		req := newRequest(ctx, http.MethodGet, *page)
		if strip != "" {
			rest, ok := domain.StripPath(page.EscapedPath(), strip)
			if !ok {
				return http.StatusBadRequest, ""
			}
			req.URL.Opaque = rest // it is sent as it is
			req.Header.Set("X-Forwarded-Prefix", domain.EscapePath(strip))
		}
		req.Header.Set("Accept", "text/html,*/*")
		for _, cookie := range jar.Cookies(page) {
			req.AddCookie(cookie)
		}
		status, header, err := send(req, dial)
		switch {
		case err == nil:
			jar.SetCookies(page, (&http.Response{Header: header}).Cookies())
			return status, header.Get("Location")
		case errors.Is(err, errDial):
		case ctx.Err() != nil:
			return outcome.NoResponse, ""
		case page.Scheme == "https" && servesGRPC(ctx, page.Host, dial):
			return outcome.GRPC, ""
		}
	}
	return outcome.NoConnection, ""
}

// servesGRPC reports whether a replica responds to a gRPC call. Most gRPC servers close an HTTP/1.1 connection. The
// health service is optional and may need credentials, so every gRPC status but UNAVAILABLE counts.
func servesGRPC(ctx context.Context, host string, dial Dial) bool {
	const emptyMessage, unavailable = "\x00\x00\x00\x00\x00", "14"
	health := url.URL{Scheme: "https", Host: host, Path: "/grpc.health.v1.Health/Check"}
	call := newRequest(ctx, http.MethodPost, health)
	call.ProtoMajor, call.Body = 2, io.NopCloser(strings.NewReader(emptyMessage))
	call.Header.Set("Content-Type", "application/grpc")
	call.Header.Set("Te", "trailers")
	status, header, err := send(call, dial)
	isGRPC := err == nil && status == http.StatusOK && strings.HasPrefix(header.Get("Content-Type"), "application/grpc")
	return isGRPC && header.Get("Grpc-Status") != unavailable
}

// Handshake returns [outcome.ExpectsTLS] if a replica presents a certificate, and otherwise [outcome.NoConnection].
func Handshake(ctx context.Context, d cluster.Domain, replicas []Dial) int {
	trustsNobody := &tls.Config{ServerName: domain.ProbeHost(d.Name), RootCAs: x509.NewCertPool()}
	for _, dial := range replicas {
		conn, err := dial(ctx)
		if err != nil {
			continue
		}
		err = tls.Client(conn, trustsNobody).HandshakeContext(ctx)
		conn.Close()
		if _, hasCertificate := errors.AsType[*tls.CertificateVerificationError](err); hasCertificate {
			return outcome.ExpectsTLS
		}
	}
	return outcome.NoConnection
}

// newRequest returns a request as it reaches a replica: through the proxy if the URL has HTTPS.
func newRequest(ctx context.Context, method string, to url.URL) *http.Request {
	req := &http.Request{Method: method, URL: &to, Header: http.Header{"User-Agent": {userAgent}}}
	if to.Scheme == "https" {
		req.URL.Scheme = "http"
		req.Header.Set("X-Forwarded-Proto", "https")
		req.Header.Set("X-Forwarded-Host", to.Host)
		req.Header.Set("X-Forwarded-For", "127.0.0.1")
		req.Header.Set("X-Real-Ip", "127.0.0.1")
	}
	return req.WithContext(ctx)
}

var errDial = errors.New("cannot connect to the replica")

// send makes one request on a connection of its own.
func send(req *http.Request, dial Dial) (status int, header http.Header, err error) {
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	conn, err := dial(ctx)
	if err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errDial, err)
	}
	defer conn.Close()
	transport := &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	if req.ProtoMajor == 2 {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	resp, err := transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	defer time.AfterFunc(bodyTimeout, cancel).Stop()
	_, _ = io.CopyN(io.Discard, resp.Body, maxBody) // only the status counts
	return resp.StatusCode, resp.Header, nil
}
