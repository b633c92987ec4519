package projectfiles

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// This file refuses a SQLite database that is mounted as a single file. SQLite writes its journal beside the file, and
// thus into the container. Unlike under Compose, a crash replaces the container, so commits are lost or half applied.

func (x *decider) checkJournal(d *decision) {
	if d.ReadOnly || !x.isSQLite(*d) || d.keepsJournal() {
		return
	}
	how := "move the file into a directory, and mount that"
	if _, wasSent := cluster.SentFiles(x.deployedMount(d.bind)); wasSent && !x.deployedMount(d.bind).ReadOnly {
		how = "scale the service to 0, get what it has written with 'miniswarm volume export', put that file into a " +
			"directory, and mount that"
	}
	where := path.Dir(d.Target) + ", or wherever"
	if path.Dir(d.Target) == "/" {
		where = "a path such as /data, where"
	}
	d.refuse("is mounted as a single database file, so a crash would lose the commits in the journal that SQLite keeps "+
		"beside it; %s at %s you configure the database; if no task writes to it, add :ro", how, where)
}

// isSQLite reports whether the file that a service gets is such a database, or is likely to become one.
func (x *decider) isSQLite(d decision) bool {
	isNamed := func(extensions ...string) bool {
		has := func(file string) bool { return slices.Contains(extensions, strings.ToLower(path.Ext(file))) }
		return has(d.Source) || has(d.Target)
	}
	// An encrypted database has no header. Other formats, which need no journal, are often named .db too.
	matches := func(hasHeader bool, bytes int64) bool {
		return hasHeader || isNamed(".sqlite", ".sqlite3") || bytes == 0 && isNamed(".db", ".db3")
	}
	at := x.holdersOf(d.bind)
	switch {
	case d.fate == sent:
		return d.local.Kind == File && matches(d.local.SQLite, d.local.Bytes)
	case d.fate != stays:
		return false
	case len(at.have)+len(at.unreachable) == 0:
		return len(at.lack) > 0 && d.local.Kind == Missing && d.outside == Missing && matches(false, 0)
	}
	return slices.ContainsFunc(at.have, func(n *api.NodeSources) bool {
		facts := n.Facts[d.Source]
		return (facts.File || facts.SharedFile) && matches(facts.SQLite, facts.Bytes)
	})
}

// keepsJournal reports whether the directory of the target is in a volume or on the host.
func (b *bind) keepsJournal() bool {
	var innermost mount.Mount
	for _, m := range mountsOf(b.service) {
		if isBelow(b.Target, path.Clean(m.Target)) && len(m.Target) > len(innermost.Target) {
			innermost = m
		}
	}
	return innermost.Type == mount.TypeVolume || innermost.Type == mount.TypeBind
}
