package cluster

import "cmp"

// Name returns what messages call the node: its host name, or its id if that is not known.
func (n *Node) Name() string { return cmp.Or(n.Description.Hostname, n.ID) }

// NodeName returns the name of the node with the id, or the id if the node was removed.
func (s *Snapshot) NodeName(id string) string {
	if n := s.Node(id); n != nil {
		return n.Name()
	}
	return id
}
