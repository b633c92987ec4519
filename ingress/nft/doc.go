// Package nft applies a [plan.Table] to the kernel's nftables, over netlink.
//
// The table "miniswarm" of family ip has a fixed set of rules. Sets and maps have the data that changes: published
// ports, peers, and so on. Each published port has a chain with one rule, and a map from slots to "address . port":
//
//	chain tcp/80 { tcp flags syn / fin,syn,rst,ack  ct mark set 0x6d000000
//	               dnat ip to numgen inc mod 3 map @tcp/80 }
//
// A replica that is added or removed changes one or two elements of one map, and that one rule if the number of slots
// changes. Such a change takes some hundred microseconds, regardless of the number of ports. The nft command would read
// the whole ruleset first, which takes 23 ms with 1000 services.
//
// Connections use the slots in turn (numgen inc) and not at random, which distributes a few long connections evenly.
// A port that balances by source has "jhash ip saddr" with a fixed seed in place of numgen, and a fixed number of
// slots. Only the first packet of a TCP connection is translated. A packet of an unknown connection gets a reset, so
// that its client connects again at once.
//
// A client may use one port for connections through several entry nodes. If they reach the same replica, its node
// distinguishes them by conntrack zones, one for each entry node (zones.go).
//
// A virtual IP has a chain and a map of the same kind, with addresses without ports. Every node has all virtual
// IPs on its bridges, and must answer only its own containers. A second table, of family bridge, therefore drops
// ARP packets for virtual IPs on VXLAN devices. If the kernel does not support that family, another node may
// respond to a container. This works too, with a detour.
//
// While the only replica of a service is replaced, new TCP connections are held (hold.go and queue.go).
//
// A container on ingress and another overlay network has a table of its own (redirect.go).
//
// The tables for IPv6 are made by the same code (family.go). ipv6.go has the rules that IPv4 does not need.
//
// All changes of one call are one transaction, also when the table is made anew: the kernel applies all of them or
// none. So the table is complete even if the process exits at any moment. Nothing outside these tables is changed.
package nft
