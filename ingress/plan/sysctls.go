package plan

// halfClosedSeconds is how long a half-closed connection may be silent. The limit holds for the whole machine, and each
// client that never closes its side takes an entry of conntrack for so long. The kernel keeps a connection with
// unacknowledged data for the same time.
const halfClosedSeconds = "300"

// trackedConnections is the least size of the table of conntrack, as with kube-proxy. The kernel sizes it by memory,
// to 8,192 entries on 1 GiB, and keeps a closed connection for two minutes: 70 new ones a second would fill it.
const trackedConnections = "131072"

// sysctls adds the kernel settings that the routes need.
func (b *builder) sysctls() {
	set := func(key, value string) { b.out.Sysctls = append(b.out.Sysctls, Sysctl{Key: key, Value: value}) }
	set("net/ipv4/ip_forward", "1")
	set("net/netfilter/nf_conntrack_max", trackedConnections)
	set("net/netfilter/nf_conntrack_buckets", trackedConnections) // the kernel drops a connection whose chain is long
	if len(b.out.Overlays) > 0 {
		// A device sends redirects if its own setting or "all" is on. The settings of other devices do not change.
		set("net/ipv4/conf/all/send_redirects", "0")
		// A client may close its sending side and wait for the response. By default the kernel forgets the translation
		// of such a connection after a minute or two.
		set("net/netfilter/nf_conntrack_tcp_timeout_close_wait", halfClosedSeconds)
		set("net/netfilter/nf_conntrack_tcp_timeout_fin_wait", halfClosedSeconds)
		// All containers of a machine share one neighbor table, and each replica has an entry for each of its clients.
		// The kernel's default limit is 1,024. These are the values of Docker's overlay driver.
		for _, family := range []string{"ipv4", "ipv6"} {
			set("net/"+family+"/neigh/default/gc_thresh1", "8192")
			set("net/"+family+"/neigh/default/gc_thresh2", "49152")
			set("net/"+family+"/neigh/default/gc_thresh3", "65536")
		}
	}
	for _, o := range b.out.Overlays {
		// A container replies with its address on the ingress network, even if its default route uses another
		// network.
		set("net/ipv4/conf/"+o.Bridge+"/rp_filter", "0")
		set("net/ipv4/conf/"+o.Bridge+"/send_redirects", "0") // packets leave through the device that they came from
		// Every node has the virtual IPs. An ARP request with one as sender would redirect other containers to this
		// node.
		set("net/ipv4/conf/"+o.Bridge+"/arp_announce", "2")
		if o.Ingress {
			set("net/ipv4/conf/"+o.Device+"/rp_filter", "0") // packets have the addresses of clients outside
		}
	}
	for _, dev := range b.out.Table.Guarded {
		// This is for clients at 127.0.0.1 of this node. Their packets leave through the ingress network, and
		// replies arrive from the network of the container's default route.
		set("net/ipv4/conf/"+dev+"/route_localnet", "1")
	}
}
