package docker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
)

func TestDomainsNeedAPort(t *testing.T) {
	for _, tc := range []struct {
		domains string
		exposes string
		want    string // the reported ports, or the error of the preparation
	}{
		{"a.test", "8000/tcp 53/udp", "8000"},
		{"a.test:8000", "8000/tcp 443/tcp", "443, 8000"},
		{"a.test", "", "the image exposes none: write the domain as a.test:PORT"},
		{"a.test:8000,b.test/x", "80/tcp 443/tcp", "several (80, 443): write the domain as b.test/x:PORT"},
	} {
		withBench(t, func(b *bench) {
			b.e.SetImage("web:1", fake.Program{Exposes: tc.exposes})
			listensFrom := time.Now().Add(time.Second)
			b.rt.Listeners = func(int) (map[uint16]int, error) {
				if time.Now().Before(listensFrom) {
					return nil, nil
				}
				return map[uint16]int{8000: 0}, nil
			}
			task := b.task("web:1")
			task.ServiceAnnotations.Labels = map[string]string{cluster.LabelDomain: tc.domains}
			c := b.controller(task)
			if err := c.Prepare(b.Context()); err != nil || strings.Contains(tc.want, "PORT") {
				if !strings.Contains(fmt.Sprint(err), tc.want) || !strings.Contains(tc.want, "PORT") {
					b.Errorf("%s: the preparation ends with %v, want %q", tc.domains, err, tc.want)
				}
				return
			}
			b.must(c.Start(b.Context()))
			if got := c.ExposedPorts().String(); got != tc.want || time.Now().Before(listensFrom) {
				b.Errorf("%s: runs with the ports %q, %s before it listens", tc.domains, got, time.Until(listensFrom))
			}
			warnings := strings.Join(c.DomainWarnings([]uint16{8000, 800}), "\n")
			if strings.Contains(warnings, "\n") || !strings.Contains(warnings, "port 800, ") ||
				!strings.Contains(warnings, "NAME:8000") {
				b.Errorf("%s: a wrong port gets the warnings %q", tc.domains, warnings)
			}
		})
	}
}
