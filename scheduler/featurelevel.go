package scheduler

import (
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
)

func featureLevelResult(f cluster.Feature, n *cluster.Node) (Filter, bool, string) {
	if have := n.FeatureLevel(); have < f.Level {
		return FilterFeatureLevel, false, fmt.Sprintf(
			"has feature level %d, and %s needs %d; upgrade miniswarm on this node", have, f.Name, f.Level)
	}
	return FilterFeatureLevel, true, "its miniswarm supports " + f.Name
}
