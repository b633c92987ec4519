package lb

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"
)

func TestChecksPassABackendThatRequiresTheProxyProtocol(t *testing.T) {
	server := serveTCP(t, func(conn *net.TCPConn) {
		r := bufio.NewReader(conn)
		if header, err := proxyproto.Read(r); err != nil || !header.Command.IsLocal() {
			return
		}
		if _, err := http.ReadRequest(r); err == nil {
			_, _ = io.WriteString(conn, "HTTP/1.1 204 No Content\r\n\r\n")
		}
	})
	b, _, _ := start(t, Config{Source: Static{server.address()}, ProxyProtocol: true, Check: Check{Path: "/"}})
	if err := b.probe(t.Context(), server.address()); err != nil {
		t.Error(err)
	}
}

func TestProxyProtocolIsRefusedInHTTPMode(t *testing.T) {
	_, err := New(Config{Listen: "127.0.0.1:0", Mode: HTTP, ProxyProtocol: true})
	if err == nil || !strings.Contains(err.Error(), "--proxy-protocol") {
		t.Errorf("err = %v", err)
	}
}
