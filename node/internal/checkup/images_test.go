package checkup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestImages(t *testing.T) {
	for holders, want := range map[string]string{
		"a b":    "every manager has 1 image",
		"a gone": "not every manager has a copy of image app:1",
		"":       "no manager has all of image app:1",
	} {
		txn := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(&cluster.Image{
			ID: "sha256:1", Names: []cluster.ImageName{{Name: "app:1"}}, Holders: strings.Fields(holders),
		})}}
		for _, id := range []string{"a", "b"} {
			n := &cluster.Node{}
			n.ID, n.Spec.Role = id, swarm.NodeRoleManager
			txn.Changes = append(txn.Changes, cluster.CreateOf(n))
		}
		state := cluster.NewState()
		if found := Images(state.Snapshot()); found != nil {
			t.Errorf("without images: %v", found)
		}
		if _, err := state.Apply(txn, 1); err != nil {
			t.Fatal(err)
		}
		if found := Images(state.Snapshot()); len(found) != 1 || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("holders %q: got %v, want %q", holders, found, want)
		}
	}
}
