package compose

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// process is a running probe.
type process struct {
	report.Self
	socket string
}

func (p process) request(ctx context.Context, path string, result any) error {
	return request(ctx, "unix", p.socket, path, result)
}

func request(ctx context.Context, network, addr, path string, result any) error {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	client := http.Client{Timeout: wait.Limit, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	response, err := client.Get("http://probe" + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if result == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(result)
}

// processes has the running probes by service.
type processes map[string][]process

// request sends a request to each process of a service.
func (all processes) request(ctx context.Context, service, path string, result any) error {
	if len(all[service]) == 0 {
		return fmt.Errorf("service %s is not running", service)
	}
	for _, p := range all[service] {
		if err := p.request(ctx, path, result); err != nil {
			return err
		}
	}
	return nil
}

// owner returns the process that has an address on one of its interfaces.
func (all processes) owner(addr netip.Addr) (process, bool) {
	for _, replicas := range all {
		for _, p := range replicas {
			if slices.ContainsFunc(p.Interfaces, func(i report.Interface) bool { return i.Addr.Addr() == addr }) {
				return p, true
			}
		}
	}
	return process{}, false
}

func (all processes) has(p process) bool {
	return slices.ContainsFunc(all[p.Service], func(other process) bool { return other.ID == p.ID })
}

// refresh updates s.current.
func (s *system) refresh(ctx context.Context) error {
	sockets, err := filepath.Glob(filepath.Join(s.shared, "*.sock"))
	if err != nil {
		return err
	}
	s.current = processes{}
	for _, socket := range sockets {
		p := process{socket: socket}
		err := p.request(ctx, "/self", &p.Self)
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue // the process has exited
		}
		if err != nil {
			return err
		}
		s.current[p.Service] = append(s.current[p.Service], p)
	}
	return nil
}

// awaitNew waits until the services run only processes that have started in the current stage.
func (s *system) awaitNew(ctx context.Context, services ...string) error {
	return wait.Within(ctx, wait.Limit, func() error {
		if err := s.refresh(ctx); err != nil {
			return err
		}
		for _, service := range services {
			running := s.current[service]
			if len(running) != max(1, replicas[service]) || slices.ContainsFunc(running, s.previous.has) {
				return fmt.Errorf("service %s has not started all its new processes", service)
			}
		}
		return nil
	})
}

// state describes what the current stage has done to a service.
func (s *system) state(service string) string {
	switch running := s.current[service]; {
	case len(running) == 0:
		return "stopped"
	case slices.ContainsFunc(running, s.previous.has):
		return "still running"
	}
	return "started"
}
