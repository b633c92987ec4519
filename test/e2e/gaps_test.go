package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

const (
	defaultDownTime = 3 * time.Second
	// gapAttempts is how often a gap may last until the node is Down. A busy machine can cause that now and then.
	gapAttempts = 3
)

// A gap that is shorter than the Down time closes no connection, to the node or from it, and refuses no new one.
func TestShortGapsCloseNoConnection(t *testing.T) {
	c := ownCluster(t, "gaps", lab.Options{Nodes: 3, Cluster: true})
	routes := deployEchoes(t, c)
	for _, g := range []gap{
		{"vm3", time.Second, defaultDownTime},
		{"vm3", 2 * time.Second, defaultDownTime},
		{"vm1", 2 * time.Second, defaultDownTime},
		{"vm3", 4 * time.Second, 15 * time.Second},
		{"vm3", 10 * time.Second, 15 * time.Second},
		{"vm1", 10 * time.Second, 15 * time.Second},
	} {
		t.Run(fmt.Sprintf("%s for %s of %s", g.host, g.lasts, g.downTime), func(t *testing.T) {
			c.miniswarm(t, "vm1", "update", "--dispatcher-heartbeat", (g.downTime / 3).String())
			forwarded, _ := c.startForward(t, "vm1", "db", ":8000")
			forward := viaAddress(forwarded[0])
			forward.onlyOpen = true // the leader needs the node's session to open a stream
			withForward := func() []echoRoute { return append(routes(), forward) }
			if err := c.checkGap(t.Context(), g, withForward, t.Logf); err != nil {
				t.Error(err)
			}
		})
	}
}

// deployEchoes starts db on vm3 and web on all nodes. It returns a function that lists the routes to them.
func deployEchoes(t *testing.T, c *testCluster) func() []echoRoute {
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "network", "create", "--driver", "overlay", "gaps")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "db", "--constraint", "node.hostname==vm3",
		"--network", "gaps", "--publish", "8080:8000", "--domain", "db.test:8000", c.witness+":1")
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "web", "--mode", "global",
		"--network", "gaps", "--publish", "8081:8000", "--domain", "web.test:8000", c.witness+":1")
	c.waitRouted(t, c.waitRunning(t, "db", 1), 8080, "vm1", "vm2", "vm3")
	c.waitRouted(t, c.waitRunning(t, "web", 3), 8081, "vm1", "vm2", "vm3")
	roots := x509.NewCertPool()
	eventually(t, "the cluster has a CA", stepTimeout, func() error {
		root, err := c.tryMiniswarm(t, "vm1", "domain", "ca")
		roots.AppendCertsFromPEM([]byte(root))
		return err
	})
	to := func(service string, port int, from replica) []echoRoute {
		domain := c.viaDomain(from.host, service+".test", roots)
		return []echoRoute{c.viaName(from, service), viaAddress(c.addr(from.host, port)), domain}
	}
	return func() (all []echoRoute) {
		for _, r := range c.replicas(t, "web") {
			all = append(all, to("db", 8080, r)...)
			for range 3 { // connections go to the replicas in turn
				all = append(all, to("web", 8081, r)...)
			}
		}
		return all
	}
}

// gap is a time in which the switch loses all packets of a host.
type gap struct {
	host            string
	lasts, downTime time.Duration
}

// checkGap returns an error if a gap closes a connection on one of the routes, or fails a new one. It repeats a gap
// that has done so only if there is evidence that the gap has reached the Down time.
func (c *testCluster) checkGap(ctx context.Context, g gap, routes func() []echoRoute, logf func(string, ...any)) error {
	for attempt := 1; ; attempt++ {
		var open []*echo
		err := wait.Within(ctx, stepTimeout, func() (err error) {
			if err = c.checkReady(ctx); err == nil {
				open, err = openEchoes(ctx, routes())
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("before the gap: %w", err)
		}
		downs := c.countDowns()
		stretched, err := c.playGap(ctx, g, open)
		wentDown := c.countDowns() > downs
		logf("%d connections across a gap of %s on %s; stretched: %t; Down: %t; failed: %t",
			len(open), g.lasts, g.host, stretched, wentDown, err != nil)
		if isExcused := stretched || wentDown; err == nil || !isExcused || attempt == gapAttempts {
			return err
		}
	}
}

// playGap uses the connections during a gap and after it, and closes them. stretched reports that the lab has ended the
// gap only after the Down time.
func (c *testCluster) playGap(ctx context.Context, g gap, open []*echo) (stretched bool, _ error) {
	lose := func(percent int) error {
		return errors.Join(c.Lose(ctx, g.host, "", percent), c.Lose(ctx, "", g.host, percent))
	}
	during, end := context.WithCancel(ctx)
	defer end()
	var clients sync.WaitGroup
	failures := make([]error, 2*len(open))
	for i, e := range open {
		clients.Go(func() { failures[i] = e.repeatUntil(during) })
	}
	limit := time.NewTimer(g.downTime)
	err := lose(100)
	for i, e := range open {
		if e.route.onlyOpen {
			continue
		}
		clients.Go(func() {
			retry.Sleep(ctx, g.lasts*time.Duration(i%5)/5)
			if fresh, err := openEcho(ctx, e.route); err != nil {
				failures[len(open)+i] = fmt.Errorf("new connection %w", err)
			} else {
				fresh.conn.Close()
			}
		})
	}
	retry.Sleep(ctx, g.lasts)
	err = errors.Join(err, lose(0))
	select {
	case <-limit.C:
		stretched = true
	default:
	}
	// A node that is going to be Down because of this gap is so by then. Its connections would be closed afterwards.
	retry.Sleep(ctx, g.downTime-g.lasts)
	end()
	clients.Wait()
	return stretched, errors.Join(err, errors.Join(failures...))
}

// countDowns returns how often any leader has marked a node as Down.
func (c *testCluster) countDowns() (n int) {
	for _, h := range c.hosts {
		log, _ := os.ReadFile(h.DaemonLog) // without a log, nothing is excused
		n += strings.Count(string(log), "node is down")
	}
	return n
}

// echoRoute is a way to port 8000 of a witness.
type echoRoute struct {
	name, host string // host is the value of the Host header
	dial       func(context.Context) (net.Conn, error)
	onlyOpen   bool // new connections may fail during a gap
}

func viaAddress(addr string) echoRoute {
	return echoRoute{name: "to " + addr, host: addr, dial: func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: stepTimeout}).DialContext(ctx, "tcp", addr)
	}}
}

func (c *testCluster) viaDomain(host, domain string, roots *x509.CertPool) echoRoute {
	dialer := tls.Dialer{
		NetDialer: &net.Dialer{Timeout: stepTimeout}, Config: &tls.Config{ServerName: domain, RootCAs: roots},
	}
	dial := func(ctx context.Context) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", c.addr(host, 443)) }
	return echoRoute{name: "to " + domain + " on " + host, host: domain, dial: dial}
}

// viaName connects from a witness to the virtual IP of a service. The engine's socket has no gaps.
func (c *testCluster) viaName(from replica, service string) echoRoute {
	dial := func(ctx context.Context) (net.Conn, error) {
		engine := c.engine(from.host)
		created, err := engine.ContainerExecCreate(ctx, from.id, container.ExecOptions{
			Cmd: []string{"/witness", "pipe", service + ":8000"},

			AttachStdin: true, AttachStdout: true, AttachStderr: true,
		})
		if err != nil {
			return nil, err
		}
		attached, err := engine.ContainerExecAttach(ctx, created.ID, container.ExecAttachOptions{})
		if err != nil {
			return nil, err
		}
		r, w := io.Pipe()
		go func() { // ends when the connection is closed
			var stderr strings.Builder
			_, err := stdcopy.StdCopy(w, &stderr, attached.Reader)
			w.CloseWithError(fmt.Errorf("the client has ended with %q (%v)", stderr.String(), err))
		}()
		return execConn{attached.Conn, r}, nil
	}
	return echoRoute{name: "to the virtual IP of " + service + " from " + from.host, host: service, dial: dial}
}

// execConn is the input and the output of a command in a container.
type execConn struct {
	net.Conn
	output *io.PipeReader
}

func (c execConn) Read(p []byte) (int, error) { return c.output.Read(p) }
func (c execConn) Close() error               { return errors.Join(c.output.Close(), c.Conn.Close()) }

// echo is a connection on which a witness repeats what it gets. It is upgraded like a WebSocket, so the reverse proxy
// cannot hide a failure by a retry.
type echo struct {
	route echoRoute
	conn  net.Conn
	in    *bufio.Reader
}

func openEchoes(ctx context.Context, routes []echoRoute) (all []*echo, _ error) {
	for _, route := range routes {
		e, err := openEcho(ctx, route)
		if err != nil {
			for _, e := range all {
				e.conn.Close()
			}
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

func openEcho(ctx context.Context, route echoRoute) (*echo, error) {
	conn, err := route.dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", route.name, err)
	}
	e := &echo{route, conn, bufio.NewReader(conn)}
	_ = conn.SetDeadline(time.Now().Add(stepTimeout))
	fmt.Fprintf(conn, "GET /echo HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n", route.host)
	resp, err := http.ReadResponse(e.in, nil)
	if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
		err = errors.New(resp.Status)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", route.name, err)
	}
	return e, nil
}

// repeatUntil exchanges lines, the last of them after ctx has ended. It closes the connection.
func (e *echo) repeatUntil(ctx context.Context) error {
	defer e.conn.Close()
	for more := true; more; {
		more = retry.Sleep(ctx, 100*time.Millisecond)
		_ = e.conn.SetDeadline(time.Now().Add(stepTimeout))
		_, err := fmt.Fprintln(e.conn, "still there?")
		if err == nil {
			_, err = e.in.ReadString('\n')
		}
		if err != nil {
			return fmt.Errorf("open connection %s, at %s: %w", e.route.name, time.Now().Format(chaosTime), err)
		}
	}
	return nil
}
