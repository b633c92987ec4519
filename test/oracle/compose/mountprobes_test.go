package compose

import (
	"net"
	"net/rpc"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// view is what one process of the matrix saw at one time.
type view struct {
	report.Mount
	client *rpc.Client
}

// reread fails if the process has exited.
func (v view) reread() (view, error) {
	v.Mount = report.Mount{}
	hang := time.AfterFunc(wait.Limit, v.crash)
	defer hang.Stop()
	err := v.client.Call("Mount.Read", struct{}{}, &v.Mount)
	return v, err
}

func (v view) crash() { v.client.Close() }

func (v view) sees(other view) bool { return slices.Contains(v.Marks, other.Mark) }

// hasDataOf reports whether v has all that an earlier process of its service saw.
func (v view) hasDataOf(old view) bool {
	lacks := func(mark string) bool { return !slices.Contains(v.Marks, mark) }
	return v.Service == old.Service && !slices.ContainsFunc(old.Marks, lacks)
}

type views []view

func (all views) where(keep func(view) bool) views {
	return slices.DeleteFunc(slices.Clone(all), func(v view) bool { return !keep(v) })
}

func (all views) of(services ...string) views {
	return all.where(func(v view) bool { return slices.Contains(services, v.Service) })
}

func (all views) on(node string) views { return all.where(func(v view) bool { return v.Node == node }) }

func (all views) has(v view) bool {
	return slices.ContainsFunc(all, func(other view) bool { return other.Mark == v.Mark })
}

func (all views) without(others views) views {
	return all.where(func(v view) bool { return !others.has(v) })
}

func (all views) haveDataOf(old view) bool {
	return slices.ContainsFunc(all, func(v view) bool { return v.hasDataOf(old) })
}

// mountProbes accepts the connections of a system's probes.
type mountProbes struct {
	mu      sync.Mutex
	atStart views
}

func listenForProbes(t *testing.T, shared string) *mountProbes {
	listener, err := net.Listen("unix", filepath.Join(shared, report.ControlSocket))
	check(t, err)
	p := &mountProbes{}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			v, err := view{client: rpc.NewClient(conn)}.reread()
			if err != nil {
				t.Logf("a probe of the matrix did not respond: %v", err)
				v.crash()
				continue
			}
			p.mu.Lock()
			p.atStart = append(p.atStart, v)
			p.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		listener.Close()
		accepting.Wait()
		for _, v := range p.started() {
			v.crash()
		}
	})
	return p
}

// started returns what each process saw at its start, including those that have exited.
func (p *mountProbes) started() views {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.atStart)
}

// running returns what the running processes see now.
func (p *mountProbes) running() views {
	var all views
	for _, v := range p.started() {
		if now, err := v.reread(); err == nil {
			all = append(all, now)
		}
	}
	return all
}

// await waits until the running processes pass a check.
func (p *mountProbes) await(t *testing.T, check func(views) error) error {
	return wait.Within(t.Context(), 2*wait.Limit, func() error { // over a hundred containers may start at once
		time.Sleep(500 * time.Millisecond) // each check wakes all probes
		return check(p.running())
	})
}
