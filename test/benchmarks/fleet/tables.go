package main

import (
	"encoding/json"
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

var seed = maphash.MakeSeed()

// taskSet summarises a set of tasks, so that sets are cheap to compare.
type taskSet struct {
	count int
	sum   uint64
}

// add adds a task (by 1) or removes it (by -1).
func (s *taskSet) add(id string, by int) {
	s.count += by
	s.sum ^= maphash.String(seed, id)
}

// table is a routing table that any number of agents have.
type table struct {
	mesh *protocol.Mesh
	summary
}

type summary struct {
	seq, digest     uint64
	serving         taskSet
	draining, peers int
}

// tables applies each update to each table once. Thousands of decoders would be all that the CPUs do.
type tables struct {
	mu      sync.Mutex
	updates map[uint64]*protocol.Mesh // by the hash of their message
	results map[application]*table
	known   map[summary]*table
}

type application struct {
	to     *table
	update *protocol.Mesh
}

// forget frees the memory of tables that no agent has.
func (t *tables) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updates, t.results, t.known = map[uint64]*protocol.Mesh{}, map[application]*table{}, map[summary]*table{}
}

// apply returns the table after a message of the leader, and whether the leader waits for an acknowledgement.
func (t *tables) apply(to *table, message []byte) (next *table, ack bool, err error) {
	hash := maphash.Bytes(seed, message)
	t.mu.Lock()
	defer t.mu.Unlock()
	update := t.updates[hash]
	if update == nil {
		var m protocol.ToAgent
		if err := json.Unmarshal(message, &m); err != nil {
			return nil, false, fmt.Errorf("decode a routing update: %w", err)
		}
		update, t.updates[hash] = m.Mesh, m.Mesh
	}
	key := application{to, update}
	if t.results[key] == nil {
		next = newTable(to.mesh.Apply(update))
		if t.known[next.summary] == nil {
			t.known[next.summary] = next
		}
		t.results[key] = t.known[next.summary]
	}
	return t.results[key], !update.NoAck, nil
}

func newTable(m *protocol.Mesh) *table {
	t := &table{m, summary{seq: m.Seq, digest: m.Digest, peers: len(m.Peers)}}
	for _, s := range m.Services {
		for _, b := range s.Backends {
			if b.Draining {
				t.draining++
			} else {
				t.serving.add(b.TaskID, 1)
			}
		}
	}
	return t
}
