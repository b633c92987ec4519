package walkthrough

import (
	"fmt"
	"slices"
)

// raftLogs is a model of the end of each manager's Raft log, by hostname. No Raft runs: the lesson says who leads, and
// when an entry is copied.
type raftLogs map[string][]logEntry

type logEntry struct {
	index  uint64
	term   int
	change string
}

// propose appends an entry to the log of a leader.
func (logs raftLogs) propose(leader string, term int, change string) {
	log := logs[leader]
	logs[leader] = append(slices.Clip(log), logEntry{log[len(log)-1].index + 1, term, change})
}

// replicate gives a follower the leader's log, which replaces any entries that differ.
func (logs raftLogs) replicate(leader, follower string) { logs[follower] = logs[leader] }

// copies counts the managers that have an entry.
func (logs raftLogs) copies(e logEntry) (n int) {
	for _, log := range logs {
		if slices.Contains(log, e) {
			n++
		}
	}
	return n
}

func (logs raftLogs) notes() map[string]Note {
	notes := make(map[string]Note)
	for name, log := range logs {
		note := Note{Title: "Raft log"}
		for _, e := range log {
			isCommitted, state := logs.copies(e) > len(logs)/2, "committed"
			if !isCommitted {
				state = "not committed"
			}
			text := fmt.Sprintf("Entry %d, term %d\n%s\n%s (%d of %d)", e.index, e.term, e.change,
				state, logs.copies(e), len(logs))
			note.Items = append(note.Items, Item{Text: text, Pending: !isCommitted})
		}
		notes[name] = note
	}
	return notes
}
