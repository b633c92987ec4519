package wireguard

import (
	"net"
	"reflect"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/conn"
)

// dualStackBind has the UDP sockets of wireguard-go, and works around a bug of its conn.StdNetBind. That type reuses
// the destination of an IPv4 packet for the next IPv6 packet, and then sets only the first four bytes of the address.
// So each IP version is sent by a StdNetBind of its own. Both have the same sockets.
//
// wireguard-go watches routes only for a plain StdNetBind. So after a route has changed, packets to a peer keep their
// old source address and device until the peer sends a packet, or has been silent for 15 seconds.
type dualStackBind struct {
	conn.Bind // is never opened; it parses endpoints and knows the batch size
	senders   atomic.Pointer[senders]
}

type senders struct{ ipv4, ipv6 conn.Bind }

func newDualStackBind() conn.Bind { return &dualStackBind{Bind: conn.NewStdNetBind()} }

func (b *dualStackBind) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	if b.senders.Load() != nil {
		return nil, 0, conn.ErrBindAlreadyOpen
	}
	s := &senders{conn.NewStdNetBind(), conn.NewStdNetBind()}
	receive, port, err := s.ipv4.Open(port)
	if err != nil {
		return nil, 0, err
	}
	// The copy is safe, and gets its own pool of destinations, because nothing has used the original yet.
	reflect.ValueOf(s.ipv6).Elem().Set(reflect.ValueOf(s.ipv4).Elem())
	b.senders.Store(s)
	return receive, port, nil
}

func (b *dualStackBind) Send(packets [][]byte, to conn.Endpoint) error {
	switch s := b.senders.Load(); {
	case s == nil:
		return net.ErrClosed
	case to.DstIP().Is6():
		return s.ipv6.Send(packets, to)
	default:
		return s.ipv4.Send(packets, to)
	}
}

func (b *dualStackBind) SetMark(mark uint32) error {
	if s := b.senders.Load(); s != nil {
		return s.ipv4.SetMark(mark)
	}
	return nil
}

func (b *dualStackBind) Close() error {
	if s := b.senders.Swap(nil); s != nil {
		return s.ipv4.Close()
	}
	return nil
}
