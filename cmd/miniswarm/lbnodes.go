package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/ingress/lb"
)

// This file supplies the backends of "miniswarm lb", the external load balancer in front of the nodes: a fixed list
// from --to, or the cluster's nodes, polled from a manager.

const (
	// nodesInterval is the time between two requests for the list of nodes. The balancer's health checks notice a
	// node that fails in between.
	nodesInterval = time.Second
	nodesTimeout  = 5 * time.Second
)

// newNodeSource returns the nodes of the command line: those of --to, or those of the cluster.
func newNodeSource(c *cli.Context, logger *slog.Logger) (lb.Source, error) {
	listen := c.String("listen")
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return nil, clikit.UsageError("invalid --listen %q: use an address such as :80", listen)
	}
	own := ownAddress{host, port}
	if c.IsSet("port") {
		port = strconv.FormatUint(uint64(c.Uint("port")), 10)
	}
	nodes := c.StringSlice("to")
	switch {
	case len(nodes) > 0 && c.Bool("from-managers"):
		return nil, clikit.UsageError("miniswarm lb: use either --to or --from-managers")
	case len(nodes) > 0:
		for i, node := range nodes {
			if _, _, err := net.SplitHostPort(node); err != nil {
				nodes[i] = net.JoinHostPort(strings.Trim(node, "[]"), port)
			}
		}
		for _, node := range nodes {
			if own.matches(c.Context, node) {
				return nil, clikit.UsageError(
					"invalid --to %s: this is the address of the load balancer itself, which listens on %s\n"+
						"Leave this node out, or use different ports, as in --listen :80 --to vm1:8080.",
					node,
					listen,
				)
			}
		}
		return lb.Static(nodes), checkHosts(c.Context, nodes)
	case c.Bool("from-managers"):
		cl, err := cmdenv.NewClient(c)
		if err != nil {
			return nil, err
		}
		return &clusterNodes{client: cl, port: port, own: own, log: logger}, nil
	}
	return nil, clikit.UsageError(
		"miniswarm lb: name the nodes, for example with --to vm1:80,vm2:80, or use --from-managers",
	)
}

// ownAddress is where the balancer listens. On a node, it must not send connections to itself: they would go round
// forever.
type ownAddress struct{ host, port string }

// matches reports whether an address leads to the balancer.
func (o ownAddress) matches(ctx context.Context, addr string) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port != o.port || port == "0" {
		return false
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return false // checkHosts reports it
	}
	for _, ip := range found {
		ip = ip.Unmap()
		switch listens, err := netip.ParseAddr(o.host); {
		case err == nil && !listens.IsUnspecified():
			if listens.Unmap() == ip {
				return true
			}
		case isLocal(ip):
			return true
		}
	}
	return false
}

// isLocal reports whether this machine has the address.
func isLocal(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr().Unmap() == ip
	})
}

// checkHosts returns an error for nodes whose host names do not exist. It ignores other DNS failures, which may be
// temporary.
func checkHosts(ctx context.Context, nodes []string) error {
	ctx, cancel := context.WithTimeout(ctx, nodesTimeout)
	defer cancel()
	var errs []error
	for _, node := range nodes {
		host, _, err := net.SplitHostPort(node)
		if err == nil && host != "" {
			_, err = net.DefaultResolver.LookupHost(ctx, host)
		}
		if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
			errs = append(errs, fmt.Errorf("invalid --to %s: host not found; correct the name or use an address", node))
		}
	}
	return errors.Join(errs...)
}

var errOnlyOwnNode = errors.New("this machine is the only Ready node, and the load balancer would forward to itself")

// clusterNodes is a lb.Source that asks a manager for the Ready nodes.
type clusterNodes struct {
	client client.NodeAPIClient
	port   string
	own    ownAddress
	log    *slog.Logger
}

// Follow implements lb.Source. While the manager does not respond, the last list stays in use.
func (n *clusterNodes) Follow(ctx context.Context, set func([]string) error) error {
	var last []string
	failing := false
	tick := time.NewTicker(nodesInterval)
	defer tick.Stop()
	for {
		nodes, err := n.ready(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if !failing {
				n.log.Warn("cannot find nodes to forward to", "err", err,
					"effect", "the load balancer keeps the nodes that it knows, if any, and keeps trying",
					"todo", clikit.Choose(errors.Is(err, errOnlyOwnNode),
						"set --port to the service's published port, and --listen to a different port",
						"check that --host (default: this machine) is a manager, and run 'miniswarm doctor' there"))
			}
		case len(nodes) == 0:
			// Right after an election no node is Ready yet. A cluster without any node is unlikely.
		case !slices.Equal(nodes, last):
			if err := set(nodes); err != nil {
				return err
			}
			last = nodes
		}
		failing = err != nil
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// ready returns the addresses of all Ready nodes but this balancer's.
func (n *clusterNodes) ready(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, nodesTimeout)
	defer cancel()
	all, err := n.client.NodeList(ctx, swarm.NodeListOptions{})
	if err != nil {
		return nil, errors.New(errortext.PlainWords(err.Error())) // Docker's client calls every daemon Docker's
	}
	// Nodes that are neither Ready nor Down still count: after an election, they are about to return.
	all = slices.DeleteFunc(all, func(node swarm.Node) bool { return node.Status.State == swarm.NodeStateDown })
	var out []string
	for _, node := range all {
		// A node without its engine still routes connections.
		routes := node.Status.State == swarm.NodeStateReady || node.Status.State == swarm.NodeStateDisconnected
		if !routes || node.Status.Addr == "" {
			continue
		}
		if addr := net.JoinHostPort(node.Status.Addr, n.port); !n.own.matches(ctx, addr) {
			out = append(out, addr)
		} else if len(all) == 1 {
			return nil, errOnlyOwnNode
		}
	}
	slices.Sort(out)
	return out, nil
}
