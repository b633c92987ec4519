package uploads

import (
	"errors"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
)

var (
	key     = &cluster.Grant{ID: "g", Name: "ci", Stacks: []string{"shop"}, MaxBytes: 100}
	own     = cluster.Blob{Digest: "a", Size: 40}
	foreign = cluster.Blob{Digest: "b", Size: 40}
	next    = cluster.Blob{Digest: "c", Size: 40}
)

func withImages() *cluster.Snapshot {
	state := cluster.NewState()
	state.Restore(&cluster.Cluster{})
	state.Restore(&cluster.Image{ID: "a", Blobs: []cluster.Blob{own}, PushedBy: []string{key.ID}})
	state.Restore(&cluster.Image{ID: "b", Blobs: []cluster.Blob{foreign}, Names: []cluster.ImageName{{Name: "shop_x:1"}}})
	return state.Snapshot()
}

func TestAKeyHasOnlyWhatItHasSent(t *testing.T) {
	var l Ledger
	snap, all := withImages(), []cluster.Blob{own, foreign, next}
	if err := l.Send(snap, key, foreign, func() error { return errors.New("wrong content") }); err == nil {
		t.Error("the failure is lost")
	}
	if err := l.Send(snap, key, next, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if unsent := l.Unsent(snap, key, all); !slices.Equal(unsent, []cluster.Blob{foreign}) {
		t.Errorf("unsent: %v", unsent)
	}
	if unsent := l.Unsent(snap, &cluster.Grant{ID: "h", Stacks: []string{"blog"}}, all); len(unsent) != len(all) {
		t.Errorf("another key has to send only %v", unsent)
	}
	if l.Send(snap, key, foreign, func() error { t.Error("it is stored"); return nil }) == nil {
		t.Error("the key has sent more than its limit")
	}
}

func TestAPushGetsNoNameThatCountsForOthers(t *testing.T) {
	names := []string{"postgres:17", "shop_web:latest", "shop_x:1", "shop_a/b:1", "prod_web:latest"}
	img := &cluster.Image{ForDeployment: true}
	kept, err := admit.Push(withImages(), key, img, names)
	if err != nil || !slices.Equal(kept, names[1:2]) || !slices.Equal(img.PushedBy, []string{key.ID}) {
		t.Errorf("a deployment gets %v for %v: %v", kept, img.PushedBy, err)
	}
	if _, err := admit.Push(withImages(), key, &cluster.Image{}, names[:1]); err == nil {
		t.Error("a push takes the name of a registry's image")
	}
	if _, err := admit.Push(withImages(), key, &cluster.Image{Blobs: []cluster.Blob{foreign, next}}, nil); err == nil {
		t.Error("a push exceeds the limit")
	}
}
