package proxyhost

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

// This file defines the protocol between the daemon and the reverse proxy's process, over a unix socket. On such a
// control connection the proxy first sends its descriptors, then a greeting. From then on it responds to each request
// with a reply. All three are JSON, and must stay readable for other versions of miniswarm.

// greeting describes a proxy to a daemon.
type greeting struct {
	// Binary is the result of binaryID in the daemon that started the proxy.
	Binary  string
	Started time.Time
	// Plain is the number of sockets for HTTP. The descriptors are the log, these sockets, and those for HTTPS. A proxy
	// that has retired has only the log.
	Plain int
	// Table is nil until the proxy has received a routing table.
	Table *proxy.Table
}

type request struct {
	Table *proxy.Table `json:",omitempty"`
	// KeepSites says that the certificates and rules are those of the last table.
	KeepSites bool `json:",omitempty"`
	// Retire makes the proxy stop accepting, and exit when its last connection closes.
	Retire bool `json:",omitempty"`
	Counts bool `json:",omitempty"`
	Logs   bool `json:",omitempty"`
	// Memory is zero if it has not changed.
	Memory proxy.Memory `json:",omitzero"`
}

type reply struct {
	// Err names the parts of the table that the proxy cannot use.
	Err    string             `json:",omitempty"`
	Counts []proxy.Counts     `json:",omitempty"`
	Logs   []requestlog.Batch `json:",omitempty"`
	// Busy has the ids of the draining tasks that still have open requests. Every reply has it.
	Busy []string `json:",omitempty"`
	// Used is the proxy's memory in bytes. Every reply has it.
	Used int64 `json:",omitempty"`
}

// maxDescriptors is more than a proxy sends.
const maxDescriptors = 16

func sendDescriptors(c *net.UnixConn, fds []int) error {
	_, _, err := c.WriteMsgUnix([]byte{'\n'}, unix.UnixRights(fds...), nil)
	return err
}

// receiveDescriptors returns at least one descriptor, or an error.
func receiveDescriptors(c *net.UnixConn) ([]int, error) {
	oob := make([]byte, unix.CmsgSpace(4*maxDescriptors))
	_, n, _, _, err := c.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(errors.New("it sent no descriptors"), err)
	}
	return unix.ParseUnixRights(&messages[0])
}

func closeAll(fds ...int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}
