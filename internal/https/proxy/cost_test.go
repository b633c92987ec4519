package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// measuredProxy is the variable that makes this program a proxy: its kind and the address of its replica.
const measuredProxy = "MINISWARM_TEST_PROXY"

// BenchmarkCost measures the CPU time for a request, beside httputil.ReverseProxy behind the same TLS. Each proxy has a
// process of its own, so the time has its garbage collection, but neither client nor replica.
//
//	go test -run - -bench Cost ./internal/https/proxy
func BenchmarkCost(b *testing.B) {
	for _, load := range []struct {
		name                   string
		version, size, clients int
		kept                   bool
	}{
		{"kept", 1, 100, 64, true},
		{"http2", 2, 100, 64, true},
		{"handshakes", 1, 100, 8, false},
		{"1MiB", 1, 1 << 20, 8, true},
	} {
		for _, kind := range []string{"miniswarm", "ReverseProxy"} {
			b.Run(load.name+"/"+kind, func(b *testing.B) {
				r, child, stop := startMeasured(b, kind, load.size)
				c := r.client(load.version)
				c.DisableKeepAlives, c.TLSClientConfig.CurvePreferences = !load.kept, []tls.CurveID{tls.X25519}
				expect(b, c.get("/"), "200") // or each client of HTTP/2 would make a connection
				var clients sync.WaitGroup
				for first := range load.clients {
					clients.Go(func() {
						for i := first; i < b.N; i += load.clients {
							c.fetch(load.size)
						}
					})
				}
				clients.Wait()
				stop()
				used := child.ProcessState.UserTime() + child.ProcessState.SystemTime()
				b.ReportMetric(float64(used/time.Microsecond)/float64(b.N), "proxy-µs/op")
			})
		}
	}
}

// startMeasured starts a proxy in its own process, before a replica whose responses have that size.
func startMeasured(b *testing.B, kind string, size int) (r *rig, child *exec.Cmd, stop func()) {
	r = &rig{t: b, secure: must(net.Listen("tcp", "127.0.0.1:0"))}
	replica, ln := r.listen("a")
	go respondToAll(ln, responseOf(size))
	socket := must(r.secure.(*net.TCPListener).File())
	defer socket.Close()
	child = exec.Command(os.Args[0])
	child.Env = []string{fmt.Sprint(measuredProxy, "=", kind, " ", replica.Addr)}
	child.ExtraFiles = []*os.File{socket}
	stdin := must(child.StdinPipe())
	if err := child.Start(); err != nil {
		b.Fatal(err)
	}
	return r, child, func() {
		r.secure.Close()
		stdin.Close()
		if err := child.Wait(); err != nil {
			b.Fatal(err)
		}
	}
}

func init() {
	kind, addr, isChild := strings.Cut(os.Getenv(measuredProxy), " ")
	if !isChild {
		return
	}
	p, ln := New(Options{}), must(net.FileListener(os.NewFile(3, "socket")))
	p.limits = withoutShortLimits(p.limits)
	r := &rig{certificate: newCertificate(shop)}
	if err := p.Apply(r.table(Replica{TaskID: "a", Addr: netip.MustParseAddrPort(addr)})); err != nil {
		panic(err)
	}
	go func() {
		if kind == "miniswarm" {
			panic(p.Serve(context.Background(), nil, []net.Listener{ln}))
		}
		panic(http.Serve(tls.NewListener(ln, p.tlsConfig()), &httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(&url.URL{Scheme: "http", Host: addr})
				r.SetXForwarded()
			},
			Transport:  &http.Transport{MaxIdleConnsPerHost: 100, DisableCompression: true},
			BufferPool: new(bufferPool),
		}))
	}()
	_, _ = io.Copy(io.Discard, os.Stdin) // until the benchmark ends
	os.Exit(0)
}

// bufferPool spares ReverseProxy a new buffer for each response, as Caddy and Traefik do.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Put(b []byte) { p.pool.Put(&b) }

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, 64<<10)
}
