package lab

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"time"
)

// This file starts, stops and disconnects the lab's hosts. A host is a simulated server: a set of namespaces with its
// own dockerd and miniswarm daemon. "The machine" is the real computer, and the fabric is the network between them.

// Time limits for the steps of a start. On an idle machine each step takes less than a tenth.
const (
	bootTimeout   = 20 * time.Second
	engineTimeout = 3 * time.Minute // an engine restarts all its containers before it responds
	daemonTimeout = 30 * time.Second
	endTimeout    = 5 * time.Second
)

// Host is the state of a host at the time of the call.
type Host struct {
	Name string
	// Addr is the host's address in the lab's network, the same after every boot unless it was moved.
	Addr netip.Addr
	// Addr6 is the host's IPv6 address, which never changes.
	Addr6 netip.Addr
	// Manager says that the lab makes this host a manager when it forms the cluster.
	Manager bool
	// On reports whether the host runs, Engine and Daemon whether its dockerd and its miniswarm daemon run.
	On, Engine, Daemon bool
	// Cut reports whether the network port is off.
	Cut bool
	// Faults describes the other faults that were injected.
	Faults []string
	// EngineSocket and DaemonSocket are unix sockets that the machine reaches as well as the host.
	EngineSocket, DaemonSocket string
	// EngineLog and DaemonLog are files that grow over all boots.
	EngineLog, DaemonLog string
	// PID is the host's first process, for nsenter; 0 when off.
	PID int
}

// Hosts lists the hosts, vm1 first.
func (l *Lab) Hosts() ([]Host, error) {
	r, err := readRecord(l.dir)
	if err != nil {
		return nil, err
	}
	hosts := make([]Host, len(r.Hosts))
	for i, h := range r.Hosts {
		hosts[i] = l.describe(h)
		for _, f := range r.Losses {
			if f.touches(h.Name) {
				hosts[i].Faults = append(hosts[i].Faults, f.String())
			}
		}
	}
	return hosts, nil
}

// Host returns one host by name.
func (l *Lab) Host(name string) (Host, error) {
	h, err := l.host(name)
	return l.describe(h), err
}

func (l *Lab) describe(h hostRecord) Host {
	h.dropFaultsOfDead()
	d := Host{
		Name: h.Name, Addr: h.Addr, Addr6: ipv6Of(h.home()), Manager: h.Manager, Cut: h.Cut,
		On: h.Init.alive(), Engine: h.Engine.alive(), Daemon: h.Daemon.alive(), Faults: slices.Clone(h.Faults),
		EngineSocket: l.path(h.Name, engineSocket), DaemonSocket: l.path(h.Name, daemonSocket),
		EngineLog: l.path(h.Name, engineLog), DaemonLog: l.path(h.Name, daemonLog),
	}
	if d.On {
		d.PID = h.Init.PID
	}
	if h.Ahead != 0 {
		d.Faults = append(d.Faults, "clock "+ahead(h.Ahead))
	}
	return d
}

func (l *Lab) path(elem ...string) string { return filepath.Join(append([]string{l.dir}, elem...)...) }

// Start boots a host with the disk and address that it had. On a host that runs it starts the engine and the daemon if
// they do not run. Start returns when both respond.
func (l *Lab) Start(ctx context.Context, host string) error {
	return l.withStartHint(l.startHost(ctx, host), host)
}

// withStartHint adds the hint to an error of startHost.
func (l *Lab) withStartHint(err error, host string) error {
	h, unknown := l.host(host)
	start := fmt.Sprintf("then run 'miniswarm lab start %s %s'.", host, flagsOf(l.dir))
	switch {
	case err == nil || unknown != nil || errors.Is(err, ErrUnsupported):
		return err
	case !h.Init.alive():
		return withHint(err, "Fix this on the machine that runs the lab, "+start)
	case errors.Is(err, errExitedAtOnce) && !h.Engine.alive():
		return withHint(err, l.brokenEngineHint(h))
	case errors.Is(err, errExited):
		return withHint(err, "Fix the problem that the log shows, "+start)
	}
	return withHint(err, l.restartHint(host))
}

// startHost is Start for callers that have their own hint.
func (l *Lab) startHost(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.host(host)
		if err != nil {
			return err
		}
		if !h.Init.alive() {
			if h, err = l.boot(ctx, h); err != nil {
				return err
			}
		}
		if err := l.startEngine(ctx, h); err != nil {
			return err
		}
		if l.opts.NoDaemon {
			return nil
		}
		return l.startDaemon(ctx, h)
	})
}

// Fail cuts the host's power: all its processes end at once, and its peers do not even see connections close. A disk of
// its own (Options.DiskMiB) loses what was not synced; other files keep all that was written. Fail does nothing to a
// host that is off.
func (l *Lab) Fail(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.host(host)
		if err != nil {
			return err
		}
		// The network port goes first: the kernel would close the sockets of dying processes, and peers would notice.
		if err := l.fabric().unplug(ctx, h); err != nil {
			return withHint(fmt.Errorf("host %s was not turned off: %w", host, err), "Repeat the command.")
		}
		thawed := endFaults(ctx, l.dir, h)
		kept := l.loseUnsynced(h)
		if err := errors.Join(thawed, thawContainers(l.dir, h), h.Init.kill(ctx)); err != nil {
			return withHint(fmt.Errorf("host %s is disconnected, but may still be running: %w", host, err),
				"Repeat the command.")
		}
		if err := errors.Join(l.dropPageCache(h), removeCgroups(ctx, hostGroup(l.dir, host))); err != nil {
			return fmt.Errorf("host %s is off, but not cleaned up: %w; repeat the command", host, err)
		}
		if err := l.updateHost(ctx, host, func(h *hostRecord) {
			h.Init, h.Engine, h.Daemon, h.Cut = process{}, process{}, process{}, false
			h.Faults = slices.DeleteFunc(h.Faults, endsWithResume)
		}); err != nil {
			return notRecorded("host "+host+" is off", err)
		}
		if kept != nil {
			return fmt.Errorf("host %s is off, but its disk has kept what was not synced: %w", host, kept)
		}
		return nil
	})
}

// notRecorded is the error for a change that was made, but could not be saved.
func notRecorded(change string, err error) error {
	return withHint(fmt.Errorf("%s, but the lab has not recorded that: %w", change, err), "Repeat the command.")
}

// Cut switches the host's network port off. The host keeps running.
func (l *Lab) Cut(ctx context.Context, host string) error { return l.setLink(ctx, host, true) }

// Heal switches the network port on, and ends frame loss from and to the host.
func (l *Lab) Heal(ctx context.Context, host string) error {
	if err := l.changeLosses(ctx, func(r *record) error {
		r.Losses = slices.DeleteFunc(r.Losses, func(f loss) bool { return f.touches(host) })
		return nil
	}); err != nil {
		return err
	}
	return l.setLink(ctx, host, false)
}

func (l *Lab) setLink(ctx context.Context, host string, cut bool) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		state := "up"
		if cut {
			state = "down"
		}
		if err := l.fabric().link(ctx, h, state); err != nil {
			return withHint(err, l.restartHint(host))
		}
		if err := l.updateHost(ctx, host, func(h *hostRecord) { h.Cut = cut }); err != nil {
			return notRecorded("the network link of "+host+" is now "+state, err)
		}
		return nil
	})
}

// KillEngine kills dockerd. Its containers keep running. When dockerd starts again it stops them, unless EngineArgs has
// --live-restore.
func (l *Lab) KillEngine(ctx context.Context, host string) error {
	return l.endOne(ctx, host, "engine", func(h *hostRecord) *process { return &h.Engine }, process.kill)
}

// StopEngine sends SIGTERM to dockerd, which stops its containers first.
func (l *Lab) StopEngine(ctx context.Context, host string) error {
	return l.endOne(ctx, host, "engine", func(h *hostRecord) *process { return &h.Engine }, process.stop)
}

// StartEngine starts dockerd unless it runs, and returns when it responds.
func (l *Lab) StartEngine(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		return l.startEngine(ctx, h)
	})
}

// KillDaemon kills the host's miniswarm daemon. Containers keep running.
func (l *Lab) KillDaemon(ctx context.Context, host string) error {
	return l.endOne(ctx, host, "miniswarm daemon", func(h *hostRecord) *process { return &h.Daemon }, process.kill)
}

// StopDaemon sends SIGTERM to the host's miniswarm daemon and waits until it has ended.
func (l *Lab) StopDaemon(ctx context.Context, host string) error {
	return l.endOne(ctx, host, "miniswarm daemon", func(h *hostRecord) *process { return &h.Daemon }, process.stop)
}

// StartDaemon starts the miniswarm daemon unless it runs, and returns when it responds.
func (l *Lab) StartDaemon(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		if l.opts.MiniswarmBinary == "" {
			return fmt.Errorf("start daemon on %s: lab %s was made without a miniswarm binary; "+
				"create a new lab with `miniswarm lab up`", host, l.name)
		}
		return l.startDaemon(ctx, h)
	})
}

func (l *Lab) endOne(
	ctx context.Context, host, what string, which func(*hostRecord) *process, end func(process, context.Context) error,
) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		if err := end(*which(&h), ctx); err != nil {
			return withHint(fmt.Errorf("cannot stop the %s on %s: %w", what, host, err), l.restartHint(host))
		}
		return l.updateHost(ctx, host, func(h *hostRecord) {
			*which(h) = process{}
			h.dropFaultsOfDead()
		})
	})
}

// locked runs op under the host's lock, which other processes respect as well.
func (l *Lab) locked(ctx context.Context, host string, op func() error) error {
	if _, err := l.host(host); err != nil {
		return err
	}
	if err := Check(); err != nil {
		return err
	}
	unlock, err := lock(ctx, l.path(host+".lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return l.removed()
	}
	if err != nil {
		return fmt.Errorf("cannot lock host %s: %w", host, err)
	}
	defer unlock()
	return op()
}
