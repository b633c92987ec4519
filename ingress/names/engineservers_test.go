package names

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/fstest"

	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestEngineServersComeBeforeThoseOfTheNode(t *testing.T) {
	wait.WithStoppedClock(t, func(t *testing.T) {
		packets, err := net.ListenPacket("udp4", "127.0.71.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			w.WriteMsg(new(dns.Msg).SetReply(q))
		})}
		go server.ActivateAndServe()
		defer server.Shutdown()
		u := upstreams{log: slog.New(slog.DiscardHandler), slots: make(chan struct{}, 1)}
		u.port, u.servers = uint16(packets.LocalAddr().(*net.UDPAddr).Port), []netip.Addr{netip.MustParseAddr("127.0.71.2")}
		u.engine.machine.Root = fstest.MapFS{"etc/docker/daemon.json": {Data: []byte(`{"dns": ["127.0.71.1"]}`)}}
		ask := func(ofSpec ...netip.Addr) int {
			q := new(dns.Msg).SetQuestion("intranet.example.", dns.TypeA)
			return u.ask(t.Context(), q, ofSpec, func(netip.Addr) bool { return false }, false).Rcode
		}
		if ask() != dns.RcodeSuccess {
			t.Error("the engine's server was not asked")
		}
		if ask(netip.MustParseAddr("127.0.71.3")) != dns.RcodeServerFailure {
			t.Error("the engine's server was asked instead of the service's")
		}
	})
}
