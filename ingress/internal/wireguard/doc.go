// Package wireguard implements network encryption: it maintains a node's WireGuard tunnels to the other nodes. It uses
// the kernel's WireGuard if there is one, and wireguard-go in this process otherwise.
//
// # The namespace
//
// The WireGuard device is the only way into or out of a network namespace of its own. Its UDP socket is in the
// machine's namespace. With the VXLAN devices of encrypted networks it is the other way round: they are in the
// machine's namespace, and their socket is in this one. So these networks cannot send or receive plain text, whatever
// happens to keys, firewall rules, routes or the daemon.
//
// # Key rotation
//
// A node announces its next key some seconds before it uses it. Peers accept both keys in that time. WireGuard allows a
// source address for one key only, so a node has two source addresses, and changes its address with its key.
//
// # Paths
//
// Pings through the tunnel find out which endpoint of a peer works, and how large packets may be. If NAT keeps two
// nodes apart, a manager relays their packets.
package wireguard
