package ingress

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func TestHalfClosedConnectionGetsLateResponse(t *testing.T) {
	c := newCluster(t, options{hosts: 1})
	h, client := c.hosts[0], c.plug("client", addr("192.0.2.100"))
	const limits = "net.netfilter.nf_conntrack_tcp_timeout_"
	h.run("sysctl", "-w", limits+"close_wait=1", limits+"fin_wait=1") // for the kernel's 60 and 120 s
	ct := c.replicas(ingressID, 1)[0]
	c.ports[0].Target = 9000
	c.apply()
	var l net.Listener
	ct.must(func() (err error) { l, err = net.Listen("tcp", ":9000"); return err })
	defer l.Close()
	conn, err := client.dial("tcp", h.at(80))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	served, err := l.Accept()
	if err := errors.Join(err, conn.(*net.TCPConn).CloseWrite()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
	io.WriteString(served, "late")
	served.Close()
	if got, err := io.ReadAll(conn); string(got) != "late" {
		t.Errorf("answer %q: %v", got, err)
	}

	h.run("sysctl", "-w", limits+"fin_wait=7200")
	h.must(func() error { _, err := h.mesh.Verify(t.Context()); return err })
	if got := strings.TrimSpace(h.run("sysctl", "-n", limits+"fin_wait")); got != "7200" {
		t.Errorf("the administrator's higher limit became %s", got)
	}
}
