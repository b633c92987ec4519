package engineapi

import (
	"maps"
	"reflect"
	"sync"

	"github.com/miniswarm/miniswarm/cluster"
)

// nodeVersions remembers which versions of a node object look alike to API clients. The version also rises when hidden
// fields change, such as the node's volumes, and that must not make a client's update fail. A version that is not
// remembered counts as outdated.
type nodeVersions struct {
	mu    sync.Mutex
	alike map[string]versionRange // guarded by mu; by node id
}

type versionRange struct{ first, last uint64 }

// observeEvent extends a node's range of versions if an event changes only hidden fields, and otherwise forgets the
// range.
func (v *nodeVersions) observeEvent(ev *cluster.Event) {
	old, ok := ev.Old.(*cluster.Node)
	if !ok {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	next, ok := ev.New.(*cluster.Node)
	if !ok || !lookAlike(old, next) {
		delete(v.alike, old.ID)
		return
	}
	r := v.alike[old.ID]
	if r.last != old.Version.Index {
		r.first = old.Version.Index
	}
	v.alike[old.ID] = versionRange{r.first, next.Version.Index}
}

// current reports whether a client that has read this version has seen the node as it is.
func (v *nodeVersions) current(n *cluster.Node, version uint64) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	r := v.alike[n.ID]
	return version == n.Version.Index || r.last == n.Version.Index && r.first <= version && version < r.last
}

func lookAlike(a, b *cluster.Node) bool {
	x, y := storedClientNode(a), storedClientNode(b)
	sameLabels := maps.Equal(x.Description.Engine.Labels, y.Description.Engine.Labels) // one may be nil, one empty
	x.Meta, x.Description.Engine.Labels = y.Meta, y.Description.Engine.Labels
	return sameLabels && a.Role == b.Role && reflect.DeepEqual(x, y)
}
