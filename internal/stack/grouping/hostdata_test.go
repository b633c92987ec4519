package grouping

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// listed mounts a part of the host data /srv.
var listed = fmt.Sprintf(` dir=/srv/app %s=[{"Volume":%q,"Path":"/srv"}]`,
	cluster.LabelHostData, hostdata.Name("s", "/srv"))

func (w *world) moveListed(from, to string) {
	moved := []cluster.OutdatedVolume{{Node: w.node(from).ID, MovedTo: w.node(to).ID}}
	w.must(w.Commit(cluster.CreateOf(&cluster.Volume{Name: hostdata.Name("s", "/srv"), Outdated: moved})))
}

func TestGroupFollowsItsDirectory(t *testing.T) {
	for _, replicas := range []string{"0", "1"} {
		w := newWorld(t)
		w.filled = "node1"
		w.deploy("proxy socket | db" + listed)
		if pinned := volumeplace.PinnedTo(w.Snapshot(), w.node("node1").ID); len(pinned) > 0 {
			t.Error(pinned)
		}
		w.says(fmt.Sprint(volumeplace.NodeWarnings(w.Snapshot(), w.node("node1"), nil)), "db can run only on node1")
		w.update("db dir=/srv/app replicas=" + replicas)
		w.moveListed("node1", "node3")
		w.update("db dir=/srv/app")
		w.expect("db:3 proxy:3")
		w.says(w.deploy("proxy socket | db dir=/srv/app"), "") // an older CLI still finds files on node1
		w.expect("db:3 proxy:3")
	}
}

func TestServiceWithoutAGroupFollowsItsFiles(t *testing.T) {
	w := newWorld(t)
	w.write(parse("web" + listed))
	w.expect("web:1")
	w.moveListed("node1", "node3")
	w.expect("web:3")
	w.write(parse("web dir=/srv/app replicas=3 env=2")) // as 'docker stack deploy' does
	w.expect("web:333")
	w.Fail(w.node("node3"))
	w.expect("web:---")
}
