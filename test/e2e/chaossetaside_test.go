package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// expectAbandoned lets a ledger stop serving the records from a time until now. They must still exist.
func (c *chaos) expectAbandoned(ledger string, since time.Time) {
	c.records[ledger].expectFaults() // the old replica's last acknowledgement has arrived
	c.step.abandoned[ledger] = period{since, time.Now()}
}

// checkSetAside is check 1 for the records that ledgers no longer serve, in this step and all later ones.
func (c *chaos) checkSetAside(ctx context.Context) {
	if len(c.setAside) == 0 {
		return
	}
	pending := maps.Clone(c.setAside)
	err := wait.Within(ctx, stepTimeout, func() error { // a node's report of its volumes can lag
		outdated, err := c.outdatedVolumes(ctx)
		if err != nil {
			return err
		}
		for ledger := range pending {
			if err := c.findSetAside(ctx, ledger, outdated); err != nil {
				return err
			}
			delete(pending, ledger)
		}
		return nil
	})
	if err != nil {
		c.violate(checkWrites, "%v", err)
	}
}

// outdatedVolumes includes those that a move has replaced. One with a named volume's data is listed as current.
func (c *chaos) outdatedVolumes(ctx context.Context) (outdated []volumelist.Entry, _ error) {
	names, err := c.Output(ctx, "vm1", c.binary, "volume", "ls", "--quiet")
	if err != nil {
		return nil, err
	}
	out, err := c.Output(ctx, "vm1", append([]string{c.binary, "volume", "inspect"}, strings.Fields(names)...)...)
	var volumes []struct{ Places []volumelist.Entry }
	if err := errors.Join(err, json.Unmarshal([]byte(out), &volumes)); err != nil {
		return nil, err
	}
	for _, v := range volumes {
		for _, e := range v.Places {
			if e.State == volumelist.Outdated || strings.Contains(e.Name, "-before-") {
				outdated = append(outdated, e)
			}
		}
	}
	return outdated, nil
}

// findSetAside looks where the manual says: in outdated volumes, and beside a host path.
func (c *chaos) findSetAside(ctx context.Context, ledger string, outdated []volumelist.Entry) (errs error) {
	missing := slices.Clone(c.setAside[ledger])
	var places []string
	search := func(place, host string, argv ...string) {
		if len(missing) == 0 {
			return
		}
		text, err := c.Output(ctx, host, argv...)
		if err != nil {
			errs = errors.Join(errs, err)
			return
		}
		has, before := parseRecords([]byte(text)), len(missing)
		missing = slices.DeleteFunc(missing, func(n int) bool { return slices.Contains(has, n) })
		places = append(places, fmt.Sprintf("%d in %s", before-len(missing), place))
	}
	for _, v := range outdated {
		name, _, _ := strings.Cut(v.Name, "-before-")
		service, _, _ := strings.Cut(name, ".")
		wasSingle := slices.Contains(c.everSingle[ledger], name)
		if wasSingle && !v.Expires.IsZero() {
			return fmt.Errorf("%s expires, although it was a single replica's", v)
		}
		if wasSingle || originalName(service) == ledger {
			search(v.Name+" on "+v.Node, "vm1", c.binary, "volume", "export", "--node", v.Node, v.Name)
		}
	}
	if path := c.project.hostPath(ledger); path != "" {
		for _, host := range chaosHosts {
			replaced := path + ".replaced-*"
			search(replaced+" on "+host, host, "find", "/etc/chaos-disk/srv", "-path", "/etc/chaos-disk"+replaced,
				"-type", "f", "-exec", "cat", "{}", "+")
		}
	}
	if len(missing) > 0 {
		return errors.Join(fmt.Errorf("ledger %s has lost %d records that it had set aside, from %d to %d; found %q",
			ledger, len(missing), slices.Min(missing), slices.Max(missing), places), errs)
	}
	c.logf("ledger %s has set records aside: %s", ledger, strings.Join(places, ", "))
	return nil
}
