package sim

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
)

// program is what the containers of an image do. The zero program is an idle worker.
type program struct {
	// ports are opened after startup, and once the service named by awaits accepts connections.
	ports   []uint16
	startup time.Duration
	awaits  string
	// requires names a service without which the program exits with 1 after its startup.
	requires string
	// lifetime is when it exits with exitCode; 0: never.
	lifetime time.Duration
	exitCode int
	// page responds to a request; nil: with 200.
	page func(*replica, pageRequest) page
	// health responds to the health check while the ports are open; nil: with 200.
	health func(*replica, pageRequest) page

	ignoresSIGTERM bool
	startError     string
	missing        bool // no node or registry has the image
}

type pageRequest struct{ host, path, cookie string }

type page struct {
	status           int
	delay            time.Duration
	location, cookie string
}

// forever is the delay of a response that never comes.
const forever = 24 * time.Hour

// programs runs the programs of a world's containers.
type programs struct {
	w           *world
	ctx         context.Context // ends with the world
	running     sync.WaitGroup
	maintenance atomic.Bool // a flag that all versions read, as from a shared database

	mu       sync.Mutex          // guards all below
	byImage  map[string]*program // for containers that start from now on
	replicas []*replica          // including stopped ones
}

func newPrograms(ctx context.Context, w *world) *programs {
	return &programs{w: w, ctx: ctx, byImage: map[string]*program{}}
}

// wait waits for the programs after the end of their world.
func (p *programs) wait() {
	p.running.Wait()
	time.Sleep(time.Minute) // the timeouts of abandoned probes
}

// replica is one run of a program.
type replica struct {
	*program
	all                      *programs
	h                        *host
	id, service, slot, image string
	pid                      int
	addrs                    []string
	started                  time.Time
	stopped                  <-chan struct{}
	overlaps                 bool // another version ran in its slot when it started

	listening, exitedItself atomic.Bool
	requests                atomic.Int64
	firstError              atomic.Pointer[time.Time] // of the first request that it failed
}

func (r *replica) String() string { return r.image + " in slot " + r.slot }

func (r *replica) runs() bool {
	select {
	case <-r.stopped:
		return false
	default:
		return true
	}
}

// accepts reports whether a connection to a port succeeds. r may be nil.
func (r *replica) accepts(port uint16) bool {
	return r != nil && r.runs() && r.listening.Load() && slices.Contains(r.ports, port)
}

// sleep reports whether the replica still runs after d.
func (r *replica) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-r.stopped:
	case <-r.all.ctx.Done():
	}
	return false
}

func (r *replica) exit(code int) {
	r.exitedItself.Store(true)
	if r.all.w.bugs.lostExitCodes {
		code = 0
	}
	r.h.engine.Exit(r.id, code)
}

func (r *replica) main() {
	alive := r.sleep(r.startup)
	for alive && r.awaits != "" && r.call(r.awaits) == nil {
		alive = r.sleep(time.Second)
	}
	if !alive {
		return
	}
	if r.requires != "" && r.call(r.requires) == nil {
		r.exit(1)
		return
	}
	r.listening.Store(true)
	if r.lifetime > 0 && r.sleep(r.lifetime) {
		r.exit(r.exitCode)
	}
}

// call returns the replica that accepts a connection to a service's virtual IP, or nil.
func (r *replica) call(service string) *replica {
	for _, v := range r.h.mesh.table().Virtuals {
		for _, b := range v.Backends {
			if v.Name != inStack(service) || b.Draining {
				continue
			}
			if to := r.all.at(b.Addr); to.accepts(mainPort) {
				return to
			}
		}
	}
	return nil
}

// isHeld reports whether a connection to a service waits instead of being refused.
func (r *replica) isHeld(service string) bool {
	table := r.h.mesh.table()
	for _, v := range table.Virtuals {
		if v.Name == inStack(service) && slices.Contains(table.Held, v.ServiceID) {
			return r.call(service) == nil
		}
	}
	return false
}

func (r *replica) respond(req pageRequest) page {
	r.requests.Add(1)
	if r.page == nil {
		return page{status: http.StatusOK}
	}
	p := r.page(r, req)
	if p.status >= http.StatusBadRequest || p.delay == forever {
		r.firstError.CompareAndSwap(nil, new(time.Now()))
	}
	return p
}

// runChecks runs an HTTP health check.
func (r *replica) runChecks(check *container.HealthConfig) {
	for r.sleep(check.Interval) {
		began, exitCode := time.Now(), 0
		if !r.listening.Load() || len(r.ports) == 0 {
			exitCode = 1
		} else if r.health != nil {
			p := r.health(r, pageRequest{})
			if r.sleep(min(p.delay, check.Timeout)); p.delay > check.Timeout {
				exitCode = -1 // as in the engine
			} else if p.status != http.StatusOK {
				exitCode = 1
			}
		}
		r.h.engine.RecordCheck(r.id, began, exitCode)
	}
}

// dial returns a connection on which the replica serves one probe. r may be nil.
func (r *replica) dial(prober string, port uint16) (net.Conn, error) {
	if !r.accepts(port) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	client, server := net.Pipe()
	r.all.running.Go(func() {
		defer server.Close()
		_ = server.SetDeadline(time.Now().Add(time.Hour)) // fails only if the prober has left
		req, err := http.ReadRequest(bufio.NewReader(server))
		if err != nil || req.ProtoMajor != 1 {
			return
		}
		p := r.respond(pageRequest{req.Host, req.URL.Path, req.Header.Get("Cookie")})
		r.all.w.trace("  %s probes %s%s at %s: %d after %s", prober, req.Host, req.URL.Path, r, p.status, p.delay)
		resp := http.Response{StatusCode: p.status, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{}}
		if p.location != "" {
			resp.Header.Set("Location", p.location)
		}
		if p.cookie != "" {
			resp.Header.Set("Set-Cookie", p.cookie+"; Path=/; Secure; HttpOnly")
		}
		var text strings.Builder
		if r.sleep(p.delay+time.Millisecond) && resp.Write(&text) == nil {
			_, _ = io.WriteString(server, text.String()) // the prober may have given up
		}
	})
	return client, nil
}

func (p *programs) filter(keep func(*replica) bool) (found []*replica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.replicas {
		if keep(r) {
			found = append(found, r)
		}
	}
	return found
}

// find returns a running replica, or nil.
func (p *programs) find(match func(*replica) bool) *replica {
	if found := p.filter(func(r *replica) bool { return r.runs() && match(r) }); len(found) > 0 {
		return found[0]
	}
	return nil
}

func (p *programs) at(addr netip.Addr) *replica {
	return p.find(func(r *replica) bool { return slices.Contains(r.addrs, addr.String()) })
}

func (p *programs) set(image string, to *program) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byImage[image] = to
}

// connect lets a host's agent and proxy see the programs.
func (p *programs) connect(h *host, cfg *agent.Config) {
	byPID := func(pid int) *replica { return p.find(func(r *replica) bool { return r.h == h && r.pid == pid }) }
	cfg.Engine, cfg.VolumeList = programEngine{cfg.Engine, h}, noVolumes{}
	cfg.Listeners = func(pid int) (map[uint16]int, error) {
		r := byPID(pid)
		if r == nil {
			return nil, os.ErrNotExist
		}
		open := map[uint16]int{}
		for _, port := range r.ports {
			if r.accepts(port) {
				open[port] = 0
			}
		}
		return open, nil
	}
	cfg.DialContainer = func(_ context.Context, _ string, pid int, port uint16) (net.Conn, error) {
		return byPID(pid).dial("agent", port)
	}
	// All nodes use the shortcut of the leader's own. A TLS handshake for each probe would take a third of the CPU time.
	cfg.LocalStream = func(id string) net.Conn {
		if leader := p.w.leader(); leader != nil {
			ours, theirs := p.w.net.newConn(h.i), p.w.net.newConn(leader.h.i)
			ours.peer, theirs.peer = theirs, ours
			p.w.net.mu.Lock()
			p.w.net.conns[ours], p.w.net.conns[theirs] = struct{}{}, struct{}{} // so that faults affect it
			p.w.net.mu.Unlock()
			if d := leader.manager.Dispatcher(); d != nil && d.TakeStream(theirs, h.id(), id) {
				return ours
			}
		}
		return nil
	}
	h.proxy.Store(&proxy.Table{})
	cfg.Proxy = proxyhost.New(proxyhost.Config{Simulation: proxyhost.Simulation{
		Apply: func(t proxy.Table) { h.proxy.Store(&t) },
		Dial: func(_ context.Context, to netip.AddrPort) (net.Conn, error) {
			return p.at(to.Addr()).dial("proxy", to.Port())
		},
	}})
}

// noVolumes lets a node tell a deployment that it has no data.
type noVolumes struct{}

func (noVolumes) NamedVolumes(context.Context) ([]*volume.Volume, error)     { return nil, nil }
func (noVolumes) AllContainers(context.Context) ([]container.Summary, error) { return nil, nil }

func (noVolumes) VolumeEvents(ctx context.Context, opened, _ func()) error {
	opened()
	<-ctx.Done()
	return ctx.Err()
}

// programEngine starts a program with each container.
type programEngine struct {
	engineclient.Engine
	h *host
}

func (e programEngine) Start(ctx context.Context, ref string) error {
	if err := e.Engine.Start(ctx, ref); err != nil {
		return err
	}
	have, err := e.Inspect(context.WithoutCancel(ctx), ref)
	if err != nil {
		return err
	}
	p, name := e.h.w.programs, strings.Split(have.Config.Labels[engineclient.LabelTaskName], ".")
	r := &replica{all: p, h: e.h, id: have.ID, pid: have.State.Pid, image: have.Config.Image, started: time.Now(),
		service: strings.TrimPrefix(name[0], inStack("")), slot: name[1]}
	if r.stopped, err = e.h.engine.Stopped(ref); err != nil {
		return err
	}
	for _, n := range have.NetworkSettings.Networks {
		if n.IPAMConfig != nil {
			r.addrs = append(r.addrs, n.IPAMConfig.IPv4Address)
		}
	}
	isRival := func(o *replica) bool { return o.service == r.service && o.slot == r.slot && o.image != r.image }
	r.overlaps = p.find(isRival) != nil
	p.mu.Lock()
	defer p.mu.Unlock()
	r.program, p.replicas = p.byImage[r.image], append(p.replicas, r)
	p.running.Go(r.main)
	if check := have.Config.Healthcheck; check != nil {
		p.running.Go(func() { r.runChecks(check) })
	}
	return nil
}
