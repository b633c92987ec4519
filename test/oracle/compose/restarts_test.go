package compose

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// failures has the request that each service of restarts.yaml gets in the stage "failure".
var failures = map[string]string{
	"unset-0": "/exit/0", "no-0": "/exit/0", "on-failure-0": "/exit/0", "always-0": "/exit/0",
	"unset-1": "/exit/1", "no-1": "/exit/1", "on-failure-1": "/exit/1", "unhealthy": "/fail-checks",
}

var restartServices = append(slices.Collect(maps.Keys(failures)), "slow")

var restartStages = []stage{
	{"deploy", func(t *testing.T, s *system) error {
		if err := s.deploy(t, "1"); err != nil {
			return err
		}
		return s.awaitNew(t.Context(), restartServices...)
	}, []observer{observeStates, observeEvents("slow")}},

	{"failure", func(t *testing.T, s *system) error {
		for service, path := range failures {
			if err := s.current.request(t.Context(), service, path, nil); err != nil {
				return err
			}
		}
		return s.awaitRestarts(t.Context(), "always-0", "on-failure-1")
	}, []observer{observeStates, observeStoppedPeer}},

	{"redeploy", func(t *testing.T, s *system) error {
		if err := s.deploy(t, "1"); err != nil {
			return err
		}
		return s.awaitRestarts(t.Context())
	}, []observer{observeStates}},

	{"power loss", func(t *testing.T, s *system) error {
		if err := s.reboot(t); err != nil {
			return err
		}
		return s.awaitRestarts(t.Context(), "always-0", "unhealthy", "slow")
	}, []observer{observeStates}},
}

// awaitRestarts waits for the services that must start, and then long enough to show which others do not.
func (s *system) awaitRestarts(ctx context.Context, services ...string) error {
	if err := s.awaitNew(ctx, services...); err != nil {
		return err
	}
	time.Sleep(20 * time.Second) // four times the default restart delay
	return nil
}

func observeStates(_ context.Context, s *system, f *facts) error {
	for _, service := range restartServices {
		f.add("state", service, s.state(service))
	}
	return nil
}

func observeStoppedPeer(ctx context.Context, s *system, f *facts) error {
	var c report.Contact
	err := s.current.request(ctx, "always-0", "/contact/no-1", &c)
	f.add("lookup of a stopped service", "no-1", s.current.describe(c.Addrs...))
	return err
}
