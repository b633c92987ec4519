package identity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	// A certificate is renewed after a random share of its validity between these two, as in Docker Swarm
	// (swarm-semantics.md, 8.2).
	renewFrom = 0.5
	renewTo   = 0.8

	minRenewBackoff = 5 * time.Second
	// minRenewPause is the shortest time between two renewals, unless a renewal was requested.
	minRenewPause   = 5 * time.Second
	maxRenewBackoff = time.Hour
	// maxUrgentBackoff applies to a requested renewal, after which the node has another role or trusts another root. It
	// also applies to a node whose certificate is not valid: nothing else works until it is renewed.
	maxUrgentBackoff = 30 * time.Second
	// removedLimit is how often in a row a node with an invalid certificate must be told that it was removed before it
	// gives up.
	removedLimit = 3

	// clockCheck is how long the renewer sleeps at most before it reads the clock again. Timers stop while a machine is
	// suspended, and do not notice when its clock is set.
	clockCheck = 30 * time.Second
)

// RenewerConfig configures a Renewer.
type RenewerConfig struct {
	Store *Store
	// Request returns a certificate for this node with the key of csrPEM. It calls [Client.RenewCertificate] for any
	// manager or, on the leader, signs directly. ctx ends after a minute.
	Request func(ctx context.Context, csrPEM []byte) (IssueResponse, error)
	// Renewed is called by Run after it has saved new credentials; nil is allowed. If the roles differ, the node was
	// promoted or demoted.
	Renewed func(before, after Identity)
	Now     func() time.Time // nil: time.Now
	// Random returns a number in [0, 1) that spreads the nodes' renewals over time; nil: math/rand/v2.
	Random func() float64
	Logger *slog.Logger // nil: no logs
}

// Renewer renews the certificate in a store before it expires.
type Renewer struct {
	cfg RenewerConfig
	now chan struct{} // capacity 1; RenewNow has requested a renewal
}

// NewRenewer returns a renewer that does nothing until Run.
func NewRenewer(cfg RenewerConfig) (*Renewer, error) {
	if cfg.Store == nil || cfg.Request == nil {
		return nil, errors.New("create the certificate renewer: store and request function are required" + hintBug)
	}
	if cfg.Renewed == nil {
		cfg.Renewed = func(Identity, Identity) {}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Random == nil {
		cfg.Random = rand.Float64
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Renewer{cfg: cfg, now: make(chan struct{}, 1)}, nil
}

// RenewNow makes Run renew the certificate at once, for example after a promotion or demotion. It does not wait and may
// be called at any time. Several calls before the renewal begins count as one.
func (r *Renewer) RenewNow() {
	pacing.Send(r.now)
}

// Run renews the certificate whenever a random point between 50 % and 80 % of its validity is reached. It returns the
// cause of ctx when ctx ends. A failed renewal is retried after 5 s. The pause doubles up to 1 h, or up to 30 s if the
// renewal was requested or the certificate is not valid.
//
// [ErrRemoved] is a failure like others: the manager that returned it may be out of date, and a removed node learns of
// its removal in its session with the leader. But a node with an invalid certificate gets no session. So Run returns
// ErrRemoved after the node was told several times in a row.
//
// A certificate that is expired or not valid yet is renewed at once. Failures are then logged at level Error.
func (r *Renewer) Run(ctx context.Context) error {
	var pause time.Duration
	for {
		c, err := r.cfg.Store.required()
		if err != nil {
			return fmt.Errorf("cannot renew this node's certificate: %w", err)
		}
		at := r.renewAt(c)
		soonest := time.Now().Add(pause) // if this machine's clock is far ahead, even a new certificate seems due
		requested, err := r.wait(ctx, func() time.Duration {
			if r.invalid() {
				return time.Until(soonest)
			}
			return max(at.Sub(r.cfg.Now()), time.Until(soonest))
		})
		if err != nil {
			return err
		}
		if err := r.renewUntilDone(ctx, requested); err != nil {
			return err
		}
		pause = minRenewPause
	}
}

// renewAt returns a random time for the renewal. As in Docker Swarm, the validity counts from the certificate's
// NotBefore.
func (r *Renewer) renewAt(c *Credentials) time.Time {
	notBefore, notAfter := c.Validity()
	share := renewFrom + (renewTo-renewFrom)*r.cfg.Random()
	after := time.Duration(share * float64(notAfter.Sub(notBefore)))
	if c.provisional() {
		after = min(after, provisionalFor)
	}
	return notBefore.Add(after)
}

// wait returns when no time remains, or when RenewNow was called; requested is true in the second case.
func (r *Renewer) wait(ctx context.Context, remaining func() time.Duration) (requested bool, err error) {
	for {
		left := remaining()
		if left <= 0 {
			return false, ctx.Err()
		}
		timer := time.NewTimer(min(left, clockCheck))
		select {
		case <-timer.C:
		case <-r.now:
			timer.Stop()
			return true, nil
		case <-ctx.Done():
			timer.Stop()
			return false, context.Cause(ctx)
		}
	}
}

// renewUntilDone retries until a renewal succeeds. It returns an error only when ctx ends or the node was removed.
func (r *Renewer) renewUntilDone(ctx context.Context, urgent bool) error {
	removed := 0
	for backoff := minRenewBackoff; ; backoff = min(2*backoff, r.maxBackoff(urgent)) {
		select {
		case <-r.now: // this attempt is the requested renewal
			urgent = true
		default:
		}
		err := r.renew(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if removed++; !errors.Is(err, ErrRemoved) {
			removed = 0
		}
		if removed >= removedLimit && r.invalid() {
			return fmt.Errorf("cannot renew this node's certificate: %w", err)
		}
		r.logFailure(err, backoff)
		failed := time.Now()
		requested, err := r.wait(ctx, func() time.Duration {
			return min(backoff, r.maxBackoff(urgent)) - time.Since(failed) // the certificate may become invalid
		})
		if err != nil {
			return err
		}
		urgent = urgent || requested
	}
}

func (r *Renewer) maxBackoff(urgent bool) time.Duration {
	if urgent || r.invalid() {
		return maxUrgentBackoff
	}
	return maxRenewBackoff
}

// invalid reports whether the certificate is expired or not valid yet.
func (r *Renewer) invalid() bool {
	c := r.cfg.Store.Current()
	return c != nil && c.CheckTime(r.cfg.Now()) != nil
}

func (r *Renewer) logFailure(err error, retry time.Duration) {
	attrs := []any{"retry", retry}
	if _, clock := errors.AsType[*ClockError](err); !clock && !errors.Is(err, ErrUnreachable) { // these say what to do
		attrs = append(attrs, "todo", "if this persists, run 'miniswarm doctor' on this node")
	}
	if c := r.cfg.Store.Current(); c != nil {
		if invalid := c.CheckTime(r.cfg.Now()); invalid != nil {
			r.cfg.Logger.Error("unusable certificate not renewed; retrying",
				append([]any{"err", fmt.Errorf("%w; %w", invalid, err)}, attrs...)...)
			return
		}
	}
	r.cfg.Logger.Warn("certificate not renewed; retrying", append([]any{"err", err}, attrs...)...)
}

// renew makes one attempt. The old credentials stay in use if it fails.
func (r *Renewer) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := r.cfg.Store.required(); err != nil {
		return err
	}
	keyPEM, csrPEM, err := NewRequest()
	if err != nil {
		return err
	}
	resp, err := r.cfg.Request(ctx, csrPEM)
	if err != nil {
		return err
	}
	// Use the currently trusted root: a rotation may have changed it since the request.
	old, fresh, err := r.cfg.Store.replace(func(old *Credentials) (*Credentials, error) {
		fresh, err := ParseCredentials(old.Root.pem, []byte(resp.Certificate), keyPEM)
		if err != nil {
			return nil, fmt.Errorf("the new certificate cannot be used: %w", err)
		}
		if fresh.Identity.NodeID != old.Identity.NodeID || fresh.Identity.ClusterID != old.Identity.ClusterID {
			return nil, fmt.Errorf(
				"the new certificate is for node %s of cluster %s instead of node %s of cluster %s"+hintIssuer,
				fresh.Identity.NodeID, fresh.Identity.ClusterID, old.Identity.NodeID, old.Identity.ClusterID)
		}
		if err := fresh.CheckTime(r.cfg.Now()); err != nil {
			from, to := fresh.Validity()
			return nil, &rewordedError{fmt.Sprintf("the new certificate (valid from %s to %s) is expired or not "+
				"valid yet by this machine's clock (%s), so this clock or the issuer's is wrong",
				formatTime(from), formatTime(to), formatTime(r.cfg.Now())), err}
		}
		return fresh, nil
	})
	if err != nil {
		return err
	}
	_, until := fresh.Validity()
	r.cfg.Logger.Info("certificate renewed", "node", fresh.Identity.NodeID, "role", fresh.Identity.Role, "until", until)
	r.cfg.Renewed(old.Identity, fresh.Identity)
	return nil
}
