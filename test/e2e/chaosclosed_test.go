package e2e

import (
	"context"
	"errors"
	"time"
)

// The file of every release has the service "private" open. An administrator closes it with flags.

const checkClosed chaosCheck = "check 9 (closed stays closed)"

const (
	privateSiteURL = "https://private.test/"
	privatePortURL = "http://private:8070/"
	// strangerInterval is coarse, because what a command opens stays open until the end of its step.
	strangerInterval = 500 * time.Millisecond
)

// watchClosed sends strangers to the closed site and port through all nodes. It returns check 9, which ends them.
func (c *chaos) watchClosed(ctx context.Context, step chaosStep) (check func()) {
	hasOldBinary := step.has("upgrade") || c.script.events().has("upgrade") && !c.played.events().has("upgrade")
	restoresOpenState := step.has("recover") && c.backup != nil && c.backup.began.Before(c.closedAt)
	if hasOldBinary || restoresOpenState {
		c.closedAt = time.Time{}
		return func() {}
	}
	if c.closedAt.IsZero() {
		c.closePrivate(ctx)
	}
	finish := startArrivals(c.t, strangerInterval, strangerInterval, c.visitAsStranger)
	return func() {
		errs := []error{c.visitAllAsStranger(ctx)}
		for _, r := range finish() {
			errs = append(errs, r.err)
		}
		for _, err := range errs {
			if err != nil {
				c.violate(checkClosed, "%v", err)
				return
			}
		}
	}
}

func (c *chaos) closePrivate(ctx context.Context) {
	for _, url := range []string{privateSiteURL, privatePortURL} { // or the check could not fail
		eventually(c.t, url+" is open", c.limit, func() error { return visitPage(url)(ctx, c.access) })
	}
	c.finish(ctx, chaosEvent{}, "service", "update", "--quiet", "--domain-allow", "192.0.2.1",
		"--publish-rm", "8000", "--publish-add", "127.0.0.1:8070:8000", chaosStack+"_private")
	eventually(c.t, "all nodes refuse strangers", c.limit, func() error { return c.visitAllAsStranger(ctx) })
	c.closedAt = time.Now()
	// The next deployment or rollback records this update as a release, to which a later rollback may return.
	if c.releases["2"] == nil {
		c.releases["2"] = c.releases["1"].about("version")
	}
}

func (c *chaos) visitAllAsStranger(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	for turn := range chaosHosts {
		if err := c.visitAsStranger(ctx, turn); err != nil {
			return err
		}
	}
	return nil
}

// visitAsStranger returns an error if a request is served.
func (c *chaos) visitAsStranger(ctx context.Context, turn int) error {
	for _, url := range []string{privateSiteURL, privatePortURL} {
		if visitPage(url)(ctx, c.access.forVisitor(turn)) == nil {
			return errors.New("a stranger has got " + url + " at " + time.Now().Format(chaosTime))
		}
	}
	return nil
}
