package certificates

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	lookupTimeout = 5 * time.Second
	probeTimeout  = 3 * time.Second
	maxProbes     = 16
)

// precheckResult is the outcome of the leader's own DNS lookup and HTTP-01 probes of a name, made before it orders a
// certificate.
type precheckResult struct {
	// missing is set if the name has no address. If the resolver has failed, nothing is known.
	missing bool
	addrs   []netip.Addr
	// unreachable has the addresses at which no proxy of this cluster has answered a challenge.
	unreachable []netip.Addr
}

// String goes into a stored digest. Without it, fmt would print the addresses with pointers of this process.
func (s precheckResult) String() string { return fmt.Sprint(s.missing, s.addrs, s.unreachable) }

// precheck does what the CA will do: it resolves a name, and requests a challenge from each of its addresses.
func (n network) precheck(ctx context.Context, name, thumbprint string) (s precheckResult) {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, err := n.lookup(lookupCtx, "ip", name+".")
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		s.missing = dns.IsNotFound
	}
	for _, a := range addrs {
		s.addrs = append(s.addrs, a.Unmap())
	}
	slices.SortFunc(s.addrs, netip.Addr.Compare)
	responded := make([]bool, min(len(s.addrs), maxProbes))
	var probes sync.WaitGroup
	for i := range responded {
		probes.Go(func() { responded[i] = n.servesChallenge(ctx, s.addrs[i], name, thumbprint) })
	}
	probes.Wait()
	for i, ok := range responded {
		if !ok {
			s.unreachable = append(s.unreachable, s.addrs[i])
		}
	}
	return s
}

func (n network) servesChallenge(ctx context.Context, addr netip.Addr, name, thumbprint string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	token := rand.Text()
	url := "http://" + netip.AddrPortFrom(addr, 80).String() + "/.well-known/acme-challenge/" + token
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	req.Host = name
	resp, err := (&http.Transport{DialContext: n.dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 256)) // a part does not match
	return string(body) == token+"."+thumbprint
}

// precheckProblem returns why an order would probably fail, or the zero problem.
func (s precheckResult) precheckProblem(snap *cluster.Snapshot, name string) problem {
	if s.missing {
		return problemf(codeNoRecord,
			"Add an A record with the public address of a node. The certificate is then ordered automatically."+orUseDNS,
			"%s has no A or AAAA record", name)
	}
	var closed problem
	for _, addr := range s.unreachable {
		record := "A"
		if addr.Is6() {
			record = "AAAA"
		}
		switch node := nodeWith(snap, addr); {
		case node == nil && cluster.IsPublic(addr) && hasPrivateNode(snap):
			// A cloud gives a machine its public address by NAT, so the node does not know it.
			closed = problemf(codeNoResponse, "If the address leads to a node, make sure that the node is up, "+
				"and that security group and NAT allow port 80. Otherwise correct the record; "+
				"the certificate is then ordered automatically."+orUseDNS,
				"the %s record points to %s, whose port 80 does not answer the challenge", record, addr)
		case node == nil:
			return problemf(codeWrongRecord, "Point the record to a node, or remove it; the certificate is then "+
				"ordered automatically. If the address leads to the cluster through NAT or a CDN, "+
				"make sure that its port 80 does."+orUseDNS,
				"the %s record points to %s, which is not a node", record, addr)
		case node.Status.State == swarm.NodeStateDown:
			return problemf(codeNoResponse, "Remove the record until the node is back: the CA may try only that address.",
				"the %s record points to node %s (%s), which is down", record, node.Name(), addr)
		default:
			closed = problemf(codeNoResponse,
				"Open port 80 of that node to the internet, and run 'miniswarm doctor'."+orUseDNS,
				"the %s record points to node %s (%s), whose port 80 does not answer the challenge", record,
				node.Name(), addr)
		}
	}
	return closed
}

func hasPrivateNode(snap *cluster.Snapshot) bool {
	for n := range snap.Nodes() {
		if a, err := netip.ParseAddr(n.Status.Addr); err == nil && a.IsGlobalUnicast() && !cluster.IsPublic(a) {
			return true
		}
	}
	return false
}

func nodeWith(snap *cluster.Snapshot, addr netip.Addr) *cluster.Node {
	for n := range snap.Nodes() {
		if text := addr.String(); n.Status.Addr == text || n.DataAddr == text {
			return n
		}
	}
	return nil
}
