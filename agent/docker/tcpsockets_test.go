package docker

import (
	"os"
	"testing"

	"github.com/prometheus/procfs"
)

func TestOnlyAnEmptyTableOfSocketsIsSkipped(t *testing.T) {
	for _, c := range []struct {
		name     string
		counters []procfs.NetSockstatProtocol
		err      error
		read     bool
	}{
		{name: "only UDP", counters: []procfs.NetSockstatProtocol{{Protocol: "TCP"}, {Protocol: "UDP", InUse: 1}}},
		{name: "no IPv6", counters: []procfs.NetSockstatProtocol{{Protocol: "TCP6"}}},
		{name: "a socket", read: true,
			counters: []procfs.NetSockstatProtocol{{Protocol: "TCP", InUse: 1}, {Protocol: "UDP"}}},
		{name: "no counter for TCP", read: true},
		{name: "the process has ended", err: os.ErrNotExist, read: true},
	} {
		read := false
		counters := func() (*procfs.NetSockstat, error) { return &procfs.NetSockstat{Protocols: c.counters}, c.err }
		_, _ = tcpSockets(counters, func() (procfs.NetTCP, error) { read = true; return nil, nil })
		if read != c.read {
			t.Errorf("%s: the table was read: %t", c.name, read)
		}
	}
}
