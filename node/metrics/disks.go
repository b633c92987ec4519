package metrics

import "github.com/miniswarm/miniswarm/internal/metrics/usage"

// diskSeries are the Prometheus metrics about every node's disks. The leader exports them from the nodes' samples.
var diskSeries = []series{
	disks("miniswarm_cluster_disk_free_bytes", "Free space",
		func(n *usage.NodeStats) (engine, state usage.Value) { return n.DiskFree, n.StateFree }),
	disks("miniswarm_cluster_disk_size_bytes", "Size",
		func(n *usage.NodeStats) (engine, state usage.Value) { return n.DiskTotal, n.StateTotal }),
}

// disks returns a series with the node's id, because two nodes may have one name.
func disks(name, what string, values func(*usage.NodeStats) (engine, state usage.Value)) series {
	return series{
		group: "Cluster", name: name, labels: []string{"hostname", "id", "disk"},
		help: what + " of a node's file system with images and volumes (engine) or with miniswarm's own data (state). " +
			"Absent if unknown.",
		read: leader(func(l *Leader, emit emit) {
			for i := range l.Use.Nodes {
				n := &l.Use.Nodes[i]
				engine, state := values(n)
				for disk, v := range map[string]usage.Value{"engine": engine, "state": state} {
					if bytes, known := v.Get(); known {
						emit(bytes, n.Hostname, n.ID, disk)
					}
				}
			}
		}),
	}
}
