package replicadata

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestAVolumeBelongsToTheServiceThatCreatedIt(t *testing.T) {
	renamed := service(func(s *cluster.Service) { s.Spec.Name = "shop_renamed" })
	successor := service(func(s *cluster.Service) { s.ID = "successor" })
	ofSuccessor := task("2", "a", func(t *cluster.Task) { t.ServiceID = successor.ID })
	for name, c := range map[string]struct {
		objects objects
		want    string
	}{
		"unchanged":                 {nil, "db"},
		"renamed":                   {objects{renamed, task("1", "a")}, "db"},
		"renamed, with new volumes": {objects{renamed, task("1", "a", label(LabelOwner, "shop_renamed"))}, ""},
		"another has its name now":  {objects{renamed, successor, ofSuccessor}, ""},
	} {
		for _, volume := range []string{data, PreviousName(data, "task"), NameBeforeMove(data, "move")} {
			owner, ok := Parse(volume)
			got := ""
			if s := owner.In(snapshotOf(c.objects...)); s != nil {
				got = s.ID
			}
			if !ok || got != c.want {
				t.Errorf("%s: %s belongs to %q, want %q", name, volume, got, c.want)
			}
		}
	}
}
