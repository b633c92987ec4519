package storedimages

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// List describes the images for clients, the last push first.
func List(snap *cluster.Snapshot) []api.Image {
	list := []api.Image{}
	if snap.Len(cluster.KindImage) == 0 {
		return list
	}
	needed, services, managers := neededIDs(snap), servicesByImage(snap), 0
	for n := range snap.Nodes() {
		if isManager(n) {
			managers++
		}
	}
	for img := range snap.Images() {
		shown := api.Image{
			ID: img.ID, Names: currentNames(img), Platforms: img.Platforms, Pushed: img.Pushed, Holders: []string{},
			Managers: managers, Services: services[img.ID], Needed: needed[img.ID], Blobs: img.Blobs,
		}
		for _, n := range img.Names {
			if n.Former {
				shown.FormerNames = append(shown.FormerNames, n.Name)
			}
		}
		for _, b := range img.Blobs {
			shown.Size += b.Size
		}
		for _, id := range img.Holders {
			if n := snap.Node(id); isManager(n) {
				shown.Holders = append(shown.Holders, n.Name())
			}
		}
		slices.Sort(shown.Holders)
		list = append(list, shown)
	}
	slices.SortStableFunc(list, func(a, b api.Image) int { return b.Pushed.Compare(a.Pushed) })
	return list
}

// Blobs returns the size of every blob that an image has, by its digest.
func Blobs(snap *cluster.Snapshot) map[string]int64 {
	sizes := map[string]int64{}
	for img := range snap.Images() {
		for _, b := range img.Blobs {
			sizes[b.Digest] = b.Size
		}
	}
	return sizes
}

// Size returns what the images take on each manager's disk.
func Size(snap *cluster.Snapshot) (bytes int64) {
	for _, size := range Blobs(snap) {
		bytes += size
	}
	return bytes
}

// servicesByImage returns the ordered names of the services whose specs name an image, by its id.
func servicesByImage(snap *cluster.Snapshot) map[string][]string {
	names := map[string][]string{}
	for svc := range snap.Services() {
		for _, id := range cluster.StoredImages(&svc.Spec.TaskTemplate) {
			names[id] = append(names[id], svc.Spec.Name)
		}
	}
	for id := range names {
		slices.Sort(names[id])
		names[id] = slices.Compact(names[id])
	}
	return names
}

func isManager(n *cluster.Node) bool { return n != nil && n.Spec.Role == swarm.NodeRoleManager }
