package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/go-connections/nat"
)

// This file reads a service's expose key. The key opens no ports, but lists those that are checked during an update to
// see whether a new replica is listening.

const (
	exposePath = "services.*.expose"
	// maxExposed bounds the ports of a service that are checked, because a range may have thousands.
	maxExposed = 64
)

// ExposedPorts returns the TCP ports in the expose key of the service with that key, sorted. Of too many, it drops the
// ends of the longest ranges. It skips invalid items, because earlier releases accept any.
func ExposedPorts(s *Stack, key string) (ports []int) {
	var ranges [][2]int
	for _, item := range s.services[key].expose() {
		protocol, numbers := nat.SplitProtoPort(item)
		first, last, err := nat.ParsePortRangeToInt(numbers)
		if err == nil && first > 0 && strings.EqualFold(protocol, "tcp") {
			ranges = append(ranges, [2]int{first, last})
		}
	}
	for offset := range maxExposed {
		for _, r := range ranges {
			if port := r[0] + offset; port <= r[1] && len(ports) < maxExposed && !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}
	slices.Sort(ports)
	return ports
}

// expose returns the items of that key as they are written.
func (c *service) expose() []string {
	items, _ := c.raw["expose"].([]any)
	return each(items, func(item any) string { return fmt.Sprint(item) })
}
