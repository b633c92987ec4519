package proxy

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"testing"
)

func TestPortsShareLimitOfFlows(t *testing.T) {
	replica, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer replica.Close()
	const free, ofOtherPorts = 3, maxAllFlows - 3
	allFlows.Store(ofOtherPorts)
	defer allFlows.Store(0)
	u := &udpProxy{flows: map[flowKey]*net.UDPConn{}, Proxy: &Proxy{
		connect: func(netip.Addr) (net.Conn, error) { return net.Dial("udp4", replica.LocalAddr().String()) },
	}}
	ctx, cancel := context.WithCancel(t.Context())
	for i := range 10 {
		u.sendOn(ctx, []byte("question"), flowKey{local: strconv.Itoa(i)})
	}
	u.mu.Lock()
	if len(u.flows) != free {
		t.Errorf("%d flows, want %d", len(u.flows), free)
	}
	u.mu.Unlock()
	cancel()
	u.running.Wait()
	if left := allFlows.Load() - ofOtherPorts; left != 0 {
		t.Errorf("%d flows still count after their end", left)
	}
}
