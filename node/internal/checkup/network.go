package checkup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
)

// These checks of 'miniswarm doctor' cover a node's data plane (the routing mesh and overlay networks), its firewalls
// and its connectivity to other nodes. Bad is a warning, and Broken a failure.

// repairRemembered is how long a repair of the kernel's rules is reported.
const repairRemembered = 10 * time.Minute

// checkDataPlane names the check of this node's routing mesh and overlay networks.
const checkDataPlane = "data plane"

// NoDataPlane reports why a node has no routing mesh and no overlay networks: a flag, or another daemon.
func NoDataPlane(byFlag bool) []problems.Finding {
	if byFlag {
		return []problems.Finding{problems.Pass(checkDataPlane,
			"disabled by --no-data-plane (MINISWARM_NO_DATA_PLANE in /etc/default/miniswarm): "+
				"this node serves no published ports and no overlay networks")}
	}
	return []problems.Finding{problems.Warn(checkDataPlane,
		"If that is not intended, stop the other daemon and restart this one.", "%v", ingress.ErrTaken)}
}

// DataPlane reads the kernel's rules back and compares them with the cluster's. Differences are repaired on the way.
func DataPlane(ctx context.Context, mesh *ingress.Mesh, a *agent.Agent) []problems.Finding {
	const others = "Find the program that changes nftables rules, devices or routes, for example a firewall that runs " +
		"'flush ruleset'. It must leave the tables named miniswarm alone."
	before := mesh.Stats()
	_, err := mesh.Verify(ctx)
	routing, stats := a.Status().Routing, mesh.Stats()
	_, tooManyPorts := errors.AsType[*ingress.PortLimitError](err)
	var f problems.Finding
	switch {
	case errors.Is(errors.Join(err, routing.Err), engineclient.ErrUnavailable): // the engine's own check has the hint
		f = problems.Note(checkDataPlane, "not checked, because the engine is not responding")
	case tooManyPorts:
		f = problems.Fail(checkDataPlane, "Publish fewer ports, or "+openfiles.Hint+".", "%v", err)
	case err != nil && !ingress.Waiting(err) && ingress.RoutesApplied(err):
		f = problems.Fail(checkDataPlane,
			"Stop the program that is using the port, or publish another port. "+
				"This node then opens the port automatically.",
			"%v; this node's other ports and its networks work", err)
	case errors.Is(cmp.Or(err, routing.Err), context.DeadlineExceeded):
		f = timedcheck.TimedOut(checkDataPlane, "the data plane check timed out%s: %v",
			timedcheck.Load(), cmp.Or(err, routing.Err))
	case err != nil && !ingress.Waiting(err):
		f = problems.Fail(checkDataPlane, dataPlaneHint(err),
			"cannot check or repair this node's published ports and overlay networks: %v", err)
	case routing.Err != nil:
		f = problems.Fail(checkDataPlane, dataPlaneHint(routing.Err),
			"cannot set up container networking on this node: %v", routing.Err)
	case !routing.Applied && routing.Known && routing.Working > 0:
		f = timedcheck.TimedOut(checkDataPlane, "this node has been setting up its networks for %s%s",
			routing.Working.Round(time.Second), timedcheck.Load())
	case !routing.Applied:
		f = problems.Fail(checkDataPlane,
			"Wait until this node reaches the leader, then run 'miniswarm doctor' again.",
			"this node has not updated its published ports and overlay networks yet")
	case stats.Repairs > before.Repairs:
		f = problems.Warn(checkDataPlane, others,
			"another program had changed networking rules; they were repaired just now: %s", stats.Repaired)
	case before.Repairs > 0 && time.Since(before.RepairedAt) < repairRemembered:
		f = problems.Warn(checkDataPlane, others,
			"another program changed networking rules; they were repaired %s ago (%s since the daemon started): %s",
			time.Since(stats.RepairedAt).Round(time.Second), humanize.Count(int(stats.Repairs), "repair"), stats.Repaired)
	default:
		f = problems.Pass(checkDataPlane, "networking is up to date: %s, %s, %s",
			humanize.Count(stats.Ports, "published port"), humanize.Count(stats.Backends, "replica"),
			humanize.Count(stats.Networks, "network"))
	}
	own, _ := hostaddr.All() // the check of the data plane fails too if devices cannot be listed
	return slices.Concat([]problems.Finding{f}, engineRules(ctx, mesh), hostAddresses(stats.HostPorts, own),
		peers(ctx, mesh, stats), unknownSenders(mesh.Strangers()), wireGuard(stats.Tunnel, time.Now()),
		plainText(stats), narrowPaths(mesh.NarrowPaths(ctx)))
}

// engineRules finds out whether a firewall's reload has deleted the engine's rules.
func engineRules(ctx context.Context, mesh *ingress.Mesh) []problems.Finding {
	// After a reload of firewalld, the engine makes its rules again by itself.
	if !mesh.EngineLostRules(ctx) || !retry.Sleep(ctx, time.Second) || !mesh.EngineLostRules(ctx) {
		return nil
	}
	host, _ := os.Hostname()
	return []problems.Finding{problems.Fail("firewall",
		"Restart Docker on "+host+": 'systemctl restart docker'. Without live-restore, its containers restart too. "+
			"docs/host-network.md says how to reload a firewall without this.",
		"Docker's firewall rules were deleted, for example by a firewall reload: "+
			"containers here cannot reach anything outside the cluster")}
}

// unknownSenders reports the senders whose overlay packets were dropped because no known node has their address. Call
// it after peers, whose requests cause such packets.
func unknownSenders(senders []netip.Addr, err error) []problems.Finding {
	switch {
	case err != nil:
		return []problems.Finding{problems.Warn(checkPeers, "Run 'miniswarm doctor' again.",
			"could not check whether this node drops overlay packets: %v", err)}
	case len(senders) == 0:
		return nil
	}
	return []problems.Finding{problems.Warn(checkPeers,
		"If a router applies source NAT between nodes, disable it for the data path port. If a node has just joined "+
			"or moved, make sure that this node can reach the leader. Other machines need no action.",
		"this node drops overlay packets from %s: not a known node's data path address",
		strings.Trim(fmt.Sprint(senders), "[]"))}
}

// dataPlaneHint says what to do about an error of the data plane.
func dataPlaneHint(err error) string {
	file, ok := errors.AsType[*fs.PathError](err)
	if ok && strings.HasPrefix(file.Path, "/proc/sys/") &&
		(errors.Is(file, syscall.EROFS) || errors.Is(file, fs.ErrPermission)) {
		return "Let the daemon write to /proc/sys: run it as root, without systemd's ProtectKernelTunables, " +
			"and if it is in a container, make that privileged."
	}
	return "The daemon retries automatically. If this persists although this node's checks \"engine\" and \"kernel\" " +
		"pass, look for the reason in this node's log (" + DaemonLog + ")."
}

// checkPeers names the check whose findings name other nodes.
const checkPeers = "peers"

// peers tests the tunnels to the other nodes.
func peers(ctx context.Context, mesh *ingress.Mesh, stats ingress.Stats) []problems.Finding {
	if len(stats.Gateways) == 0 {
		return nil
	}
	addrs := slices.Collect(maps.Values(stats.Gateways))
	responded, err := mesh.RespondingInTunnel(ctx, addrs)
	if err != nil {
		return []problems.Finding{problems.Warn(checkPeers,
			"If permission was denied, run the daemon as root. Otherwise run 'miniswarm doctor' again.",
			"could not check whether the other nodes are reachable: %v", err)}
	}
	var silent []string
	for id, a := range stats.Gateways {
		if !responded[a] {
			silent = append(silent, id)
		}
	}
	if len(silent) > 0 {
		slices.Sort(silent)
		return []problems.Finding{problems.Warn(checkPeers,
			"1. Start the listed machines, or run 'miniswarm start' on them. 2. Open the data path port between all "+
				"nodes, also in your provider's firewall (by default 4789/udp, and 4790/udp for WireGuard). "+
				"3. Disable source NAT for these packets: nodes accept them only from each other's addresses.",
			"no response through the overlay network tunnel from %s: %s", humanize.Count(len(silent), "node"),
			strings.Join(silent, ", "))}
	}
	tunneled := stats.Peers[ingress.WayWireGuard]
	return []problems.Finding{problems.Pass(checkPeers, "%s", allRespond(max(len(addrs)-tunneled, 0), tunneled))}
}

// allRespond returns the message that all other nodes are reachable, with counts for VXLAN and WireGuard paths.
func allRespond(vxlan, tunneled int) string {
	total, names := vxlan+tunneled, []string{"through a VXLAN tunnel", "through a WireGuard tunnel"}
	var ways []string
	for i, n := range []int{vxlan, tunneled} {
		if n > 0 && total == 1 {
			return "the other node is reachable " + names[i]
		}
		if n > 0 {
			ways = append(ways, fmt.Sprintf("%d %s", n, names[i]))
		}
	}
	return fmt.Sprintf("all %d other nodes are reachable (%s)", total, strings.Join(ways, ", "))
}

// NamePeers replaces node ids by names in findings about peers. A worker knows only the ids.
func NamePeers(snap *cluster.Snapshot, findings []problems.Finding) {
	var names []string
	for n := range snap.Nodes() {
		names = append(names, n.ID, n.Name())
	}
	r := strings.NewReplacer(names...)
	for i := range findings {
		if slices.Contains([]string{checkPeers, checkWireGuard, checkMTU}, findings[i].Check) {
			findings[i].Says = r.Replace(findings[i].Says)
		}
	}
}

// Firewalls checks whether this machine's firewalls allow the cluster's traffic. manager is invalid on a worker.
func Firewalls(ctx context.Context, mesh *ingress.Mesh, manager netip.AddrPort) []problems.Finding {
	return firewalls(mesh.CheckFirewalls(ctx, manager))
}

func firewalls(blocked []ingress.Blocked, err error) (out []problems.Finding) {
	const check = "firewall"
	for _, b := range blocked {
		hint := "Run '" + b.Command + "'."
		if strings.Contains(b.Traffic, " from ") {
			hint += " If untrusted hosts can reach this machine, limit the rule to the nodes' addresses."
		}
		out = append(out, problems.Warn(check, hint, "%s blocks %s", b.Firewall, b.Traffic))
	}
	switch {
	case err != nil: // rules that use an ipset cannot be copied, and that is no fault of theirs
		out = append(out, problems.Note(check,
			"not checked (%v); the firewall matters only if nodes or published ports cannot be reached: "+
				"then open the ports in docs/host-network.md", err))
	case len(out) == 0:
		out = append(out, problems.Pass(check, "no firewall on this machine blocks the cluster's traffic; "+
			"overlay networks accept packets from the nodes' addresses only"))
	}
	return out
}

// Balancing finds services that ask for sticky sessions (balancing by source) and do not get them, as after an older
// node has joined.
func Balancing(snap *cluster.Snapshot) (found []problems.Finding) {
	for s := range snap.Services() {
		for _, warning := range specs.BalanceWarnings(snap, s.Spec) {
			hint := "Until then, sessions are not sticky. To accept that: " +
				"'miniswarm service update --balance round-robin " +
				s.Spec.Name + "'."
			found = append(found, problems.Warn("balancing", hint, "%s: %s", s.Spec.Name, warning))
		}
	}
	return limit(found)
}
