// Package names implements service discovery: it is the DNS server for a node's containers. It listens on the node's
// own address in each overlay network of the node. Containers use that address as DNS server. The server responds from
// a [Table]:
//
//	web            the virtual IP of service web, or in endpoint mode dnsrr the addresses of its tasks
//	tasks.web      the addresses of healthy tasks that are not being stopped, in random order
//	alias          the same as the name of its service; also tasks.alias. A host name is an alias
//	web.1.x3fk...  one task, by the name of its container or its short id
//	web.front      any of these names on network front, for a container on several networks
//
// It also answers reverse lookups (PTR). A container gets only names of its own networks. All other queries are
// forwarded to the DNS servers of the container's service, or else to those of the node. Queries of containers whose
// networks are all internal are never forwarded.
//
// The engine's own resolver (127.0.0.11) is between the container and this server. It knows the names of local
// containers, gives the same responses for them, and forwards the rest. It must not know the names of services, because
// it would return only the local replica. It always knows host names, so the agent makes it forward those.
//
// Responses are valid for [TTL] only, because clients that cache them would miss changes.
package names
