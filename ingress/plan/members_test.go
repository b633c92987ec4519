package plan

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestMembersFollowThePeers(t *testing.T) {
	in := Input{Self: Node{ID: "self", Underlay: addr("192.0.2.1")}}
	for i := range 4 {
		in.Peers = append(in.Peers, Node{ID: fmt.Sprint(i), Underlay: addr(fmt.Sprint("10.1.0.", i))})
	}
	router := &cluster.WireGuard{Public: addr("203.0.113.1")}
	var planner Incremental
	var last State
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"start", func() {}, "[10.1.0.0 10.1.0.1 10.1.0.2 10.1.0.3]"},
		{"another address", func() { in.Peers[0].Underlay = addr("10.1.0.9") }, "[10.1.0.1 10.1.0.2 10.1.0.3 10.1.0.9]"},
		{"a router", func() { in.Peers[3].WireGuard = router }, "[10.1.0.1 10.1.0.2 10.1.0.3 10.1.0.9 203.0.113.1]"},
		{"a second one", func() { in.Peers[2].WireGuard = router }, "[10.1.0.1 10.1.0.2 10.1.0.3 10.1.0.9 203.0.113.1]"},
		{"one of them leaves", func() { in.Peers = in.Peers[:3] }, "[10.1.0.1 10.1.0.2 10.1.0.9 203.0.113.1]"},
		{"the other leaves", func() { in.Peers = in.Peers[:2] }, "[10.1.0.1 10.1.0.9]"},
	} {
		step.change()
		var err error
		if last, err = planner.Build(in, &last); err != nil || fmt.Sprint(last.Table.Members) != step.want {
			t.Errorf("%s: members %v (%v), want %s", step.name, last.Table.Members, err, step.want)
		}
	}
}
