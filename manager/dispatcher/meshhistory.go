package dispatcher

import (
	"slices"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file keeps the recent updates of the routing table (the mesh), so that a node that lags or reconnects gets only
// what it has missed. Tables are numbered, but a reconnecting agent names its table by a digest of the content, which
// is also valid under another leader.

// minHistory is how many entries the history keeps at least. Beyond that it keeps as many as the table has: for a node
// that is further behind, the complete table is the shorter message.
const minHistory = 256

// meshHistory is the newest routing table with the updates that led to it. Sessions read it without the dispatcher's
// mutex.
type meshHistory struct {
	table   *meshMessage
	updates []*meshMessage // numbered without gaps; the last one leads to table
	entries int            // of all updates
	// baseDigest is the digest of the table before the first update.
	baseDigest uint64
}

// meshMessage is a message for any number of sessions. It is encoded once, when the first session sends it.
type meshMessage struct {
	*protocol.Mesh
	encode func() ([]byte, error)
}

func newMeshMessage(m *protocol.Mesh) *meshMessage {
	return &meshMessage{m, sync.OnceValues(func() ([]byte, error) {
		line, err := encode(protocol.ToAgent{Mesh: m})
		if !m.NoAck || len(line) < largeUpdate {
			return line, err
		}
		acked := *m
		acked.NoAck = false // other sessions may wait for the acknowledgement, see reserveInFlight
		return encode(protocol.ToAgent{Mesh: &acked})
	})}
}

func newMeshHistory(table *protocol.Mesh) *meshHistory {
	return &meshHistory{table: newMeshMessage(table), baseDigest: table.Digest}
}

// with returns the history after an update that has led to table. It may be called once.
func (h *meshHistory) with(update, table *protocol.Mesh) *meshHistory {
	next := &meshHistory{
		table:      newMeshMessage(table),
		updates:    append(h.updates, newMeshMessage(update)),
		entries:    h.entries + entries(update),
		baseDigest: h.baseDigest,
	}
	for limit := max(minHistory, entries(table)); next.entries > limit && len(next.updates) > 1; {
		next.entries -= entries(next.updates[0].Mesh)
		next.baseDigest, next.updates = next.updates[0].Digest, next.updates[1:]
	}
	return next
}

// baseSeq returns the number of the table before the first update.
func (h *meshHistory) baseSeq() uint64 { return h.table.Seq - uint64(len(h.updates)) }

// seqOf returns the number of the newest table with a digest, or 0 if the history has none.
func (h *meshHistory) seqOf(digest uint64) uint64 {
	for _, u := range slices.Backward(h.updates) {
		if u.Digest == digest {
			return u.Seq
		}
	}
	if h.baseDigest == digest {
		return h.baseSeq()
	}
	return 0
}

// first returns the messages that begin the session of an agent whose table has a digest.
func (h *meshHistory) first(digest uint64) []*meshMessage {
	seq := h.seqOf(digest)
	if seq == 0 {
		return []*meshMessage{h.table}
	}
	resumed := newMeshMessage(&protocol.Mesh{Seq: seq, Digest: digest, Resumed: true})
	return append([]*meshMessage{resumed}, h.since(seq)...)
}

// since returns the messages for an agent that has table number seq.
func (h *meshHistory) since(seq uint64) []*meshMessage {
	switch {
	case seq == h.table.Seq:
		return nil
	case seq < h.baseSeq():
		return []*meshMessage{h.table}
	}
	return h.updates[seq-h.baseSeq():]
}
