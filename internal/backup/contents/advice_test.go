package contents

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestThePrintedLabelExcludesWhatIsMissing(t *testing.T) {
	bind := func(source, target string) mount.Mount {
		return mount.Mount{Type: mount.TypeBind, Source: source, Target: target}
	}
	listed := func(s *cluster.Service) *cluster.Service {
		s.Spec.Labels = hostdata.WithList(s.Spec.Labels, []cluster.HostData{{Volume: "dir", Path: "/srv/d"}})
		return s
	}
	dir, nested, byOptions := bind("/srv/d", "/data"), bind("/srv/d/db", "/db"), volume("db")
	byOptions.VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"device": "/d"}}}
	anonymous := mount.Mount{Type: mount.TypeVolume, Target: "/data"}
	replicated, plain, perNode := service("s", "", anonymous), service("s", "", anonymous),
		service("s", "", volume("db-{{.Node.ID}}"))
	replicated.Spec.Mode.Replicated, plain.Spec.Labels = &swarm.ReplicatedService{}, map[string]string{}
	replica := running(replicated, "a")
	replica.Slot, replica.Labels = 1, replicadata.WithPaths(nil, []string{"/data"}, []string{"/data"})
	current := node("a", replicadata.Name(replica, "/data"))
	current.Description = cluster.WithFeatureLevel(current.Description, cluster.CurrentFeatureLevel)
	mountedLink := &volumecopy.Info{Directory: volumecopy.DirectoryInfo{
		Uncopied: []volumecopy.UncopiedMount{{HostMount: volumecopy.HostMount{Source: nested.Source}, Why: "a link"}},
	}}
	tablespace := &volumecopy.Info{Linked: []volumecopy.LinkedData{{Service: "s", Link: "/db/ts", Target: "/ts"}}}
	for name, c := range map[string]struct {
		objects objects
		info    *volumecopy.Info // nil if no volume can be read
	}{
		"a shared volume":  {objects{node("a", "db"), service("s", "", volume("db")), service("t", "", volume("db"))}, nil},
		"a template":       {objects{node("a", "db-a"), perNode, running(perNode, "a")}, nil},
		"a replica volume": {objects{current, replicated, replica}, nil},
		"service create":   {objects{node("a"), plain, running(plain, "a")}, nil},
		"a host directory": {
			objects{node("a", "dir"), listed(service("s", "", dir)), listed(service("t", "", nested))}, nil,
		},
		"an unreported path": {objects{listed(service("s", "", dir))}, nil},
		"an unlisted path":   {objects{service("s", "", dir)}, nil},
		"a removable disk":   {objects{service("s", "", bind("/run/media/me/d", "/data"))}, nil},
		"driver options":     {objects{node("a", "db"), service("s", "", byOptions)}, nil},
		"within excluded":    {objects{node("a", "dir"), listed(service("s", "/data", dir, nested))}, nil},
		"a mounted link":     {objects{node("a", "dir"), listed(service("s", "", dir, nested))}, mountedLink},
		"a link in a volume": {objects{node("a", "db"), service("s", "", volume("db"))}, tablespace},
	} {
		t.Run(name, func(t *testing.T) {
			missing, _ := backUp(c.objects, c.info)
			if len(missing) == 0 {
				t.Fatal("nothing is missing")
			}
			advice := regexp.MustCompile(`add '(\S+): (\S+)' to the deploy.labels of ([^;]+)`)
			for _, o := range missing {
				for _, words := range advice.FindAllStringSubmatch(o.Why, -1) {
					for _, object := range c.objects {
						if s, ok := object.(*cluster.Service); ok && slices.Contains(strings.Fields(words[3]), s.Spec.Name) {
							s.Spec.Labels[words[1]] += "," + words[2]
						}
					}
				}
			}
			if still, warnings := backUp(c.objects, c.info); len(still)+len(warnings) > 0 {
				t.Errorf("after following %v: %v, %q", missing, still, warnings)
			}
		})
	}
}

// backUp returns what a backup lacks if the nodes give one response for all volumes.
func backUp(all objects, info *volumecopy.Info) (missing []archive.Omission, warnings []string) {
	state := cluster.NewState()
	for _, o := range append(all, &cluster.Release{ID: "r", Stack: "shop"}) {
		state.Restore(o)
	}
	p := Of(state.Snapshot(), Facts{})
	for _, v := range slices.Concat(p.Groups...) {
		if info == nil {
			p.Missing = append(p.Missing, p.Lack(v, "its node is down"))
		} else {
			p.Missing = append(p.Missing, p.Uncopied(v, *info)...)
		}
	}
	return p.Missing, p.Warnings
}
