package metrics

import "github.com/miniswarm/miniswarm/internal/image/storedimages"

// imageSeries are the Prometheus metrics about the images that managers store in place of a registry. Only the leader
// exports them. An image's Holders are the managers that have a copy.
var imageSeries = []series{
	{
		group: "Cluster", name: "miniswarm_cluster_images", labels: []string{"copies"},
		help: "Images that the cluster keeps, by whether all managers have a copy (all), only some (some), or none (none).",
		read: leader(func(l *Leader, emit emit) {
			var all, some, none float64
			for _, img := range storedimages.List(l.Snapshot) {
				switch len(img.Holders) {
				case 0:
					none++
				case img.Managers:
					all++
				default:
					some++
				}
			}
			emit(all, "all")
			emit(some, "some")
			emit(none, "none")
		}),
	},
	{
		group: "Cluster", name: "miniswarm_cluster_images_bytes",
		help: "Space that the cluster's images take on each manager.",
		read: leader(func(l *Leader, emit emit) { emit(float64(storedimages.Size(l.Snapshot))) }),
	},
}
