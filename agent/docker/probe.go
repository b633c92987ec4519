package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	httpprobe "github.com/miniswarm/miniswarm/internal/rollout/probe"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// Readiness probes compare a container with its service's baseline, which readiness.go defines. A probe's target is a
// port on which the container must listen, or a domain for which it must also respond to an HTTP request.

// runningProbeTimeout limits a request to a container that has started up.
const runningProbeTimeout = 5 * time.Second

// Probe returns a copy of list with the result for each target: whether the container listens, and the HTTP status.
func (c *Controller) Probe(ctx context.Context, list []protocol.Expectation) []protocol.Expectation {
	list = slices.Clone(list)
	p := c.newProbe()
	var wg sync.WaitGroup // one domain that hangs must leave time for the others
	for i, e := range list {
		if p.whyClosed(e.Target) != "" {
			continue
		}
		list[i].Response = protocol.Listens
		if e.Target.Name != "" {
			wg.Go(func() {
				if status := p.get(ctx, e, outcome.SlowestPage); !outcome.IsDown(status) {
					list[i].Response, list[i].Status = protocol.Answers, status
				} else if e.Target.IsPort() { // no proxy can tell the domain check how it fails
					list[i].Status = status
				}
			})
		}
	}
	wg.Wait()
	return list
}

// Exposed returns the exposed ports on which the container listens, or, if its task does not run, had to listen.
func (c *Controller) Exposed(runs bool) (list []protocol.Expectation) {
	if !runs {
		list, _ = c.Readiness.expected()
		return slices.DeleteFunc(list, func(e protocol.Expectation) bool { return !e.Exposed })
	}
	p := c.newProbe()
	for _, port := range c.allExposedPorts() {
		if target := (protocol.Target{Domain: cluster.Domain{Port: port}}); p.whyClosed(target) == "" {
			list = append(list, protocol.Expectation{Target: target, Response: protocol.Listens, Exposed: true})
		}
	}
	return list
}

// ClosedPorts returns the published ports on whose targets the container does not listen.
func (c *Controller) ClosedPorts() []swarm.PortConfig {
	p := c.newProbe()
	return slices.DeleteFunc(slices.Clone(endpointPorts(c.task)), func(port swarm.PortConfig) bool {
		target := protocol.Target{UDP: port.Protocol == swarm.PortConfigProtocolUDP}
		target.Port = uint16(port.TargetPort)
		isUnknown := p.tcp() == nil || port.Protocol == swarm.PortConfigProtocolSCTP
		return isUnknown || p.whyClosed(target) == ""
	})
}

// shortfall is the first way in which a container misses its baseline. Its text is "" if there is none.
type shortfall struct {
	text string
	// listens is set if all expected ports are open. status is then the domain's HTTP status.
	listens bool
	status  int
}

// isError reports whether the container listens but responds with an error that a slow start does not explain.
func (s shortfall) isError() bool {
	return s.text != "" && s.listens && !outcome.MayBeStarting(s.status)
}

// unmet compares the container with what is expected. limit is for each request.
func (c *Controller) unmet(ctx context.Context, expected []protocol.Expectation, limit time.Duration) shortfall {
	p := c.newProbe()
	for _, e := range expected {
		if why := p.whyClosed(e.Target); why != "" {
			return shortfall{text: why}
		}
	}
	for _, e := range expected {
		if !needsRequest(e) {
			continue
		}
		e.Shared = e.Shared || e.Status == 0 // Stored by 0.6: a baseline for which no redirect was followed
		if status := p.get(ctx, e, limit); !readiness.Meets(e, status) {
			return shortfall{p.describe(e, status), true, status}
		}
	}
	return shortfall{listens: true}
}

func needsRequest(e protocol.Expectation) bool {
	return e.Response == protocol.Answers || e.Status != 0
}

// confirm is like unmet, but repeats requests that pass, because some versions fail only most requests, or
// all but the first. It takes little time, because a replica that stopped first is down meanwhile.
func (c *Controller) confirm(ctx context.Context, expected []protocol.Expectation, limit time.Duration) shortfall {
	const requests, maxTime = 6, 200 * time.Millisecond
	began, lack := time.Now(), c.unmet(ctx, expected, limit)
	if lack.text != "" || !slices.ContainsFunc(expected, needsRequest) {
		return lack
	}
	for n := 1; n < requests && time.Since(began) < maxTime; n++ {
		if again := c.unmet(ctx, expected, limit); again.isError() { // nginx's rate limit returns 503
			return again
		}
	}
	return lack
}

// listensOnAny reports whether the container has at least one of the expected ports.
func (c *Controller) listensOnAny(expected []protocol.Expectation) bool {
	p := c.newProbe()
	return slices.ContainsFunc(expected, func(e protocol.Expectation) bool { return p.whyClosed(e.Target) == "" })
}

// probe is a single check of a running container's ports and domains.
type probe struct {
	tcp, udp  func() map[uint16]int
	misbound  func() map[uint16]string
	exposed   protocol.ExposedPorts
	published []uint16
	dial      func(ctx context.Context, port uint16) (net.Conn, error)
}

func (c *Controller) newProbe() probe {
	st, _ := c.Status()
	read := func(listeners func(int) (map[uint16]int, error)) func() map[uint16]int {
		return sync.OnceValue(func() (open map[uint16]int) {
			if listeners != nil && st.PID != 0 {
				open, _ = listeners(st.PID) // a process that has exited listens on nothing
			}
			return open
		})
	}
	return probe{
		tcp: read(c.rt.Listeners), udp: read(udpListeners), exposed: c.ExposedPorts(),
		misbound: sync.OnceValue(c.misboundPorts), published: meshPorts(c.task),
		dial: func(ctx context.Context, port uint16) (net.Conn, error) {
			return c.rt.Dial(ctx, st.ContainerID, st.PID, port)
		},
	}
}

// whyClosed says why clients cannot connect to a target, or returns "" if they can.
func (p probe) whyClosed(target protocol.Target) string {
	port := cmp.Or(target.Port, p.exposed.Only())
	listeners, name := p.tcp, strconv.Itoa(int(port))
	if target.UDP {
		listeners, name = p.udp, name+"/udp"
	}
	_, open := listeners()[port]
	needsIngress := target.Name != "" || slices.Contains(p.published, port)
	addressMatters := !open || needsIngress // other services can reach an open port without the ingress network
	switch {
	case !target.UDP && addressMatters && p.misbound()[port] != "":
		return p.misbound()[port]
	case open:
		return ""
	case len(listeners()) > 0:
		others := protocol.ExposedPorts(slices.Sorted(maps.Keys(listeners())))
		return fmt.Sprintf("nothing listens on port %s, only on %s", name, others)
	}
	return "nothing listens on port " + name + " at 0.0.0.0"
}

// get sends the container an HTTP request for a domain, and returns the status code.
func (p probe) get(ctx context.Context, e protocol.Expectation, limit time.Duration) int {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	dial := func(ctx context.Context) (net.Conn, error) {
		return p.dial(ctx, cmp.Or(e.Target.Port, p.exposed.Only()))
	}
	redirected := false
	return httpprobe.Get(ctx, e.Target.Domain, func(path string) (_ []httpprobe.Dial, strip string) {
		if redirected && !followsRedirect(e, path) {
			return nil, ""
		}
		if e.StripPrefix {
			strip = e.Target.Path
		}
		redirected = true
		return []httpprobe.Dial{dial}, strip
	})
}

// followsRedirect reports whether a probe follows a redirect to path. It does so only within the target's own route.
func followsRedirect(e protocol.Expectation, path string) bool {
	return !e.Shared && strings.HasPrefix(path+"/", e.Target.Path+"/")
}

// describe says what was requested and what came back.
func (p probe) describe(e protocol.Expectation, status int) string {
	d := e.Target
	d.Name = domain.ProbeHost(d.Name)
	if d.IsPort() {
		d.Name = ""
	}
	tried := fmt.Sprintf("GET %s%s on port %d", d.Name, cmp.Or(d.Path, "/"), cmp.Or(d.Port, p.exposed.Only()))
	switch {
	case status == outcome.NoResponse:
		return tried + " timed out"
	case status == outcome.NoConnection:
		return tried + " returned no HTTP response"
	case outcome.Describe(status) != "":
		return tried + " returned " + outcome.Describe(status)
	case !outcome.IsDown(status):
		return fmt.Sprintf("%s returned status %d, and %d with the last good version",
			tried, status, outcome.AsHTTP(e.Status))
	}
	return fmt.Sprintf("%s returned status %d", tried, status)
}
