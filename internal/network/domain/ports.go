package domain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// CheckPorts returns an error if a domain names no port, and the image does not expose exactly one TCP port.
func CheckPorts(domains []cluster.Domain, exposed []uint16) error {
	i := slices.IndexFunc(domains, func(d cluster.Domain) bool { return d.Port == 0 })
	if i < 0 || len(exposed) == 1 {
		return nil
	}
	has := "none"
	if len(exposed) > 1 {
		has = "several (" + strings.Join(strings.Fields(strings.Trim(fmt.Sprint(exposed), "[]")), ", ") + ")"
	}
	return fmt.Errorf("%s: write the domain as %s:PORT, with the port on which the containers listen",
		statuscode.NoDomainPort.Text(domains[i], has), domains[i])
}

// OnProxyPort reports whether a published port is one of the two on which the proxy listens.
func OnProxyPort(p swarm.PortConfig) bool {
	return (p.PublishedPort == 80 || p.PublishedPort == 443) &&
		strings.EqualFold(string(cluster.Transport(p)), string(swarm.PortConfigProtocolTCP))
}
