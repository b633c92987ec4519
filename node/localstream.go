package node

import (
	"net"
	"os"
	"syscall"
)

// localStream opens the byte stream with this id, which the leader has requested from the agent, if both run in this
// process. It uses a socket pair, and returns the agent's end. TCP and TLS would take a third of the CPU time of a
// backup. After a failure it returns nil, and the agent uses the cluster port.
func (m *membership) localStream(id string) net.Conn {
	lm := m.manager()
	if lm == nil {
		return nil
	}
	d := lm.manager.Dispatcher()
	if d == nil {
		return nil
	}
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	var ends []net.Conn
	for _, fd := range fds {
		f := os.NewFile(uintptr(fd), "stream")
		if conn, err := net.FileConn(f); err == nil {
			ends = append(ends, conn)
		}
		_ = f.Close() // the connection has a copy
	}
	if len(ends) == 2 && d.TakeStream(ends[0], m.nodeID, id) {
		return ends[1]
	}
	for _, conn := range ends {
		_ = conn.Close()
	}
	return nil
}
