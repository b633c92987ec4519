package meter

import (
	"slices"
	"time"
)

// This file infers from the kernel's TCP statistics whether the client of a connection is waiting for a response.
// Client and server are assumed to take turns, so a client that sent data last is waiting. A bare ACK is a segment
// without data.

const (
	// A request counts from slowFrom. After staleFrom, what the client sent last may have been no request, but for
	// example the reply to a ping.
	slowFrom, staleFrom = 20 * time.Millisecond, 5 * time.Second
	// ackedFrom is the time after which the kernel has acknowledged data that got no response. It waits 40 ms for one.
	ackedFrom = 60 * time.Millisecond
)

// queuePorts are those of MQTT, NATS, AMQP, Redis, Kafka and beanstalkd. Their clients wait when there is no work.
var queuePorts = []uint16{1883, 4222, 5672, 6379, 9092, 11300}

// socketInfo is what the kernel knows of the server's side of a connection.
type socketInfo struct {
	// sinceReceived and sinceSent are the ages of the last data, and sinceAcked that of the client's last
	// acknowledgement, in steps of the kernel's tick of up to 10 ms.
	sinceReceived, sinceSent, sinceAcked time.Duration
	// received and sent count segments with data. bareAcks counts the server's bare ACKs, and clientAcks the client's.
	received, sent, bareAcks, clientAcks int64
	// unsent is set if the server has written more than the network or the client has taken.
	unsent bool
	port   uint16
	cookie uint64
}

// turn records which side had sent last at the previous sample. The zero value stands for a new connection.
type turn struct {
	received, bareAcks int64
	// clients is set if the client had sent last, within the tick of a response.
	clients bool
}

// after returns the turn after another sample. Database clients send a request in the same kernel tick as the previous
// response, so the times do not tell who was last. But the kernel sends a bare ACK only for a request that gets no
// quick response.
func (t turn) after(e socketInfo) turn {
	switch {
	case e.sinceReceived < ackedFrom:
		return t
	case e.received == t.received: // only probes of keepalive have come
	case e.sinceReceived != e.sinceSent || e.sinceAcked != e.sinceSent || e.received < t.received+2:
		t.clients = false
	case t.received == 0: // both sides send a bare ACK for their first data, and the handshake has two such segments
		t.clients = e.bareAcks >= 2 && e.bareAcks >= e.clientAcks-1
	default:
		t.clients = e.bareAcks > t.bareAcks
	}
	return turn{e.received, e.bareAcks, t.clients}
}

type state int

const (
	answered state = iota
	waiting
	pending // the client may be waiting or idle
	states
)

func (e socketInfo) state(t turn) state {
	switch last := e.clientWasLast(t); {
	case last && (e.sent == 0 || e.sinceReceived <= staleFrom) && !slices.Contains(queuePorts, e.port):
		return waiting
	case last || e.unsent:
		return pending
	}
	return answered
}

func (e socketInfo) clientWasLast(t turn) bool {
	switch stream := e.received > 8*(e.sent+1); {
	case e.received == 0 || stream || e.sinceReceived < slowFrom:
		return false
	case e.sent == 0, t.clients && t.received == e.received && e.sinceSent == e.sinceReceived:
		return true
	case e.sinceReceived == e.sinceSent:
		// For a server that is always slow, most requests get a bare ACK. So do keepalive probes.
		return e.sinceReceived <= staleFrom && e.bareAcks >= 3 && 2*e.bareAcks > e.received
	}
	return e.sinceReceived < e.sinceSent
}
