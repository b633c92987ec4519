package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/miniswarm/miniswarm/ingress/lb"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestTheLoadBalancerKeepsTheClientsAddress(t *testing.T) {
	r := onLoopback(t)
	r.apply(trusting(r.table(r.replica("a", tellOrigin)), "127.0.0.1/32"))
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	balancer := must(lb.New(lb.Config{
		Listener: ln, Source: lb.Static{r.secure.Addr().String()}, ProxyProtocol: true, Grace: -1,
		DialTimeout: wait.Limit, Check: lb.Check{Timeout: wait.Limit},
	}))
	ctx, stop := context.WithCancel(t.Context())
	ran := make(chan error)
	go func() { ran <- balancer.Run(ctx) }()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 7)}}
	conn := tls.Client(must(dialer.Dial("tcp", ln.Addr().String())), clientTLS(shop))
	expect(t, summary(ask(conn, head("GET /", "X-Forwarded-For: 192.0.2.1"))), "200 127.0.0.7|https|")
	conn.Close()
	stop()
	if err := <-ran; err != nil {
		t.Error(err)
	}
}
