package admit

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestWhoOwnsARestrictionAfterAWrite(t *testing.T) {
	const admin, byKey = cluster.GuardByAdministrator, cluster.GuardByKey
	fromAdmin, rollback := Request{Sender: admin}, Request{Sender: admin, Rollback: true}
	explicit := Request{Sender: admin, Explicit: []string{cluster.LabelDomainAllow}}
	open, admins, keys := web(shop), web(shop, allows(office)), web(shop, allows(office), setByKey)
	for name, c := range map[string]struct {
		request    Request
		old        *cluster.Service
		allow      string
		want       cluster.GuardAuthor
		isTakeover bool
	}{
		"a key sets it":                    {Request{Sender: byKey}, open, office, byKey, false},
		"a key keeps an administrator's":   {Request{Sender: byKey}, admins, office, admin, false},
		"an administrator sets it":         {fromAdmin, open, office, admin, false},
		"an administrator keeps a key's":   {fromAdmin, keys, office, byKey, false},
		"the same with a flag":             {explicit, keys, office, admin, true},
		"an administrator changes a key's": {fromAdmin, keys, everybody, admin, true},
		"an administrator removes a key's": {fromAdmin, keys, "", "", false},
		"a rollback changes a key's":       {rollback, keys, everybody, byKey, false},
		"a rollback restores one":          {rollback, open, office, admin, false},
	} {
		snap, next := snapshotOf(c.old), web(shop, allows(c.allow))
		written := c.request.WithAuthors(snap, changes{cluster.UpdateOf(next)})[0].Object.(*cluster.Service)
		if got := written.GuardAuthors[cluster.LabelDomainAllow]; got != c.want {
			t.Errorf("%s: the owner is %q, want %q", name, got, c.want)
		}
		if notes := c.request.Takeovers(snap, c.old, next); (len(notes) > 0) != c.isTakeover {
			t.Errorf("%s: the notes are %q", name, notes)
		}
	}
}
