package releases

import (
	"reflect"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestWithheldEditIsRecordedThoughNoSpecChanges(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	want := []cluster.WithheldEdit{{Volume: "v", Directory: "./app", Files: []string{"db"}}}
	for range 2 {
		s.send(s.begin(), api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true, Withheld: want})
	}
	s.deploy(service("web", "app:2"))
	got := s.stack().View().Releases
	if len(got) != 2 || !reflect.DeepEqual(got[0].Withheld, want) || got[1].Withheld != nil {
		t.Errorf("got %+v", got)
	}
}
