package scheduler

import "fmt"

// Swarm's algorithm hands out a group of identical tasks in bulk, partly round robin, so nodes that were uneven can
// stay so. This file detects that for explanations, and changes no placement. It walks the tree of placement
// preferences (tree.go), in which a branch is one label value and a leaf holds the nodes.

// Uneven names two nodes, or two values of a placement preference, that Swarm's rule has left further apart than [Even]
// would have: Most got tasks of the group, although Fewest had room.
type Uneven struct {
	// Label is the descriptor of the preference, "" for nodes.
	Label  string `json:"label,omitempty"`
	Most   string `json:"most"`
	Fewest string `json:"fewest"`
	// MostTasks and FewestTasks count the service's tasks after the group was placed.
	MostTasks   int `json:"most_tasks"`
	FewestTasks int `json:"fewest_tasks"`
}

// String returns the outcome in words: "node7 ended with 5 tasks of this service, and node4 with 1".
func (u *Uneven) String() string {
	most, fewest := u.Most, u.Fewest
	if u.Label != "" {
		most, fewest = fmt.Sprintf("%s %q", u.Label, most), fmt.Sprintf("%q", fewest)
	}
	return fmt.Sprintf("%s ended with %d tasks of this service, and %s with %d", most, u.MostTasks, fewest, u.FewestTasks)
}

// findUneven returns the widest gap in a branch that another node for one of the group's tasks would have narrowed, or
// nil. It also says how many tasks the branch got, and whether a node is known to have room. labels has the descriptors
// of the preferences from this branch on.
func findUneven(b *branch, labels []string) (widest *Uneven, placed int, room bool) {
	var here Uneven
	add := func(name string, tasks, got int, hasRoom bool) {
		if got > 0 && tasks > here.MostTasks {
			here.Most, here.MostTasks = name, tasks
		}
		isFewest := !room || tasks < here.FewestTasks
		if hasRoom && isFewest {
			here.Fewest, here.FewestTasks = name, tasks
		}
		placed, room = placed+got, room || hasRoom
	}
	if b.leaf != nil && b.leaf.placement != nil {
		b.leaf.placement.each(func(c *candidate) {
			add(c.node.name(), int(c.service), int(c.placed), c.capacity > 0 && c.failures == 0)
		})
	}
	for _, c := range b.children {
		u, got, hasRoom := findUneven(c, labels[1:])
		if add(c.value, c.tasks+got, got, hasRoom); u.gap() > widest.gap() {
			widest = u
		}
		here.Label = labels[0]
	}
	if room && here.gap() > widest.gap() {
		widest = new(here)
	}
	return widest, placed, room
}

// gap returns the difference in tasks. For nil it is 1, the most that is still even.
func (u *Uneven) gap() int {
	if u == nil {
		return 1
	}
	return u.MostTasks - u.FewestTasks
}
