// Package network is the subsystem for the addresses, domain names and DNS settings that managers and nodes use. The
// kernel's routes and rules are in package ingress.
//
//   - hostrange describes the addresses that a machine uses outside the cluster.
//   - dualstack derives the IPv6 addresses of an overlay network from its IPv4 addresses.
//   - nodenetwork describes services that join a bridge of one node's engine, and the bridge options that overlay
//     networks must refuse.
//   - domain reads the domains of a service, and removes a domain's path from a request's.
//   - resolvconf reads the machine's DNS settings, and derives those of containers.
//   - sockdiag lists the TCP sockets of a container.
//
// A network takes this path from 'miniswarm network create' to the kernel:
//
//  1. Each node reads its ranges (ingress/overlay/hostranges.go) and reports them in its description
//     (agent/nodedescription.go).
//  2. The leader gets the request (manager/engineapi/networks.go) and checks it (internal/admission/specs:
//     networkspec.go, networkipv6.go and confinement.go).
//  3. The network gets a subnet that hides no node's range (orchestrator/internal/alloc/subnets.go) and is stored.
//  4. The dispatcher sends the network to the nodes with the routing table (manager/dispatcher/meshtable.go).
//  5. A node makes the table the input of its mesh (agent/internal/dataplane/planinput.go). The engine makes the
//     bridge (agent/docker/internal/bridges), and ingress/mesh.go writes devices, routes and rules.
//  6. Containers query the node's DNS server (agent/docker/containerdns.go, ingress/names).
package network
