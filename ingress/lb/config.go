package lb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"
)

// hintBug follows an error that no user can cause.
const hintBug = "; this is a bug in miniswarm, please report it"

// Mode selects what is balanced.
type Mode int

const (
	TCP  Mode = iota // connections
	HTTP             // HTTP/1.1 requests
)

func (m Mode) String() string {
	if m == HTTP {
		return "http"
	}
	return "tcp"
}

// Policy selects the backend for the next connection or request, among those that are up.
type Policy int

const (
	// LeastOfTwo chooses two random backends and uses the one with fewer present connections (requests in HTTP
	// mode).
	LeastOfTwo Policy = iota
	// RoundRobin uses the backends in turn.
	RoundRobin
)

func (p Policy) String() string {
	if p == RoundRobin {
		return "round-robin"
	}
	return "least-of-two"
}

// ParsePolicy parses "least-of-two" or "round-robin".
func ParsePolicy(s string) (Policy, error) {
	for _, p := range []Policy{LeastOfTwo, RoundRobin} {
		if s == p.String() {
			return p, nil
		}
	}
	return LeastOfTwo, fmt.Errorf("use least-of-two or round-robin, not %q", s)
}

// Check configures the health checks. Zero values mean the defaults.
type Check struct {
	Interval time.Duration // from the start of one check to the start of the next; 500 ms
	Timeout  time.Duration // of one check; 400 ms, or 2 s when Path is set
	Rise     int           // successes in a row until a backend that is down is up; 2
	Fall     int           // failures in a row until a backend that is up is down; 2
	Path     string        // for an HTTP GET that must return 2xx or 3xx, such as "/healthz"; empty: TCP connection
}

// Config has the settings of a Balancer. Listen or Listener is required.
type Config struct {
	// Listen is the TCP address to listen on, such as ":80".
	Listen string
	// Listener replaces Listen if it is set. Run closes it.
	Listener net.Listener
	// Source provides the list of backends. If it is nil, use SetBackends.
	Source Source

	Mode   Mode
	Policy Policy
	Check  Check
	// ProxyProtocol begins each connection to a backend, in TCP mode, with the client's address (PROXY protocol,
	// version 2).
	ProxyProtocol bool

	// DialTimeout limits the connection attempt to one backend; 250 ms if zero.
	DialTimeout time.Duration
	// Patience is the retry timeout: how long a client waits for another backend after the first failure; 5 s if zero.
	// A cluster needs about that long to notice a dead node and to change its routes.
	Patience time.Duration
	// PeerTimeout is how long an idle connection to a backend may get no response from its machine; 3 s if zero. The
	// kernel counts in whole seconds.
	PeerTimeout time.Duration
	// Reuse is the number of requests, in HTTP mode, after which a connection to a backend is replaced; 50 if zero.
	// The routing mesh behind the backends chooses a replica for each connection. With permanent connections new
	// replicas would get no requests.
	Reuse int
	// FirstByteTimeout limits, in HTTP mode, the time until a backend begins to respond to a repeatable request. After
	// that another backend is asked, and the slow one is not marked down. Zero: no limit while the backend is up.
	FirstByteTimeout time.Duration
	// Grace is how long connections or requests may take to finish after Run's context has ended; 10 s if zero, none
	// if negative.
	Grace time.Duration

	// Log receives a message for every change of a backend's state; nil: no logging.
	Log *slog.Logger
	// Dial connects to backends. Nil: a net.Dialer that checks idle connections, see PeerTimeout.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Seed makes LeastOfTwo deterministic. Zero: a random seed.
	Seed uint64
}

// withDefaults returns the configuration with all defaults, or an error if it is invalid.
func (c Config) withDefaults() (Config, error) {
	if c.Listen == "" && c.Listener == nil {
		return c, errors.New("load balancer: no address to listen on: give one such as --listen :80")
	}
	if c.ProxyProtocol && c.Mode == HTTP {
		return c, errors.New("load balancer: --proxy-protocol is for TCP connections, and --http passes the client's " +
			"address in X-Forwarded-For; use only one of them")
	}
	c.Check.Timeout = cmp.Or(c.Check.Timeout, c.Check.defaultTimeout())
	c.DialTimeout = cmp.Or(c.DialTimeout, 250*time.Millisecond)
	c.Patience = cmp.Or(c.Patience, 5*time.Second)
	c.PeerTimeout = cmp.Or(c.PeerTimeout, 3*time.Second)
	c.Grace = cmp.Or(c.Grace, 10*time.Second)
	c.Check.Interval = cmp.Or(c.Check.Interval, 500*time.Millisecond)
	if min(c.DialTimeout, c.Patience, c.PeerTimeout, c.FirstByteTimeout, c.Check.Interval, c.Check.Timeout) < 0 {
		return c, errors.New("load balancer: a timeout or interval is negative; " +
			"check --check-interval and --first-byte-timeout")
	}
	c.Check.Rise = cmp.Or(c.Check.Rise, 2)
	c.Check.Fall = cmp.Or(c.Check.Fall, 2)
	c.Reuse = cmp.Or(c.Reuse, 50)
	if c.Reuse < 0 {
		return c, errors.New("load balancer: the internal setting Reuse is negative" + hintBug)
	}
	if c.Check.Rise < 0 || c.Check.Fall < 0 {
		return c, errors.New("load balancer: the internal setting Rise or Fall is negative" + hintBug)
	}
	if c.Check.Path != "" && !strings.HasPrefix(c.Check.Path, "/") {
		return c, fmt.Errorf("load balancer: --check-path %q must begin with a slash", c.Check.Path)
	}
	if _, err := url.Parse("http://backend" + c.Check.Path); err != nil {
		return c, fmt.Errorf("load balancer: --check-path %q is not a valid URL path: %w",
			c.Check.Path, errors.Unwrap(err))
	}
	if static, ok := c.Source.(Static); ok {
		if _, err := validBackends(static); err != nil {
			return c, fmt.Errorf("invalid --to: %w", err)
		}
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Dial == nil {
		dialer := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: c.PeerTimeout / 3, Interval: c.PeerTimeout / 3, Count: 3,
		}}
		c.Dial = dialer.DialContext
	}
	return c, nil
}

func (c Check) defaultTimeout() time.Duration {
	if c.Path != "" {
		return 2 * time.Second
	}
	return 400 * time.Millisecond
}
