package scheduler

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

// FuzzConstraints reads placement constraints as users write them, and asks a node whether it meets them.
func FuzzConstraints(f *testing.F) {
	for _, s := range []string{"node.id==x", "node.hostname != vm*", "node.role==manager", "node.labels.a.b==c",
		"engine.labels.os==linux", "node.platform.os==linux", "node.ip==10.0.0.0/8", "node.ip!=::1", "==", "a==b==c",
		"node.labels.==", "!=!="} {
		f.Add(s)
	}
	n := &cluster.Node{}
	n.ID, n.Spec.Labels, n.Status.Addr = "x", map[string]string{"a.b": "c"}, "10.1.2.3"
	f.Fuzz(func(t *testing.T, s string) {
		all, err := ParseConstraints([]string{s})
		if err != nil {
			return
		}
		for _, c := range all {
			if again, err := ParseConstraints([]string{c.String()}); err != nil || again[0] != c {
				t.Errorf("%q is read back as %v, %v", c, again, err)
			}
			if opposite := (Constraint{Key: c.Key, Equal: !c.Equal, Value: c.Value}); c.Matches(n) && opposite.Matches(n) {
				t.Errorf("a node matches both %q and %q", c, opposite)
			}
		}
	})
}
