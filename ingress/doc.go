// Package ingress is the network of a node: the routing mesh, in which every node serves every published port, and the
// overlay networks, which connect containers on different nodes.
//
// [Mesh] gets the desired state of the node ([plan.Input]) and makes the machine match it. The package plan computes
// the rules; it does no I/O. The packages nft, overlay, ports and conntrack each change one part of the machine. This
// package calls them in the following order:
//
//  1. Reserve published ports. A port that another process uses is left to that process.
//  2. Make the engine's networks, whose bridges everything else needs.
//  3. Add devices, forwarding entries, routes and rules.
//  4. Change the nftables table in one transaction. From then on new connections use the new rules.
//  5. Remove what is no longer used, and the tracked connections to removed replicas. Their clients get a reset and
//     connect again. While Run is active, the connections and the engine's networks are removed in the background.
//
// Steps 3 to 5 are then repeated for IPv6, see [IPv6].
//
// Package names is the DNS server for service discovery. [Mesh.Overlaps] and [Mesh.CheckFirewalls] find the machine's
// own routes and firewall rules that are in the way, and [Mesh.PortRestrictions] the rules that close published ports.
//
// # Concurrency
//
// Methods of a Mesh may be called from any goroutine, and run one after the other. Before Run, a Mesh starts only the
// goroutines of its proxies and its SYN queue, which Close ends.
// Only one process in a network namespace can have a Mesh. Another one gets [ErrTaken] and works without a data
// plane.
//
// # After the process has ended
//
// Close leaves everything in place. The kernel continues to translate, route and forward while miniswarm restarts or is
// upgraded, and the next Apply changes only what differs. Remove removes everything.
package ingress
