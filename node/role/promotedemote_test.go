package role

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

const worker, manager = identity.Worker, identity.Manager

// fakeMachine plays disk, certificate and raft group for a supervisor. It records what the supervisor does, and when.
type fakeMachine struct {
	*Supervisor[*parts]
	stop context.CancelCauseFunc
	done chan error
	log  bytes.Buffer // to be read after Run has returned

	mu       sync.Mutex
	began    time.Time
	role     identity.Role            // guarded by mu
	fails    map[string]error         // guarded by mu; errors of steps
	takes    map[string]time.Duration // guarded by mu; durations of steps
	recorded []string                 // guarded by mu
	last     *parts                   // guarded by mu; the parts that were opened last
	raftID   uint64                   // guarded by mu; the latest raft id
}

// parts are a manager's parts for one membership.
type parts struct {
	m   *fakeMachine
	id  uint64
	end chan error
}

func (p *parts) Run(ctx context.Context) error {
	_ = p.m.step(context.Background(), "run %d", p.id)
	var err error
	select {
	case err = <-p.end:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	_ = p.m.step(context.Background(), "end %d: %v", p.id, err)
	return err
}

func (p *parts) Close() error { return p.m.step(context.Background(), "close %d", p.id) }

func (m *fakeMachine) record(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := fmt.Sprintf("%gs ", time.Since(m.began).Seconds())
	m.recorded = append(m.recorded, at+fmt.Sprintf(format, args...))
}

// step records a step. Its first word selects how long it takes and its error.
func (m *fakeMachine) step(ctx context.Context, format string, args ...any) error {
	m.record(format, args...)
	name, _, _ := strings.Cut(format, " ")
	m.mu.Lock()
	takes, err := m.takes[name], m.fails[name]
	m.mu.Unlock()
	select {
	case <-time.After(takes):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *fakeMachine) Role() identity.Role {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.role
}

func (m *fakeMachine) RenewNow() { m.record("renew") }

func (m *fakeMachine) Join(ctx context.Context) (*protocol.JoinResponse, error) {
	if err := m.step(ctx, "join"); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.raftID++
	return &protocol.JoinResponse{RaftID: m.raftID}, nil
}

func (m *fakeMachine) Forget() error { return m.step(context.Background(), "forget") }

func (m *fakeMachine) Note(a *protocol.JoinResponse) error {
	return m.step(context.Background(), "note %d", a.RaftID)
}

func (m *fakeMachine) Open(a *protocol.JoinResponse) (*parts, error) {
	if err := m.step(context.Background(), "open %d", a.RaftID); err != nil {
		return nil, err
	}
	return m.newParts(a.RaftID), nil
}

func (m *fakeMachine) newParts(id uint64) *parts {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = &parts{m: m, id: id, end: make(chan error, 1)}
	return m.last
}

func (m *fakeMachine) Removed(p *parts) { _ = m.step(context.Background(), "removed %d", p.id) }
func (m *fakeMachine) Retire() error    { return m.step(context.Background(), "retire") }

// certify gives the machine a new certificate.
func (m *fakeMachine) certify(role identity.Role) {
	m.mu.Lock()
	before := m.role
	m.role = role
	m.mu.Unlock()
	m.Renewed(identity.Identity{Role: before}, identity.Identity{Role: role})
	synctest.Wait()
}

// endParts ends the latest parts with an error.
func (m *fakeMachine) endParts(err error) {
	m.mu.Lock()
	m.last.end <- err
	m.mu.Unlock()
	synctest.Wait()
}

// wait lets virtual time pass.
func (m *fakeMachine) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (m *fakeMachine) setError(step string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fails[step] = err
}

// recordParts records the parts that requests see.
func (m *fakeMachine) recordParts() {
	if p := m.Parts(); p != nil {
		m.record("parts %d", p.id)
	} else {
		m.record("no parts")
	}
}

func newFakeMachine(role identity.Role) *fakeMachine {
	m := &fakeMachine{
		role:   role,
		began:  time.Now(),
		done:   make(chan error, 1),
		fails:  map[string]error{},
		takes:  map[string]time.Duration{},
		raftID: 10,
	}
	m.Supervisor = New(Config[*parts]{
		Machine: m,
		NodeID:  "n1",
		Addr:    "192.0.2.1:2377",
		Logger:  slog.New(slog.NewTextHandler(&m.log, nil)),
	})
	return m
}

func (m *fakeMachine) start() {
	ctx, stop := context.WithCancelCause(context.Background())
	m.stop = stop
	go func() { m.done <- m.Run(ctx) }()
	synctest.Wait()
}

var (
	errStop = errors.New("daemon stops")
	errDisk = errors.New("the disk is full")
)

// promotion returns the steps of a successful promotion.
func promotion(at string, id int) []string {
	return []string{
		at + " join", at + " forget", fmt.Sprint(at, " note ", id), fmt.Sprint(at, " open ", id), fmt.Sprint(at, " run ", id),
	}
}

type scenario struct {
	name  string
	role  identity.Role
	first bool             // it starts with the parts of member 1
	fails map[string]error // by step
	takes map[string]time.Duration
	play  func(*fakeMachine)
	want  []string
	err   error  // nil: Run returns only when the daemon stops
	warns string // "" if nothing is logged at level Warn
}

const (
	warnPromotion = "promotion to manager failed"
	warnRemoved   = "no longer one of the managers"
)

var startAndStop = []scenario{
	{
		name: "a worker waits",
		role: worker,
		play: func(m *fakeMachine) { m.wait(time.Hour); m.recordParts() },
		want: []string{"0s retire", "3600s no parts"},
	}, {
		name:  "a worker that cannot delete its former replica waits as well",
		role:  worker,
		fails: map[string]error{"retire": errDisk},
		play:  func(m *fakeMachine) { m.wait(time.Hour) },
		want:  []string{"0s retire"},
		warns: "cannot delete this former manager's data",
	}, {
		name:  "a manager starts with its replica",
		role:  manager,
		first: true,
		play:  func(m *fakeMachine) { m.recordParts() },
		want:  []string{"0s run 1", "0s parts 1", "0s end 1: daemon stops"},
	}, {
		name: "a manager without a replica joins the raft group",
		role: manager,
		play: func(*fakeMachine) {},
		want: append(promotion("0s", 11), "0s end 11: daemon stops"),
	}, {
		name:  "a node that is a worker by now closes its replica",
		role:  worker,
		first: true,
		play:  func(m *fakeMachine) { m.recordParts() },
		want:  []string{"0s close 1", "0s retire", "0s no parts"},
	}, {
		name:  "closing the replica fails",
		role:  worker,
		first: true,
		fails: map[string]error{"close": errDisk},
		play:  func(*fakeMachine) {},
		want:  []string{"0s close 1", "0s retire"},
		warns: "cannot close this manager's data files",
	}, {
		name:  "a failure of the parts ends the supervisor",
		role:  manager,
		first: true,
		play:  func(m *fakeMachine) { m.endParts(errDisk); m.recordParts() },
		want:  []string{"0s run 1", "0s end 1: the disk is full", "0s no parts"},
		err:   errDisk,
	}, {
		name:  "the daemon stops between two attempts",
		role:  manager,
		fails: map[string]error{"join": errDisk},
		play:  func(m *fakeMachine) { m.wait(500 * time.Millisecond) },
		want:  []string{"0s join", "0s renew"},
		warns: warnPromotion,
	}, {
		name:  "the daemon stops during the request to join",
		role:  manager,
		takes: map[string]time.Duration{"join": time.Minute},
		play:  func(m *fakeMachine) { m.wait(time.Second) },
		want:  []string{"0s join"},
	}, {
		name:  "the daemon stops while the replica opens",
		role:  manager,
		takes: map[string]time.Duration{"open": time.Second},
		play:  func(*fakeMachine) {},
		want: []string{
			"0s join", "0s forget", "0s note 11", "0s open 11", "1s run 11", "1s end 11: daemon stops",
		},
	},
}

var promotions = []scenario{
	{
		name: "promoted",
		role: worker,
		play: func(m *fakeMachine) { m.wait(5 * time.Second); m.certify(manager); m.recordParts() },
		want: slices.Concat([]string{"0s retire"}, promotion("5s", 11), []string{"5s parts 11", "5s end 11: daemon stops"}),
	}, {
		name: "the leader names another role, and the node renews its certificate",
		role: worker,
		play: func(m *fakeMachine) { m.Learn(manager); m.Learn(worker) },
		want: []string{"0s retire", "0s renew"},
	}, {
		name:  "a certificate with the same role changes nothing",
		role:  manager,
		first: true,
		play:  func(m *fakeMachine) { m.certify(manager); m.Learn(manager); m.recordParts() },
		want:  []string{"0s run 1", "0s parts 1", "0s end 1: daemon stops"},
	}, {
		name:  "joining fails: the node asks again every second, and renews its certificate",
		role:  manager,
		fails: map[string]error{"join": errDisk},
		play:  func(m *fakeMachine) { m.wait(1500 * time.Millisecond); m.certify(worker) },
		want:  []string{"0s join", "0s renew", "1s join", "1s renew", "1.5s retire"},
		warns: warnPromotion,
	}, {
		name:  "the second request to join succeeds",
		role:  manager,
		fails: map[string]error{"join": errDisk},
		play:  func(m *fakeMachine) { m.setError("join", nil); m.wait(time.Second) },
		want:  slices.Concat([]string{"0s join", "0s renew"}, promotion("1s", 11), []string{"1s end 11: daemon stops"}),
		warns: warnPromotion,
	}, {
		name:  "the former replica cannot be deleted: the membership is not saved",
		role:  manager,
		fails: map[string]error{"forget": errDisk},
		play:  func(*fakeMachine) {},
		want:  []string{"0s join", "0s forget", "0s renew"},
		warns: warnPromotion,
	}, {
		name:  "the membership cannot be saved: the replica is not opened",
		role:  manager,
		fails: map[string]error{"note": errDisk},
		play:  func(*fakeMachine) {},
		want:  []string{"0s join", "0s forget", "0s note 11", "0s renew"},
		warns: warnPromotion,
	}, {
		name:  "the replica cannot be opened: the node joins again",
		role:  manager,
		fails: map[string]error{"open": errDisk},
		play:  func(m *fakeMachine) { m.recordParts(); m.setError("open", nil); m.wait(time.Second) },
		want: slices.Concat([]string{"0s join", "0s forget", "0s note 11", "0s open 11", "0s renew", "0s no parts"},
			promotion("1s", 12), []string{"1s end 12: daemon stops"}),
		warns: warnPromotion,
	},
}

var demotions = []scenario{
	{
		name:  "demoted: requests see it at once, and the disk is cleared after the end",
		role:  manager,
		first: true,
		takes: map[string]time.Duration{"end": 2 * time.Second},
		play:  func(m *fakeMachine) { m.certify(worker); m.recordParts(); m.wait(time.Minute); m.recordParts() },
		want: []string{
			"0s run 1", "0s end 1: this node is a worker now", "0s no parts", "2s removed 1", "2s retire", "60s no parts",
		},
	}, {
		name:  "promoted again before the parts have ended: a new membership",
		role:  manager,
		first: true,
		takes: map[string]time.Duration{"end": 2 * time.Second},
		play: func(m *fakeMachine) {
			m.certify(worker)
			m.wait(time.Second)
			m.certify(manager)
			m.recordParts()
			m.wait(time.Second)
		},
		want: slices.Concat([]string{"0s run 1", "0s end 1: this node is a worker now", "1s no parts", "2s removed 1"},
			promotion("2s", 11), []string{"2s end 11: daemon stops"}),
	}, {
		name:  "demoted and promoted while the replica opens",
		role:  manager,
		takes: map[string]time.Duration{"open": time.Second},
		play:  func(m *fakeMachine) { m.certify(worker); m.certify(manager); m.wait(time.Second) },
		want: []string{
			"0s join", "0s forget", "0s note 11", "0s open 11", "1s run 11", "1s end 11: daemon stops",
		},
	}, {
		name:  "demoted during the request to join",
		role:  manager,
		takes: map[string]time.Duration{"join": 2 * time.Second},
		play:  func(m *fakeMachine) { m.certify(worker); m.wait(time.Minute) },
		want: []string{
			"0s join", "2s forget", "2s note 11", "2s open 11", "2s run 11", "2s end 11: this node is a worker now",
			"2s removed 11", "2s retire",
		},
	}, {
		name:  "removed, and a worker with the next certificate",
		role:  manager,
		first: true,
		play: func(m *fakeMachine) {
			m.endParts(fmt.Errorf("the store stopped: %w", raftstore.ErrRemoved))
			m.recordParts()
			m.wait(time.Second)
			m.certify(worker)
		},
		want: []string{
			"0s run 1", "0s end 1: the store stopped: " + raftstore.ErrRemoved.Error(), "0s removed 1", "0s renew",
			"0s no parts", "1s retire",
		},
		warns: warnRemoved,
	}, {
		name:  "removed, and promoted again",
		role:  manager,
		first: true,
		play:  func(m *fakeMachine) { m.endParts(raftstore.ErrRemoved); m.wait(3 * time.Second) },
		want: slices.Concat(
			[]string{"0s run 1", "0s end 1: " + raftstore.ErrRemoved.Error(), "0s removed 1", "0s renew"},
			promotion("3s", 11), []string{"3s end 11: daemon stops"}),
		warns: warnRemoved,
	},
}

func TestSupervisor(t *testing.T) {
	for _, c := range slices.Concat(startAndStop, promotions, demotions) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, c.run)
		})
	}
}

func (c scenario) run(t *testing.T) {
	m := newFakeMachine(c.role)
	for step, err := range c.fails {
		m.fails[step] = err
	}
	for step, d := range c.takes {
		m.takes[step] = d
	}
	if c.first {
		m.StartWith(m.newParts(1))
	}
	m.start()
	c.play(m)
	want := c.err
	if want == nil {
		select {
		case err := <-m.done:
			t.Errorf("Run returned %v before the daemon stopped", err)
		default:
		}
		want = errStop
	}
	m.stop(errStop)
	if err := <-m.done; !errors.Is(err, want) {
		t.Errorf("Run returned %v, want %v", err, want)
	}
	if !slices.Equal(m.recorded, c.want) {
		t.Errorf("steps\n\t%s\nwant\n\t%s", strings.Join(m.recorded, "\n\t"), strings.Join(c.want, "\n\t"))
	}
	if m.Parts() != nil {
		t.Error("there are still parts")
	}
	log := m.log.String()
	if warned := strings.Contains(log, "level=WARN"); warned != (c.warns != "") || !strings.Contains(log, c.warns) {
		t.Errorf("want a warning %q, the log is\n%s", c.warns, log)
	}
}

// Another part of the node has failed before Run. The replica that was opened is closed.
func TestPartsAreClosedIfTheDaemonStopsBeforeRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine(manager)
		m.StartWith(m.newParts(1))
		ctx, stop := context.WithCancelCause(t.Context())
		stop(errStop)
		err := m.Run(ctx)
		if !errors.Is(err, errStop) || m.Parts() != nil || !slices.Equal(m.recorded, []string{"0s close 1"}) {
			t.Errorf("Run returned %v after %v; parts: %v", err, m.recorded, m.Parts())
		}
	})
}

func TestToManage(t *testing.T) {
	for _, c := range []struct {
		certificate, wanted identity.Role
		want                bool
	}{
		{worker, "", false}, {worker, worker, false}, {worker, manager, true},
		{manager, "", true}, {manager, worker, true}, {manager, manager, true},
	} {
		m := newFakeMachine(c.certificate)
		if c.wanted != "" {
			m.Learn(c.wanted)
		}
		if got := m.ToManage(); got != c.want {
			t.Errorf("certificate %q, wanted %q: %v", c.certificate, c.wanted, got)
		}
		if renews := len(m.recorded) > 0; renews != (c.wanted != "" && c.wanted != c.certificate) {
			t.Errorf("certificate %q, wanted %q: renews: %v", c.certificate, c.wanted, renews)
		}
	}
}

// A promotion fails and is taken back. If another one fails a day later, the log says so at once, as a new failure.
func TestEachPromotionLogsItsOwnFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine(manager)
		m.setError("join", errDisk)
		m.start()
		m.certify(worker)
		m.wait(24*time.Hour + time.Second)
		before := strings.Count(m.log.String(), warnPromotion)
		m.certify(manager)
		m.stop(errStop)
		<-m.done
		log := m.log.String()
		if before != 1 || strings.Count(log, warnPromotion) != 2 || strings.Count(log, "since=0s") != 2 {
			t.Errorf("the log is\n%s", log)
		}
	})
}
