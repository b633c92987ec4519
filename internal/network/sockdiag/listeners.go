package sockdiag

import (
	"net/netip"
	"slices"

	"github.com/prometheus/procfs"
)

// Listeners returns the listening sockets in the network namespace of a process. It also works without privileges and
// without the kernel module tcp_diag, but slowly, and then leaves out Cookie and Info.
func Listeners(process string) ([]Socket, error) {
	if conn, err := Open(process); err == nil {
		defer conn.Close()
		if sockets, err := conn.List(Listen); err == nil {
			return sockets, nil
		}
	}
	return listenersInProc(process)
}

func listenersInProc(process string) (sockets []Socket, err error) {
	fs, err := procfs.NewFS(process)
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink, which procfs recommends, has failed
	four, err := fs.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 as above
	six, _ := fs.NetTCP6() // a kernel without IPv6 has no such table
	for _, s := range slices.Concat(four, six) {
		if addr, ok := netip.AddrFromSlice(s.LocalAddr); ok && State(s.St) == Listen {
			local := netip.AddrPortFrom(addr, uint16(s.LocalPort))
			sockets = append(sockets, Socket{State: Listen, Local: local, Backlog: int(s.RxQueue)})
		}
	}
	return sockets, nil
}
