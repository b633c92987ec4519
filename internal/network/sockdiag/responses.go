package sockdiag

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/mdlayher/netlink"
)

// The kernel sends the last state of each TCP socket that it frees to these multicast groups, as for 'ss --events'.
const groupClosedIPv4, groupClosedIPv6 = 1, 3

// tcpInfo has some fields of struct tcp_info. Times are ages in milliseconds.
type tcpInfo struct {
	_                        [44]byte
	LastDataSent             uint32
	_                        [8]byte
	LastAckReceived          uint32
	_                        [60]byte
	BytesAcked               uint64
	_                        [24]byte
	DataSegsIn, DataSegsOut  uint32
	_                        [40]byte
	BytesSent, BytesRepeated uint64
}

// WatchResponses finds out whether a server in the network namespace of a process responds to a client before end is
// called. A connection that carries one request closes right after its response, so a list of sockets would miss it.
func WatchResponses(pid int) (end func() (responded bool), err error) {
	process, began := "/proc/"+strconv.Itoa(pid), time.Now()
	closed, err := Open(process)
	if err != nil {
		return nil, err
	}
	listeners, err := closed.List(Listen)
	err = errors.Join(err, closed.conn.SetOption(netlink.NoENOBUFS, true), // some of the sockets are enough
		closed.conn.JoinGroup(groupClosedIPv4), closed.conn.JoinGroup(groupClosedIPv6))
	if err != nil {
		return nil, fmt.Errorf("watch closed sockets: %w", errors.Join(err, closed.Close()))
	}
	responded := func(s Socket) bool {
		accepted := slices.ContainsFunc(listeners, func(l Socket) bool { return l.Local.Port() == s.Local.Port() })
		return accepted && s.respondedWithin(time.Since(began))
	}
	found := make(chan bool, 1)
	go func() {
		defer closed.Close()
		found <- closed.await(responded)
	}()
	return func() bool {
		_ = closed.Close() // this ends await
		if <-found {
			return true
		}
		open, err := Open(process)
		if err != nil {
			return false // the process has exited
		}
		defer open.Close()
		sockets, _ := open.List(Established) // without a list, there is no sign of a response
		return slices.ContainsFunc(sockets, responded)
	}, nil
}

// await reads the sockets that the kernel announces until one matches, or c is closed.
func (c *Conn) await(matches func(Socket) bool) bool {
	for {
		messages, err := c.conn.Receive()
		if err != nil {
			return false
		}
		for _, m := range messages {
			if len(m.Data) >= messageSize && matches(parse(m.Data)) {
				return true
			}
		}
	}
}

// respondedWithin reports whether the server has lately sent data to a client that has sent some too. For a deadlocked
// server, the kernel still accepts connections and acknowledges requests, but without data.
func (s Socket) respondedWithin(d time.Duration) bool {
	var info tcpInfo
	padded := append(slices.Clone(s.Info), make([]byte, binary.Size(info))...) // an older kernel's is shorter
	_, _ = binary.Decode(padded, binary.NativeEndian, &info)                   // it is long enough
	own := s.Local.Addr().IsLoopback() || s.Local.Addr() == s.Peer             // such as the health check's
	// A handler that is stuck may write an error as soon as its client hangs up. An overloaded one gets to it later.
	undelivered := s.State != Established && info.BytesAcked+info.BytesRepeated < info.BytesSent
	canceled := undelivered && info.LastAckReceived < info.LastDataSent+1000
	return !own && !canceled && info.DataSegsIn > 0 && info.DataSegsOut > 0 && int64(info.LastDataSent) < d.Milliseconds()
}
