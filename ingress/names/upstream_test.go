package names

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// Some routers have no TCP, and respond over UDP with more bytes than the query allows.
func TestLongResponsesArrive(t *testing.T) {
	wait.WithStoppedClock(t, func(t *testing.T) {
		w := newWorld(t)
		packets, err := net.ListenPacket("udp4", fmt.Sprintf("127.0.70.1:%d", w.port))
		if err != nil {
			t.Fatal(err)
		}
		const records = 12
		router := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(rw dns.ResponseWriter, q *dns.Msg) {
			m := new(dns.Msg).SetReply(q)
			for range records {
				head := dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}
				m.Answer = append(m.Answer, &dns.TXT{Hdr: head, Txt: []string{strings.Repeat("x", 120)}})
			}
			rw.WriteMsg(m)
		})}
		go router.ActivateAndServe()
		defer router.Shutdown()
		for _, tc := range []struct {
			network string
			edns    uint16
			whole   bool
		}{{"udp", 0, false}, {"udp", 1232, false}, {"udp", 4096, true}, {"tcp", 0, true}} {
			q := new(dns.Msg).SetQuestion("example.com.", dns.TypeTXT)
			if tc.edns > 0 {
				q.SetEdns0(tc.edns, false)
			}
			client := dns.Client{Net: tc.network, Timeout: wait.Limit}
			container := net.ParseIP("127.0.60.1")
			client.Dialer = &net.Dialer{LocalAddr: &net.UDPAddr{IP: container}}
			if tc.network == "tcp" {
				client.Dialer.LocalAddr = &net.TCPAddr{IP: container}
			}
			r, _, err := client.Exchange(q, fmt.Sprintf("127.0.50.1:%d", w.port))
			if err != nil || len(r.Answer) == 0 || r.Truncated == tc.whole || (len(r.Answer) == records) != tc.whole {
				t.Errorf("%+v: %v, %v", tc, r, err)
			}
		}
	})
}

func TestUnreadableFileIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	u := upstreams{log: slog.New(slog.NewTextHandler(&log, nil)), file: filepath.Join(t.TempDir(), "conf")}
	socket, err := net.Listen("unix", u.file) // not even root can open a socket as a file
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	for range 10 {
		u.nodeServers()
	}
	if n := strings.Count(log.String(), "cannot read resolv.conf"); n != 1 {
		t.Errorf("%d lines:\n%s", n, &log)
	}
}
