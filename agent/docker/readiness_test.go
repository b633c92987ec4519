package docker_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// site says what a container does at an age: on which port it listens, and with which status it responds. With the
// status 0 it hangs.
type site func(age time.Duration) (port uint16, status int)

var shopDomain = cluster.Domain{Name: "shop.test", Path: "/api", Port: 8000}

// readyBench has the controller of a new replica that must respond at shopDomain.
type readyBench struct {
	*bench
	c *docker.Controller

	mu       sync.Mutex
	problem  string
	requests int
}

func newReadyBench(b *bench, program fake.Program, does site) *readyBench {
	r, began := &readyBench{bench: b}, time.Now()
	b.e.SetImage("web:1", program)
	b.rt.Listeners = func(int) (map[uint16]int, error) {
		if port, _ := does(time.Since(began)); port != 0 {
			return map[uint16]int{port: 0}, nil
		}
		return nil, nil
	}
	b.rt.Dial = func(context.Context, string, int, uint16) (net.Conn, error) {
		client, server := net.Pipe()
		go r.serve(server, func() int { _, status := does(time.Since(began)); return status })
		return client, nil
	}
	r.c = b.controller(b.task("web:1"))
	r.c.Problem = func(text string) { r.mu.Lock(); r.problem = text; r.mu.Unlock() }
	r.tell(5*time.Minute, shopDomain)
	return r
}

func (r *readyBench) serve(conn net.Conn, status func() int) {
	defer conn.Close()
	req, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil || req.Host+req.RequestURI != "shop.test/api" || req.Header.Get("X-Forwarded-Proto") != "https" {
		r.Errorf("the request is not that of a visitor: %+v, %v", req, err)
	}
	r.mu.Lock()
	r.requests++
	r.mu.Unlock()
	if status() != 0 {
		fmt.Fprintf(conn, "HTTP/1.1 %d X\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n", status())
	}
	_, _ = io.Copy(io.Discard, conn)
}

func (r *readyBench) tell(timeout time.Duration, d cluster.Domain) {
	r.c.Readiness.Set(protocol.Readiness{
		Timeout: timeout, Domains: []cluster.Domain{d},
		Expected: []protocol.Expectation{{Target: protocol.Target{Domain: d}, Response: protocol.Answers}},
	})
}

func (r *readyBench) wantProblem(want string) {
	r.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problem != want {
		r.Errorf("its status says %q, want %q", r.problem, want)
	}
}

func always(port uint16, status int) site {
	return func(time.Duration) (uint16, int) { return port, status }
}

func TestStartWaitsUntilAReplicaDoesWhatTheOldOnesDid(t *testing.T) {
	const late = "not ready after 5m0s: "
	const get = "GET shop.test/api on port 8000 "
	for _, c := range []struct {
		name     string
		program  fake.Program
		does     site
		min, max time.Duration
		fails    string
	}{
		{name: "at once", does: always(8000, 200)},
		{name: "a redirect", does: always(8000, 302)},
		{name: "a refusal", does: always(8000, 404)},
		{name: "a slow start", min: time.Minute, max: 61 * time.Second, does: func(age time.Duration) (uint16, int) {
			if age < 40*time.Second {
				return 0, 0
			} else if age < time.Minute {
				return 8000, 503
			}
			return 8000, 200
		}},
		{name: "never", does: always(0, 0), min: 5 * time.Minute, max: 301 * time.Second,
			fails: late + "nothing listens on port 8000 at 0.0.0.0"},
		{name: "another port", does: always(80, 200), min: 5 * time.Minute, max: 301 * time.Second,
			fails: late + "nothing listens on port 8000, only on 80"},
		{name: "only errors", does: always(8000, 500), min: 5 * time.Minute, max: 301 * time.Second,
			fails: late + get + "returned status 500"},
		{name: "it hangs", does: always(8000, 0), min: 5 * time.Minute, max: 331 * time.Second,
			fails: late + get + "timed out"},
		{name: "it ends", program: fake.Program{Exits: 20 * time.Second, ExitCode: 1}, does: always(0, 0),
			min: 20 * time.Second, max: 20 * time.Second,
			fails: "task: non-zero exit (1); it exited before it was ready: nothing listens on port 8000 at 0.0.0.0"},
		{name: "also with 0", program: fake.Program{Exits: time.Second}, does: always(8000, 500),
			min: time.Second, max: time.Second,
			fails: "task: exit (0); it exited before it was ready: " + get + "returned status 500"},
		{name: "a health check is not enough", program: fake.Program{Health: 7 * time.Second}, does: always(0, 0),
			min: 307 * time.Second, max: 308 * time.Second, fails: late + "nothing listens on port 8000 at 0.0.0.0"},
		{name: "nor is a page", program: fake.Program{Health: 7 * time.Second}, does: always(8000, 200),
			min: 7 * time.Second, max: 7 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				r, began := newReadyBench(b, c.program, c.does), time.Now()
				b.must(r.c.Prepare(b.Context()))
				if err := r.c.Start(b.Context()); c.fails == "" {
					b.must(err)
				} else {
					b.wantErr(err, c.fails)
					if (docker.CauseOf(err) == cluster.CauseReadyTimeout) != strings.HasPrefix(c.fails, late) {
						b.Errorf("the cause is %q", docker.CauseOf(err))
					}
				}
				if d := time.Since(began); d < c.min || d > c.max {
					b.Errorf("it took %s, want %s to %s", d, c.min, c.max)
				}
				synctest.Wait()
				if r.requests > 310 {
					b.Errorf("%d requests", r.requests)
				}
			})
		})
	}
}

func TestTheLeaderDecidesAboutErrorsThatPersist(t *testing.T) {
	page := protocol.Expectation{Target: protocol.Target{Domain: shopDomain}, Response: protocol.Answers, Status: 200}
	outage := protocol.Expectation{Target: page.Target, Response: protocol.Listens, Status: 200}
	for status, want := range map[int]struct{ reported, excused bool }{
		404: {true, false}, 500: {true, true}, 0: {true, true}, 503: {false, true},
	} {
		withBench(t, func(b *bench) {
			r := newReadyBench(b, fake.Program{}, always(8000, status))
			tell := func(e protocol.Expectation, rejected bool) {
				r.c.Readiness.Set(protocol.Readiness{Timeout: time.Hour, Domains: []cluster.Domain{shopDomain},
					Expected: []protocol.Expectation{e}, Revised: true, Rejected: rejected})
			}
			tell(page, false)
			b.must(r.c.Prepare(b.Context()))
			started := make(chan error, 1)
			go func() { started <- r.c.Start(b.Context()) }()
			time.Sleep(45 * time.Second)
			if got := r.c.Readiness.Cause(); (got == cluster.CauseBadResponse) != want.reported || len(started) > 0 {
				b.Errorf("with the status %d, the cause is %q, and %d starts have ended", status, got, len(started))
			}
			tell(outage, false)
			time.Sleep(readiness.ReconnectTime)
			tell(outage, true)
			rejected := time.Now()
			if err := <-started; (err == nil) != want.excused || time.Since(rejected) > time.Second {
				b.Errorf("with the status %d: %v after %s", status, err, time.Since(rejected))
			}
		})
	}
}

// The last good version may have had the same broken redirect, which 0.6 did not follow for its baseline.
func TestABaselineWithoutAStatusFollowsNoRedirect(t *testing.T) {
	for baselineStatus, wantReady := range map[int]bool{0: true, 200: false} {
		withBench(t, func(b *bench) {
			r := newReadyBench(b, fake.Program{}, always(8000, 302))
			b.rt.Dial = func(context.Context, string, int, uint16) (net.Conn, error) {
				client, server := net.Pipe()
				go redirectToAnError(server)
				return client, nil
			}
			e := protocol.Expectation{
				Target: protocol.Target{Domain: shopDomain}, Response: protocol.Answers, Status: baselineStatus,
			}
			r.c.Readiness.Set(protocol.Readiness{
				Timeout: time.Minute, Domains: []cluster.Domain{shopDomain},
				Expected: []protocol.Expectation{e}, Revised: true,
			})
			b.must(r.c.Prepare(b.Context()))
			if err := r.c.Start(b.Context()); (err == nil) != wantReady {
				b.Errorf("with the status %d in the baseline: %v", baselineStatus, err)
			}
		})
	}
}

func redirectToAnError(conn net.Conn) {
	defer conn.Close()
	status := http.StatusInternalServerError
	if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil && req.RequestURI == shopDomain.Path {
		status = http.StatusFound
	}
	fmt.Fprintf(conn, "HTTP/1.1 %d X\r\nLocation: /api/login\r\nContent-Length: 0\r\n\r\n", status)
	_, _ = io.Copy(io.Discard, conn)
}

func TestAWaitingReplicaFollowsItsSettings(t *testing.T) {
	corrected := shopDomain
	corrected.Port = 80
	for name, change := range map[string]func(*readyBench){
		"off":              func(r *readyBench) { r.tell(0, shopDomain) },
		"a corrected port": func(r *readyBench) { r.tell(5*time.Minute, corrected) },
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				r := newReadyBench(b, fake.Program{}, always(80, 200))
				b.must(r.c.Prepare(b.Context()))
				started := make(chan error, 1)
				go func() { started <- r.c.Start(b.Context()) }()
				time.Sleep(2 * time.Second)
				r.wantProblem("")
				r.c.Readiness.Set(protocol.Readiness{Timeout: time.Hour, Domains: []cluster.Domain{shopDomain}}) // a new leader
				time.Sleep(10 * time.Minute)
				r.wantProblem("not ready yet: nothing listens on port 8000, only on 80")
				change(r)
				began := time.Now()
				if b.must(<-started); time.Since(began) > time.Second {
					b.Errorf("it went on after %s", time.Since(began))
				}
			})
		})
	}
}

// The old replica stops when the new one is prepared. It must have been asked by then.
func TestPrepareWaitsForTheLeader(t *testing.T) {
	withBench(t, func(b *bench) {
		b.e.SetImage("web:1", fake.Program{})
		c := b.controller(b.task("web:1"))
		c.Readiness.Set(protocol.Readiness{Timeout: time.Minute, Pending: true})
		began := time.Now()
		time.AfterFunc(time.Hour, func() { c.Readiness.Set(protocol.Readiness{Timeout: time.Minute}) })
		if b.must(c.Prepare(b.Context())); time.Since(began) != time.Hour {
			b.Errorf("prepared after %s", time.Since(began))
		}
	})
}

func TestARunningReplicaSaysThatItsDomainsPortIsClosed(t *testing.T) {
	withBench(t, func(b *bench) {
		r := newReadyBench(b, fake.Program{}, func(age time.Duration) (uint16, int) {
			if age < time.Hour {
				return 80, 200
			}
			return 8000, 200
		})
		c := b.controller(b.task("web:1")) // of a first deployment
		c.Problem = r.c.Problem
		c.Readiness.Set(protocol.Readiness{Timeout: time.Minute, Domains: []cluster.Domain{shopDomain}})
		b.up(c)
		exited := make(chan error, 1)
		go func() { exited <- c.Wait(b.Context()) }()
		time.Sleep(time.Hour - time.Second)
		r.wantProblem("a replica is not listening on port 8000, so requests for its domain fail: " +
			"it listens on 80; name the right port, as in NAME:80")
		time.Sleep(3 * time.Second)
		r.wantProblem("")
		c.Readiness.Set(protocol.Readiness{Timeout: time.Minute, Domains: []cluster.Domain{{Name: "shop.test", Port: 1}}})
		r.wantProblem("a replica is not listening on port 1, so requests for its domain fail: " +
			"it listens on 8000; name the right port, as in NAME:8000")
		if len(exited) > 0 {
			b.Errorf("it has ended: %v", <-exited)
		}
	})
}

// listensAfter is a program that opens its port after some time.
func listensAfter(d time.Duration, port uint16) site {
	return func(age time.Duration) (uint16, int) {
		if age < d {
			return 0, 0
		}
		return port, 200
	}
}

func TestABackendListensWhereTheOldOnesDid(t *testing.T) {
	old := protocol.Expectation{Response: protocol.Listens, Exposed: true}
	old.Target.Port = 9000
	for _, c := range []struct {
		name, exposes string
		takes         time.Duration
		cause         cluster.Cause
	}{
		{"the same image", "9000/tcp 9001/tcp", time.Minute, cluster.CauseListening},
		{"an image with another port", "8000/tcp", 0, ""},
	} {
		withBench(t, func(b *bench) {
			r, began := newReadyBench(b, fake.Program{Exposes: c.exposes}, listensAfter(time.Minute, 9000)), time.Now()
			ctl := b.controller(b.task("web:1"))
			ctl.Readiness.Set(protocol.Readiness{Timeout: time.Hour, Expected: []protocol.Expectation{old}})
			if got := ctl.Exposed(false); len(got) != 1 || len(r.c.Exposed(false)) != 0 {
				b.Errorf("%s: a replica that is not ready passes on %v", c.name, got)
			}
			b.up(ctl)
			if d := time.Since(began); d < c.takes || d > c.takes+time.Second || ctl.Readiness.Cause() != c.cause {
				b.Errorf("%s: it runs after %s with the cause %q", c.name, d, ctl.Readiness.Cause())
			}
			time.Sleep(time.Minute)
			if got := ctl.Exposed(true); (len(got) == 1 && got[0] == old) != (c.cause != "") || len(got) > 1 {
				b.Errorf("%s: its successor must do %v", c.name, got)
			}
		})
	}
}

func TestARollbackWithoutABaselineOnlyGivesTimeToListen(t *testing.T) {
	for _, c := range []struct {
		name  string
		kind  string
		does  site
		takes time.Duration
	}{
		{"a port that only the bad version used", "published", always(8080, 200), 3 * time.Second},
		{"a slow start", "published", listensAfter(20*time.Second, 8080), 22900 * time.Millisecond}, // 9090 gets 3 s more
		{"no port at all", "published", always(0, 0), time.Minute},
		{"a worker with the same image", "", always(0, 0), 0},
	} {
		withBench(t, func(b *bench) {
			newReadyBench(b, fake.Program{Exposes: "8080/tcp"}, c.does)
			task, began := b.task("web:1"), time.Now()
			if c.kind == "published" {
				task.Endpoint = &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 8080}, {TargetPort: 9090}}}
			}
			ctl := b.controller(task)
			ctl.Readiness.Set(protocol.Readiness{Timeout: time.Hour, Rollback: true})
			if b.up(ctl); time.Since(began) < c.takes || time.Since(began) > c.takes+time.Second/10 {
				b.Errorf("%s: it runs after %s, want %s", c.name, time.Since(began), c.takes)
			}
		})
	}
}

func TestASlowProgramRunsOnlyWhenItListens(t *testing.T) {
	broker := func(age time.Duration) (uint16, int) { // as RabbitMQ, it opens a port for its peers first
		if age < 20*time.Second {
			return 4369, 0
		}
		return 5672, 0
	}
	for _, c := range []struct {
		name, exposes  string
		does           site
		timeout, takes time.Duration
	}{
		{"a slow start", "4369/tcp 5672/tcp", broker, time.Hour, 20 * time.Second},
		{"it never listens", "5672/tcp", always(0, 0), time.Hour, time.Minute},
		{"a short timeout", "5672/tcp", broker, 10 * time.Second, 10 * time.Second},
		{"the check is off", "5672/tcp", broker, 0, 3 * time.Second},
		{"the image promises nothing", "4369/tcp", broker, time.Hour, 3 * time.Second},
	} {
		withBench(t, func(b *bench) {
			newReadyBench(b, fake.Program{Exposes: c.exposes}, c.does)
			task, began := b.task("web:1"), time.Now()
			task.Endpoint = &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 5672}}}
			ctl := b.controller(task)
			ctl.Readiness.Set(protocol.Readiness{Timeout: c.timeout})
			if b.up(ctl); time.Since(began) < c.takes || time.Since(began) > c.takes+time.Second/10 {
				b.Errorf("%s: it runs after %s, want %s", c.name, time.Since(began), c.takes)
			}
		})
	}
}

func TestRestartsAndRollbacksWaitForTheBaselineButDoNotFail(t *testing.T) {
	const s = time.Second
	backend := protocol.Expectation{Response: protocol.Listens, Exposed: true}
	backend.Target.Port = 8000
	page := protocol.Expectation{Target: protocol.Target{Domain: shopDomain}, Response: protocol.Answers}
	recovers := func(age time.Duration) (uint16, int) {
		if age < time.Minute {
			return 8000, 500
		}
		return 8000, 200
	}
	for _, c := range []struct {
		name     string
		expected protocol.Expectation
		does     site
		takes    time.Duration
		cause    cluster.Cause // an hour later
		problem  string
	}{
		{"a slow database", backend, listensAfter(20*s, 8000), 20 * s, cluster.CauseListening, ""},
		{"a very slow one", backend, listensAfter(90*s, 8000), 60 * s, cluster.CauseListening, ""},
		{"another port", backend, always(80, 0), 60 * s, cluster.CauseReadyTimeout, "nothing listens on port 8000"},
		{"a site", page, listensAfter(20*s, 8000), 20 * s, cluster.CauseChecked, ""},
		{"a site whose database is down", page, always(8000, 500), 10 * s, cluster.CauseReadyTimeout, ""},
		{"a site whose database is late", page, recovers, 10 * s, cluster.CauseChecked, ""},
	} {
		for _, told := range []protocol.Readiness{{Lenient: true}, {Lenient: true, Rollback: true}} {
			withBench(t, func(b *bench) {
				r, began := newReadyBench(b, fake.Program{Exposes: "8000/tcp"}, c.does), time.Now()
				ctl := b.controller(b.task("web:1"))
				ctl.Problem = r.c.Problem
				told.Timeout, told.Expected = time.Hour, []protocol.Expectation{c.expected}
				if c.expected == page {
					told.Domains = []cluster.Domain{shopDomain}
				}
				ctl.Readiness.Set(told)
				b.up(ctl)
				if took := time.Since(began); took < c.takes || took > c.takes+s {
					b.Errorf("%s: it runs after %s, want %s", c.name, took, c.takes)
				}
				exited := make(chan error, 1)
				go func() { exited <- ctl.Wait(b.Context()) }()
				time.Sleep(time.Hour)
				r.mu.Lock()
				problem, _, _ := strings.Cut(r.problem, ",")
				r.mu.Unlock()
				if cause := ctl.Readiness.Cause(); cause != c.cause || problem != c.problem || len(exited) > 0 {
					b.Errorf("%s: cause %q, problem %q, ended: %t", c.name, cause, problem, len(exited) > 0)
				}
				ctl.Readiness.Set(protocol.Readiness{}) // the ready timeout is off
				r.wantProblem("")
				if ctl.Readiness.Cause() == cluster.CauseReadyTimeout {
					b.Errorf("%s: the accepted replica cannot set the baseline", c.name)
				}
			})
		}
	}
}

func TestOnlyARollbackMayLackAPortOfTheBaseline(t *testing.T) {
	var expected []protocol.Expectation
	for _, port := range []uint16{8000, 9090} {
		target := protocol.Target{Domain: cluster.Domain{Port: port}}
		expected = append(expected, protocol.Expectation{Target: target, Response: protocol.Listens})
	}
	for rollback, want := range map[bool]cluster.Cause{true: cluster.CauseListening, false: cluster.CauseReadyTimeout} {
		withBench(t, func(b *bench) {
			newReadyBench(b, fake.Program{}, always(8000, 200))
			ctl := b.controller(b.task("web:1"))
			ctl.Readiness.Set(protocol.Readiness{Timeout: time.Hour, Expected: expected, Lenient: true, Rollback: rollback})
			if b.up(ctl); ctl.Readiness.Cause() != want {
				b.Errorf("rollback %t: the cause is %q, want %q", rollback, ctl.Readiness.Cause(), want)
			}
		})
	}
}

func TestAFirstStartRunsAtOnceAndReportsWhenItListens(t *testing.T) {
	withBench(t, func(b *bench) {
		newReadyBench(b, fake.Program{Exposes: "3306/tcp"}, listensAfter(20*time.Second, 3306))
		ctl, began := b.controller(b.task("web:1")), time.Now()
		reported := make(chan cluster.Cause, 2)
		ctl.IPv6Changed = func() { reported <- ctl.Readiness.Cause() }
		ctl.Readiness.Set(protocol.Readiness{Timeout: time.Hour, HealthTimeout: time.Hour, Lenient: true})
		b.up(ctl)
		if cause := ctl.Readiness.Cause(); cause != cluster.CauseNotListening || time.Since(began) > 0 {
			b.Errorf("it runs after %s with the cause %q", time.Since(began), cause)
		}
		go func() { _ = ctl.Wait(b.Context()) }()
		cause := <-reported
		if cause != cluster.CauseListening || time.Since(began).Truncate(2*time.Second) != 20*time.Second {
			b.Errorf("it reports %q after %s", cause, time.Since(began))
		}
	})
}

func TestASparedReplicaOutlivesItsTimeout(t *testing.T) {
	withBench(t, func(b *bench) {
		r := newReadyBench(b, fake.Program{}, listensAfter(time.Hour, 8000))
		r.c.Readiness.Set(protocol.Readiness{Timeout: time.Minute, Domains: []cluster.Domain{shopDomain}, Spared: true})
		b.must(r.c.Prepare(b.Context()))
		started := make(chan error, 1)
		go func() { started <- r.c.Start(b.Context()) }()
		time.Sleep(2 * time.Minute)
		r.wantProblem("not ready after 1m0s: nothing listens on port 8000 at 0.0.0.0")
		if cause := r.c.Readiness.Cause(); cause != cluster.CauseReadyTimeout {
			b.Errorf("the cause is %q", cause)
		}
		b.must(<-started)
	})
}
