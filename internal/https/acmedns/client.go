// Package acmedns publishes the TXT records of ACME's DNS challenge, through Cloudflare's API or dynamic updates
// (RFC 2136).
//
// With split DNS, the local resolver sees other zones than the CA does. So the provider names the zone and its
// servers, and those servers are asked for the record. The local resolver only finds the addresses of servers.
package acmedns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/internal/base/textfile"
)

// The names of the providers.
const (
	Cloudflare = "cloudflare"
	RFC2136    = "rfc2136"
)

// RecordTTL is the lowest TTL that all of Cloudflare's plans allow.
const RecordTTL = time.Minute

// Errors that callers can act on. They are wrapped with a reason and a hint.
var (
	ErrOutsideZones = errors.New("the DNS provider has no zone for this name")
	ErrDenied       = errors.New("the DNS provider denied access")
	ErrCNAME        = errors.New("the DNS challenge does not follow CNAME records")
)

// RateLimitError means that the provider refuses all requests for a while.
type RateLimitError struct {
	RetryAfter time.Duration
}

func (e *RateLimitError) Error() string {
	return fmt.Sprintf("the DNS provider's rate limit is exceeded; wait %s", e.RetryAfter)
}

func cnameError(record string) error {
	return fmt.Errorf("%w; remove the one at %s, or use a custom certificate", ErrCNAME, record)
}

// Zone is a zone of the provider. Only [Client.Zone] makes a valid one.
type Zone struct {
	Name string // without a final dot

	id      string     // Cloudflare's
	servers [][]string // for each authoritative server, its addresses or else its name
}

// provider takes the full names of records, without a final dot.
type provider interface {
	zone(ctx context.Context, record string) (Zone, error)
	add(ctx context.Context, z Zone, record, value string) error
	remove(ctx context.Context, z Zone, record, value string) error
	// ask sends a query to one of a zone's servers.
	ask(ctx context.Context, host string, query *dns.Msg) (*dns.Msg, error)
}

// Network is how a client reaches servers. Tests replace it.
type Network struct {
	HTTP http.RoundTripper
	Dial func(ctx context.Context, network, address string) (net.Conn, error) // for DNS
}

// Client changes the records at one provider. It caches nothing, and is safe for concurrent use. Its errors never
// contain the credentials.
type Client struct {
	provider provider
}

// New checks the form of the credentials, without using the network.
func New(provider string, credentials []byte) (*Client, error) {
	return Network{HTTP: http.DefaultTransport, Dial: new(net.Dialer).DialContext}.New(provider, credentials)
}

// New is like the function [New], for a client that uses n.
func (n Network) New(provider string, credentials []byte) (*Client, error) {
	text := string(textfile.Decode(credentials))
	var err error
	var c Client
	switch provider {
	case Cloudflare:
		c.provider, err = newCloudflare(n, text)
	case RFC2136:
		c.provider, err = newRFC2136(n, text)
	default:
		err = fmt.Errorf("unknown DNS provider; use %s or %s", Cloudflare, RFC2136)
	}
	if err != nil {
		return nil, err
	}
	return &c, nil
}

// Zone returns the zone that holds the challenge record of a name or wildcard. It returns [ErrOutsideZones] only if
// the provider has responded that it has none.
func (c *Client) Zone(ctx context.Context, name string) (Zone, error) {
	if _, fits := dns.IsDomainName(recordOf(name)); !fits {
		return Zone{}, fmt.Errorf("%w: its challenge record would be too long; use a shorter name", ErrOutsideZones)
	}
	return c.provider.zone(ctx, recordOf(name))
}

// Add adds a value to the challenge record of a name, unless it is there. Other values stay.
func (c *Client) Add(ctx context.Context, z Zone, name, value string) error {
	return c.provider.add(ctx, z, recordOf(name), value)
}

// Remove removes a value from the challenge record of a name, if it is there. Other values stay.
func (c *Client) Remove(ctx context.Context, z Zone, name, value string) error {
	return c.provider.remove(ctx, z, recordOf(name), value)
}

func recordOf(name string) string {
	return "_acme-challenge." + normalize(strings.TrimPrefix(name, "*."))
}

func normalize(name string) string {
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// suffixes returns a name and its ancestors, longest first.
func suffixes(name string) (names []string) {
	for _, start := range dns.Split(name) {
		names = append(names, name[start:])
	}
	return names
}
