package meter

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"time"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socketDiag asks the kernel about the TCP sockets of one network namespace. See sock_diag(7).
type socketDiag struct{ *netlink.Conn }

func openSocketDiag(process string) (*socketDiag, error) {
	namespace, err := os.Open(process + "/ns/net")
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, &netlink.Config{NetNS: int(namespace.Fd())})
	if err != nil {
		return nil, fmt.Errorf("open a socket in the container's network: %w", err)
	}
	return &socketDiag{conn}, nil
}

// The sizes of inet_diag_req_v2 and inet_diag_msg, and the attribute INET_DIAG_INFO, from linux/inet_diag.h.
const diagRequestSize, diagMessageSize, diagInfo = 56, 72, 2

// clients returns the established connections whose local port has a listener, and whether there is a listener.
// What is on loopback does not count.
func (d *socketDiag) clients() (found []exchange, listens bool, err error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, diagRequestSize)
		request[0], request[1], request[2] = family, unix.IPPROTO_TCP, 1<<(diagInfo-1)
		binary.NativeEndian.PutUint32(request[4:], 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_LISTEN)
		answers, err := d.Execute(netlink.Message{
			Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request,
		})
		if err != nil {
			return nil, false, fmt.Errorf("list sockets: %w", err)
		}
		listening := map[uint16]bool{} // the kernel lists listeners first
		for _, m := range answers {
			if len(m.Data) < diagMessageSize {
				continue
			}
			port, local := binary.BigEndian.Uint16(m.Data[4:]), netip.AddrFrom16([16]byte(m.Data[8:]))
			if family == unix.AF_INET {
				local = netip.AddrFrom4([4]byte(m.Data[8:]))
			}
			if m.Data[1] == unix.BPF_TCP_LISTEN {
				listening[port], listens = true, listens || !local.IsLoopback()
			} else if listening[port] && !local.IsLoopback() {
				found = append(found, exchangeOf(port, m.Data))
			}
		}
	}
	return found, listens, nil
}

// exchangeOf reads the message about a socket, and its attributes.
func exchangeOf(port uint16, message []byte) exchange {
	var info unix.TCPInfo // an older kernel's is shorter, and a newer one's longer
	all, _ := netlink.UnmarshalAttributes(message[diagMessageSize:])
	for _, a := range all {
		if a.Type == diagInfo {
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unsafe.Sizeof(info)), a.Data)
		}
	}
	return exchange{
		sinceReceived: time.Duration(info.Last_data_recv) * time.Millisecond,
		sinceSent:     time.Duration(info.Last_data_sent) * time.Millisecond,
		sinceAcked:    time.Duration(info.Last_ack_recv) * time.Millisecond,
		received:      int64(info.Data_segs_in),
		sent:          int64(info.Data_segs_out),
		bareAcks:      int64(info.Segs_out - info.Data_segs_out),
		clientAcks:    int64(info.Segs_in - info.Data_segs_in),
		unsent:        info.Notsent_bytes > 0,
		port:          port,
		cookie:        binary.NativeEndian.Uint64(message[44:]),
	}
}
