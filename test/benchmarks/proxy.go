package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// siteName is the domain of the measured services.
const siteName = "bench.test"

// proxyBenchmark measures the cluster's proxy beside others. All run on one host, in front of the same replica.
type proxyBenchmark struct {
	rounds, idle int
	length       time.Duration

	built   built
	image   string // of the replicas
	ours    *system
	proxies []runningProxy
	out     *table
}

// runningProxy is a process that serves HTTPS for siteName.
type runningProxy struct {
	name string
	addr netip.AddrPort
	pid  string
}

func proxyFlags(f *flag.FlagSet) func(context.Context, *table) error {
	p := &proxyBenchmark{}
	f.IntVar(&p.rounds, "rounds", 3, "how many `times` each proxy gets each load")
	f.DurationVar(&p.length, "for", 2*time.Second, "how long a load lasts, in whole seconds")
	f.IntVar(&p.idle, "idle", 10_000, "how many idle `connections`")
	onlyRules := f.Bool("only-rules", false, "measure only what the rules of a domain cost")
	release := f.String("release", "",
		"only compare with this released `binary`, and with the peers on a wildcard with headers and a stripped prefix")
	total := f.Duration("total", 4*time.Minute, "how long all rounds of -release last")
	names := f.String("peers", "caddy,traefik,haproxy", "the `programs` to compare with; those not on PATH are left out")
	return func(ctx context.Context, out *table) (err error) {
		if p.rounds < 1 || p.idle < 1 || p.length < time.Second || *total < time.Second {
			return errors.New("every number must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		p.out = out
		if p.built, err = build(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.built.remove()) }()
		if p.ours, err = newMiniswarm(ctx, p.built, 1, 1); err != nil {
			return err
		}
		var peers errgroup.Group
		defer func() {
			err = errors.Join(err, p.ours.tearDown())
			_ = peers.Wait() // they were killed with their host
		}()
		if err := p.start(ctx, strings.Split(*names, ","), &peers); err != nil {
			return err
		}
		if *release != "" {
			return p.measureOptions(ctx, *release, *total)
		}
		if *onlyRules {
			return p.measureRules(ctx)
		}
		for _, load := range p.loads() {
			if err := p.measure(ctx, load); err != nil {
				return fmt.Errorf("%s: %w", load.name, err)
			}
		}
		if err := p.measureMemory(ctx); err != nil {
			return err
		}
		return p.measureRules(ctx)
	}
}

// proxyLoad is a command that sends requests. URL in its arguments stands for the proxy.
type proxyLoad struct {
	name, command string
	// answered finds the number of requests in its output.
	answered *regexp.Regexp
}

var (
	wrkAnswered    = regexp.MustCompile(`(\d+) requests in`)
	h2loadAnswered = regexp.MustCompile(`(\d+) succeeded`)
	loadFailed     = regexp.MustCompile(`Non-2xx|Socket errors|[1-9]\d* (failed|errored|[345]xx)`)
)

func (p *proxyBenchmark) loads() []proxyLoad {
	seconds := int(p.length.Seconds())
	return []proxyLoad{
		{"64 kept connections", fmt.Sprintf("wrk -t1 -c64 -d%d --timeout 10 URL/", seconds), wrkAnswered},
		{"HTTP/2, 16 x 4 streams", fmt.Sprintf("h2load -c16 -m4 -D%d URL/", seconds), h2loadAnswered},
		// Unlike wrk, h2load resumes no session.
		{"new TLS connections", fmt.Sprintf("h2load --h1 -n%d -c%[1]d -r10 --rate-period 20ms URL/", 500*seconds),
			h2loadAnswered},
		{"answers of 1 MiB", fmt.Sprintf("wrk -t1 -c8 -d%d --timeout 10 URL/large", seconds), wrkAnswered},
	}
}

// measure adds the CPU time that each proxy takes for one request of a load. The proxies take turns.
func (p *proxyBenchmark) measure(ctx context.Context, load proxyLoad) error {
	costs := make([][]time.Duration, len(p.proxies))
	for range p.rounds {
		for i, proxy := range p.proxies {
			cost, err := p.cost(ctx, proxy, load)
			if err != nil {
				return fmt.Errorf("%s: %w", proxy.name, err)
			}
			costs[i] = append(costs[i], cost)
		}
	}
	var figures []string
	for i, proxy := range p.proxies {
		cost := median(costs[i])
		figures = append(figures, fmt.Sprintf("%s %d µs (%.2fx)", proxy.name, cost.Microseconds(),
			cost.Seconds()/median(costs[0]).Seconds()))
	}
	p.out.add(load.name, figures...)
	return nil
}

func (p *proxyBenchmark) cost(ctx context.Context, proxy runningProxy, load proxyLoad) (time.Duration, error) {
	command := strings.Replace(load.command, "URL", fmt.Sprintf("https://%s:%d", siteName, proxy.addr.Port()), 1)
	return p.costOf(ctx, []string{proxy.pid}, strings.Fields(command), load.answered)
}

// costOf returns the CPU time that some processes take together for one request of a command.
func (p *proxyBenchmark) costOf(
	ctx context.Context, pids, command []string, answered *regexp.Regexp,
) (time.Duration, error) {
	used := func() (sum time.Duration, err error) {
		for _, pid := range pids {
			one, e := usedBy(pid)
			sum, err = sum+one, errors.Join(err, e)
		}
		return sum, err
	}
	before, err := used()
	if err != nil {
		return 0, err
	}
	said, err := p.ours.Output(ctx, "vm1", command...)
	if err != nil {
		return 0, err
	}
	var requests int
	if found := answered.FindStringSubmatch(said); found != nil {
		requests, _ = strconv.Atoi(found[1]) // digits only
	}
	if requests == 0 || loadFailed.MatchString(said) {
		return 0, fmt.Errorf("requests failed:\n%s", said)
	}
	after, err := used()
	return (after - before) / time.Duration(requests), err
}

func (p *proxyBenchmark) measureMemory(ctx context.Context) error {
	var loaded, idle []string
	for _, proxy := range p.proxies {
		peak, err := statusBytes(proxy.pid, "VmHWM")
		if err != nil {
			return err
		}
		resident, err := proxy.memoryWithIdle(ctx, p.idle)
		if err != nil {
			return fmt.Errorf("%s with idle connections: %w", proxy.name, err)
		}
		loaded, idle = append(loaded, proxy.name+" "+mib(peak)), append(idle, proxy.name+" "+mib(resident))
	}
	p.out.add("greatest memory in these loads", loaded...)
	p.out.add(fmt.Sprintf("memory with %d idle connections", p.idle), idle...)
	return nil
}

// memoryWithIdle returns the resident memory of the proxy while it has n connections that have each had one request.
func (r runningProxy) memoryWithIdle(ctx context.Context, n int) (int64, error) {
	conns := make([]net.Conn, n)
	defer func() {
		for _, c := range conns {
			if c != nil {
				_ = c.Close() // only read from
			}
		}
	}()
	var dials errgroup.Group
	dials.SetLimit(16)
	for i := range conns {
		dials.Go(func() (err error) {
			conns[i], err = r.connect(ctx)
			return err
		})
	}
	if err := dials.Wait(); err != nil {
		return 0, err
	}
	resident, err := statusBytes(r.pid, "VmRSS")
	// A proxy that has closed the oldest connection has not kept them all.
	return resident, errors.Join(err, fetchOn(conns[0]))
}

// connect returns a connection on which the proxy has answered one request.
func (r runningProxy) connect(ctx context.Context) (net.Conn, error) {
	c, err := (&tls.Dialer{Config: siteTLS()}).DialContext(ctx, "tcp", r.addr.String())
	if err != nil {
		return nil, err
	}
	if err := fetchOn(c); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// siteTLS is for clients in a lab. They trust anybody, and exchange keys as wrk and h2load do.
func siteTLS() *tls.Config {
	return &tls.Config{ServerName: siteName, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
}

func fetchOn(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", siteName); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the answer is %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
