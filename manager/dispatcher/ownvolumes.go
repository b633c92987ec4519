package dispatcher

import (
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// withOwnVolumes returns the task to send to its node, with [cluster.LabelOwnVolumes] listing those of its volumes that
// a deploy key has deployed for its stack. The node refuses to mount such a volume if it has something else under that
// name, which could give the key access to the host's files (agent/docker/ownvolumes.go).
func withOwnVolumes(t *cluster.Task, c *cluster.Cluster) *cluster.Task {
	stack := t.ServiceAnnotations.Labels[cluster.LabelStack]
	if c == nil || len(c.VolumeOwners) == 0 || stack == "" {
		return t
	}
	own := slices.DeleteFunc(volumeplace.Names(t, nil), func(name string) bool { return c.VolumeOwners[name] != stack })
	if len(own) == 0 {
		return t
	}
	out := *t
	out.Labels = map[string]string{cluster.LabelOwnVolumes: strings.Join(own, ",")}
	maps.Copy(out.Labels, t.Labels)
	return &out
}
