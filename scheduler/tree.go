package scheduler

import (
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// Placement preferences arrange the nodes in a tree, with one level for each preference. To spread over zones and then
// racks gives a branch for each zone, and below it a leaf for each rack. Without preferences, all nodes are in one
// leaf.

// branch has the nodes with one value of a spread preference. The root has all nodes.
type branch struct {
	value    string
	children []*branch // by value; none in a leaf
	leaf     *leaf     // nil if there are children
	// tasks is used while a group is placed: the number of its service's tasks in the branch.
	tasks int
	// chosen is the child that gets the next task by the strategy Even.
	chosen *branch
}

// leaf has the nodes of a branch without children: they agree in every label that the placement preferences name.
type leaf struct {
	loadIndex
	// tasks is used while a group is placed: the number of its service's tasks on the nodes.
	tasks int
	// placement is set while a group is placed, nil otherwise.
	placement *leafPlacement
}

// descend returns the leaf for the node and creates branches where needed. A node without the label is in the branch
// with the empty value.
func (b *branch) descend(spread []string, n *cluster.Node) *leaf {
	for _, d := range spread {
		value, _ := label(d, n)
		i, found := b.child(value)
		if !found {
			b.children = slices.Insert(b.children, i, &branch{value: value})
		}
		b = b.children[i]
	}
	if b.leaf == nil {
		b.leaf = &leaf{}
	}
	return b.leaf
}

// child returns the index in children at which the branch with that value is, or belongs.
func (b *branch) child(value string) (int, bool) {
	return slices.BinarySearchFunc(b.children, value, func(c *branch, v string) int {
		return strings.Compare(c.value, v)
	})
}

// at returns the leaf for the node, nil if there is none yet.
func (b *branch) at(spread []string, n *cluster.Node) *leaf {
	for _, d := range spread {
		value, _ := label(d, n)
		i, found := b.child(value)
		if !found {
			return nil
		}
		b = b.children[i]
	}
	return b.leaf
}

// reset clears the counts of the branch and of the branches below it.
func (b *branch) reset() {
	if b.leaf != nil {
		b.leaf.tasks = 0
	}
	for _, c := range b.children {
		c.reset()
	}
}

// sum adds up the service's tasks in the branch.
func (b *branch) sum() int {
	if b.leaf != nil {
		b.tasks = b.leaf.tasks
		return b.tasks
	}
	b.tasks = 0
	for _, c := range b.children {
		b.tasks += c.sum()
	}
	return b.tasks
}
