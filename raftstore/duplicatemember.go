package raftstore

import (
	"net"
	"sync"
)

// incomingStreams are the open connections from peers: the latest of each peer.
//
// They also detect two machines that are the same member, because a disk was copied. Without that, the two would
// replace each other's connection for ever. Each run of a member has its own random number (boot). A restarted member
// never comes back with a former number. So if one run is replaced by another and then connects again, both are alive.
// The later one is taken for the copy and refused while the other is connected.
type incomingStreams struct {
	mu     sync.Mutex // guards all below
	peers  map[uint64]*incomingStream
	closed bool
}

// incomingStream describes the connections of one peer.
type incomingStream struct {
	conn net.Conn // nil while there is none
	boot string   // the run of the member that opened the latest connection
	// replaced is the run that was connected before boot. refused is the run that counts as a copy.
	replaced, refused string
	refusedAddr       string // where refused had connected from
}

// refuses reports whether a run of a member counts as a copy of the run that is connected.
func (s *incomingStreams) refuses(from uint64, boot string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[from]
	return p != nil && p.conn != nil && boot != "" && boot == p.refused && boot != p.boot
}

// add adds a connection and closes the one that it replaces. stopped is true if the store has stopped; then the
// connection is not added. duplicate is true if the replaced connection turned out to be from a copy, which is refused
// from now on.
func (s *incomingStreams) add(from uint64, boot string, conn net.Conn) (stopped, duplicate bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return true, false
	}
	if s.peers == nil {
		s.peers = map[uint64]*incomingStream{}
	}
	p := s.peers[from]
	if p == nil {
		p = &incomingStream{boot: boot}
		s.peers[from] = p
	}
	if p.conn != nil {
		p.conn.Close()
	}
	if boot != p.boot {
		if p.conn != nil && boot != "" && boot == p.replaced {
			p.refused, duplicate = p.boot, p.boot != ""
			p.refusedAddr = p.conn.RemoteAddr().String()
		}
		p.replaced = p.boot
	}
	p.conn, p.boot = conn, boot
	return false, duplicate
}

// refusedAddr returns the address of the copy, after add has reported a duplicate of that member.
func (s *incomingStreams) refusedAddr(from uint64) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peers[from].refusedAddr
}

func (s *incomingStreams) remove(from uint64, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[from]; p != nil && p.conn == conn {
		p.conn = nil
	}
}

// close closes all connections and refuses new ones.
func (s *incomingStreams) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, p := range s.peers {
		if p.conn != nil {
			p.conn.Close()
		}
	}
}
