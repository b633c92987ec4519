package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// maxHead limits the size of the request headers. Large cookies and Kerberos tickets fit.
const maxHead = 64 << 10

// http2Window is how much a client may send on a connection before the proxy has read it. It is net/http's default.
const http2Window = 1 << 20

// connKey is the key under which a request's context has its *clientConn.
type connKey struct{}

// Serve accepts HTTP on plain and HTTPS on secure, which are TCP listeners, until ctx ends or one of them fails. Then
// it closes them, and returns when all connections have ended. It interrupts no request, stream or WebSocket. The next
// response on a keep-alive connection tells the client to make a new one, which a successor on the same sockets gets.
func (p *Proxy) Serve(ctx context.Context, plain, secure []net.Listener) error {
	var stopping atomic.Bool
	// A balancer that terminates TLS connects to the plain port. Other clients of the plain port keep no connection:
	// see handle.
	plainServer, secureServer := p.newServer(&stopping, p.limits.balancerIdle), p.newServer(&stopping, p.limits.idle)
	plainServer.DisableGeneralOptionsHandler = true // net/http would answer OPTIONS *, and keep the connection
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var accepting, open sync.WaitGroup
	listeners, config := slices.Concat(plain, secure), p.tlsConfig()
	for i, ln := range listeners {
		server := plainServer
		ln = &listener{Listener: ln, proxy: p, open: &open, serving: serving}
		if i >= len(plain) {
			server, ln = secureServer, tls.NewListener(ln, config)
		}
		accepting.Go(func() { stop(fmt.Errorf("accept on %s: %w", ln.Addr(), server.Serve(ln))) })
	}
	<-serving.Done()
	var err error
	if ctx.Err() == nil {
		err = context.Cause(serving)
	}

	// Server.Shutdown would close idle connections at once, and drop requests that it has just read.
	stopping.Store(true)
	for _, ln := range listeners {
		_ = ln.Close() // fails only if it is closed already
	}
	accepting.Wait()
	p.awaitEnd(&open, plainServer, secureServer)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.replicas {
		r.backend.CloseIdle()
	}
	return err
}

// awaitEnd waits for the open connections of servers that no longer accept.
func (p *Proxy) awaitEnd(open *sync.WaitGroup, servers ...*http.Server) {
	ctx, ended := context.WithCancel(context.Background())
	var closing sync.WaitGroup
	for _, server := range servers {
		closing.Go(func() {
			if p.linger > 0 && retry.Sleep(ctx, p.linger) {
				_ = server.Shutdown(ctx) // fails only when ctx ends
			}
		})
	}
	open.Wait()
	ended()
	closing.Wait()
}

func (p *Proxy) newServer(stopping *atomic.Bool, idle time.Duration) *http.Server {
	return &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// Clients that are never idle must not keep their places while others wait.
			if stopping.Load() || p.budget.waiting.Load() > 0 {
				w.Header().Set("Connection", "close") // in HTTP/2, net/http sends GOAWAY instead
			}
			p.handle(w, r, r.Context().Value(connKey{}).(*clientConn))
		}),
		BaseContext: func(net.Listener) context.Context {
			return context.WithValue(context.Background(), dialLimit{}, p.limits.dial)
		},
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, clientOf(conn))
		},
		ConnState:         func(conn net.Conn, state http.ConnState) { p.budget.noteState(clientOf(conn), state) },
		ReadHeaderTimeout: p.limits.head, // also limits the handshake
		IdleTimeout:       idle,
		MaxHeaderBytes:    maxHead,
		HTTP2: &http.HTTP2Config{
			WriteByteTimeout: p.limits.clientTimeout, MaxReceiveBufferPerConnection: http2Window,
			MaxReadFrameSize: 64 << 10, // a connection keeps a buffer for its largest frame
		},
		ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug), // errors of clients
	}
}

func clientOf(conn net.Conn) *clientConn {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*clientConn)
}

// tlsConfig returns the configuration for all names and all tables. It has the keys of session tickets.
func (p *Proxy) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		CipherSuites: []uint16{ // of TLS 1.2: only those with forward secrecy and AEAD
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
		NextProtos: []string{"h2", "http/1.1"},
		// Without a certificate the client gets the alert "unrecognized name".
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if s := p.routes.Load().host(nameOf(hello.ServerName)); s != nil {
				return s.certificate, nil
			}
			return nil, nil
		},
	}
}
