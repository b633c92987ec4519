package compose

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// The services of peers.yaml.
var (
	servers      = []string{"near", "app", "far", "pool", "both", "db"}
	peerServices = append([]string{"client"}, servers...)
	// replicas has the services with more than one.
	replicas = map[string]int{"pool": 2}
	// otherNames has the names of services besides their keys. Compose generates the last one.
	otherNames = map[string][]string{
		"near": {"near-host", "near-container", "near-alias"},
		"far":  {"far-host", "far-container", "far-alias"},
		"both": {"both.shop_front", "shop-both-1"},
	}
	// publishedPorts has the ports by protocol. Behind 3001 and 3002, the probe listens only on its host name.
	publishedPorts = map[string][]uint16{"tcp": {8001, 8002, 3001, 3002}, "udp": {8002, 3002}}
)

var peerStages = []stage{
	{"start", startPeers, observePeers(observeStartOrder, observeEvents("both"), observeBroadcast)},
	{"crash", crashServers, observePeers()},
	{"release", releaseServers, observePeers(observeStartOrder, observeEvents("near", "app", "far", "both", "db"))},
	{"reboot", rebootPeers, observePeers()},
}

// observePeers returns the observers of every stage, followed by more.
func observePeers(more ...observer) []observer {
	return append([]observer{observeProcesses, observeEvents("migrate"), observeInterfaces, observeContacts,
		observeOldAddresses, observePublishedPorts}, more...)
}

func startPeers(t *testing.T, s *system) error {
	if err := s.deploy(t, "1"); err != nil {
		return err
	}
	return s.awaitNew(t.Context(), peerServices...)
}

func crashServers(t *testing.T, s *system) error {
	for _, service := range servers {
		if err := s.current.request(t.Context(), service, "/exit/1", nil); err != nil {
			return err
		}
	}
	return s.awaitNew(t.Context(), servers...)
}

func releaseServers(t *testing.T, s *system) error {
	if err := s.deploy(t, "2"); err != nil {
		return err
	}
	return s.awaitNew(t.Context(), servers...)
}

func rebootPeers(t *testing.T, s *system) error {
	if err := s.reboot(t); err != nil {
		return err
	}
	return s.awaitNew(t.Context(), peerServices...)
}

func observeProcesses(_ context.Context, s *system, f *facts) error {
	for _, service := range peerServices {
		f.add("state", service, s.state(service))
		for _, p := range s.current[service] {
			for topic, value := range p.Properties {
				f.add(topic, service, value)
			}
			f.add("host name", service, containerID.ReplaceAllString(p.Hostname, "ID"))
			f.add("host name is unchanged", service,
				slices.ContainsFunc(s.previous[service], func(old process) bool { return old.Hostname == p.Hostname }))
		}
	}
	return nil
}

// observeEvents shows signals, grace periods, repeated starts, and whether old and new processes overlap.
func observeEvents(services ...string) observer {
	return func(_ context.Context, s *system, f *facts) error {
		events, err := s.events()
		for _, service := range services {
			var own []string
			for _, line := range events {
				if event, ok := strings.CutPrefix(line, service+" "); ok {
					own = append(own, event)
				}
			}
			f.add("events", service, strings.Join(own, ", "))
		}
		return err
	}
}

func observeStartOrder(_ context.Context, s *system, f *facts) error {
	events, err := s.events()
	for _, pair := range [][2]string{
		{"db ready", "both started"}, {"migrate completed", "both started"}, {"both stopped", "migrate started"},
	} {
		first := slices.Index(events, pair[0])
		f.add("order", pair[0]+" before "+pair[1], first >= 0 && first < slices.Index(events, pair[1]))
	}
	return err
}
