package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
)

const checkIsolated chaosCheck = "check 11 (no way around published ports)"

// checkIsolation is check 11. On each node, a container that has only the ingress network, like one of another stack,
// must reach a published port, but no replica directly.
func (c *chaos) checkIsolation(ctx context.Context) {
	if c.isOld.Load() {
		return
	}
	if err := onEach(ctx, chaosHosts, c.checkIsolationOn); err != nil {
		c.violate(checkIsolated, "%v", err)
	}
}

func (c *chaos) checkIsolationOn(ctx context.Context, host string) error {
	ingress, err := c.engine(host).NetworkInspect(ctx, "ingress", network.InspectOptions{})
	if errdefs.IsNotFound(err) || err == nil && len(ingress.Containers) == 0 {
		return nil // the node has no replica
	} else if err != nil {
		return err
	}
	var replica netip.Prefix
	for _, attached := range ingress.Containers {
		replica = netip.MustParsePrefix(attached.IPv4Address)
	}
	unused := replica.Masked().Addr().As4()
	unused[2] += 200 // the cluster hands out the lowest addresses first
	get := func(addr string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		unused[3]++
		return c.Output(ctx, host, "docker", "run", "--rm", "--network", "ingress", "--no-healthcheck",
			"--ip", netip.AddrFrom4(unused).String(), c.witness+":1", "get", "http://"+addr+"/primes?start=1&end=100")
	}
	if out, err := get(c.addr(host, 8080)); err != nil {
		return fmt.Errorf("on %s, a container does not reach a published port: %w: %s", host, err, out)
	}
	if out, err := get(replica.Addr().String() + ":8000"); !strings.Contains(fmt.Sprint(out, err), "Timeout exceeded") {
		return fmt.Errorf("on %s, a connection to the replica at %s was not dropped: %s (%v)", host, replica.Addr(), out, err)
	}
	return nil
}
