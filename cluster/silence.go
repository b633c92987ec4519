package cluster

// In a mass silence, so many nodes miss their heartbeats that the leader or its network is the likely cause. The
// dispatcher and the simulator share this rule.

// MassSilenceFactor multiplies the silence that makes a node Down during a mass silence. The wait is bounded, because a
// whole zone may really have failed.
const MassSilenceFactor = 10

// SilenceCount counts the nodes that are Ready.
type SilenceCount struct {
	Nodes, Silent int
	// others and silentOthers leave out the leader's node.
	others, silentOthers int
}

// Add counts a node.
func (c *SilenceCount) Add(isLeader, isSilent bool) {
	c.Nodes++
	if isSilent {
		c.Silent++
	}
	if !isLeader {
		c.others++
	}
	if isSilent && !isLeader {
		c.silentOthers++
	}
}

// IsLargeCluster reports whether the nodes are enough to overload their leader.
func (c SilenceCount) IsLargeCluster() bool { return c.Nodes >= 10 }

// IsMass reports whether the leader hears none of two or more other nodes, or misses over a third of a large cluster.
func (c SilenceCount) IsMass() bool {
	hearsNobody := c.others >= 2 && c.silentOthers == c.others
	missesMany := c.IsLargeCluster() && 3*c.Silent > c.Nodes
	return hearsNobody || missesMany
}
