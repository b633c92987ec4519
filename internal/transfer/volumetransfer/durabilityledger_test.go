package volumetransfer

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// This file models which writes may be deleted. It knows only what containers and users did, and must not import the
// product's rules.
//
//	Written data that no replica uses                 Is deleted
//	named, lent, or once a single replica's           only by a command that names it
//	left by one of several replicas, or replaced      after seven days without use, or if its node's disk is nearly full

const (
	day  = 24 * time.Hour
	week = 7 * day

	deletedByAge     = "writes deleted by age"
	deletedForSpace  = "writes deleted for space"
	deletedByCommand = "writes deleted by command"
)

type writeID int

// write is an acknowledged write.
type write struct {
	volume, origin string
	lastUse        time.Time
	// isReplaced is set if start-first or an edit may have replaced the version that has the write, or if it is in one
	// of the earlierCopies.
	isReplaced bool
	// excuse is why the write may be gone whatever its age. It ends when a replica uses the write again.
	excuse string
}

type ledger struct {
	last   writeID
	writes map[writeID]*write
	// permanent says why only a command may delete a volume, by its name.
	permanent map[string]string
	// earlierCopies are the directories that moves had left of such volumes before.
	earlierCopies []string
	totals        map[string]int
}

func (l *ledger) acknowledge(w write) writeID {
	l.last++
	l.totals["writes"]++
	w.lastUse = time.Now()
	l.writes[l.last] = &w
	return l.last
}

// find leaves out the writes that were rightly deleted, which a standby copy can bring back.
func (l *ledger) find(ids []writeID) (found []*write) {
	for _, id := range ids {
		if w := l.writes[id]; w != nil {
			found = append(found, w)
		}
	}
	return found
}

// use notes that a container has writes mounted. isCurrent is set if it is the only container of a replica.
func (l *ledger) use(ids []writeID, isCurrent bool) {
	for _, w := range l.find(ids) {
		w.lastUse = time.Now()
		if isCurrent {
			w.isReplaced, w.excuse = false, ""
		}
	}
}

func (l *ledger) replace(ids []writeID) {
	for _, w := range l.find(ids) {
		w.isReplaced = true
	}
}

func (l *ledger) removeByCommand(ids []writeID) {
	for _, w := range l.find(ids) {
		w.excuse = deletedByCommand
	}
}

func (l *ledger) noteFullDisk(ids []writeID) {
	for _, w := range l.find(ids) {
		if l.mayExpire(w) && w.excuse == "" {
			w.excuse = deletedForSpace
		}
	}
}

func (l *ledger) mayExpire(w *write) bool { return w.isReplaced || l.permanent[w.volume] == "" }

// audit forgets the writes that no longer exist, and describes those that should.
func (l *ledger) audit(existing []writeID) (losses []string) {
	missing := maps.Clone(l.writes)
	for _, id := range existing {
		delete(missing, id)
	}
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		w := missing[id]
		delete(l.writes, id)
		lost := fmt.Sprintf("write %d to %s (%s) is gone", id, w.volume, w.origin)
		switch unused := time.Since(w.lastUse); {
		case l.mayExpire(w) && unused >= week && w.excuse != deletedByCommand:
			l.totals[deletedByAge]++
		case w.excuse != "":
			l.totals[w.excuse]++
		case !l.mayExpire(w):
			losses = append(losses, fmt.Sprintf("%s, although the volume was %s", lost, l.permanent[w.volume]))
		default:
			losses = append(losses, fmt.Sprintf("%s after only %s without use", lost, unused))
		}
	}
	return losses
}
