package meter

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/network/sockdiag"
)

// socketDiag asks the kernel about the TCP sockets of one network namespace.
type socketDiag struct{ *sockdiag.Conn }

func openSocketDiag(process string) (*socketDiag, error) {
	conn, err := sockdiag.Open(process)
	return &socketDiag{conn}, err
}

// clients returns the established connections whose local port has a listener, and whether there is a listener.
// What is on loopback does not count.
func (d *socketDiag) clients() (found []socketInfo, listens bool, err error) {
	sockets, err := d.List(sockdiag.Listen, sockdiag.Established)
	listening := map[uint16]bool{}
	for _, s := range sockets {
		isExternal := !s.Local.Addr().IsLoopback()
		if s.State == sockdiag.Listen {
			listening[s.Local.Port()], listens = true, listens || isExternal
		} else if listening[s.Local.Port()] && isExternal {
			found = append(found, socketInfoOf(s))
		}
	}
	return found, listens, err
}

func socketInfoOf(s sockdiag.Socket) socketInfo {
	var info unix.TCPInfo // an older kernel's is shorter, and a newer one's longer
	copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unsafe.Sizeof(info)), s.Info)
	return socketInfo{
		sinceReceived: time.Duration(info.Last_data_recv) * time.Millisecond,
		sinceSent:     time.Duration(info.Last_data_sent) * time.Millisecond,
		sinceAcked:    time.Duration(info.Last_ack_recv) * time.Millisecond,
		received:      int64(info.Data_segs_in),
		sent:          int64(info.Data_segs_out),
		bareAcks:      int64(info.Segs_out - info.Data_segs_out),
		clientAcks:    int64(info.Segs_in - info.Data_segs_in),
		unsent:        info.Notsent_bytes > 0,
		port:          s.Local.Port(),
		cookie:        s.Cookie,
	}
}
