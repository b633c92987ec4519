package grouping

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func TestFirstDeployment(t *testing.T) {
	const free = cluster.LabelStayWithVolumes + "=false"
	for _, c := range []struct{ stack, groups, layout, warning string }{
		{"web volume=v | work volume=v replicas=3", "web+work", "web:1 work:111", ""},
		{"app volume=a | db volume=b | save volume=a volume=b", "app+db+save", "app:1 db:1 save:1", ""},
		{"a volume=v | b volume=v on=node2", "a+b", "a:2 b:2", ""},
		{"a volume=v gib=3 | b volume=v gib=3", "a+b", "a:3 b:3", ""},
		{"a volume=v | c volume=w | b volume=v gib=4 | d volume=w gib=4", "a+b c+d", "a:1 b:1 c:2 d:2", ""},
		{"a volume=v | b volume=v gib=4 replicas=3", "", "a:1 b:123", "do not fit on node1, node2, node3"},
		{"a volume=v gib=1 | x gib=3 replicas=3 | b volume=v gib=3", "a+b", "a:3 b:3 x:123", ""},
		{"a volume=v gib=1 | b volume=v gib=2 | x gib=3 on=node1", "a+b", "a:2 b:2 x:1", ""},
		{"a volume=v on=node1 | b volume=v on=node2", "", "a:1 b:2", ""},
		{"a volume=v | b volume=v replicas=3 max=1", "", "a:1 b:123", ""},
		{"a volume=v | b volume=v global", "", "a:1 b:123", ""},
		{"a volume=v | b volume=v volume=w{{.Task.Slot}} replicas=3", "", "a:1 b:123", ""},
		{"a volume=v | b volume=v " + free, "", "a:1 b:2", ""},
		{"db volume=v replicas=3", "", "db:123", ""},
		{"web volume=v replicas=3 domain", "web", "web:111", ""},
		{"web replicas=3 domain", "", "web:123", ""},

		{"a | b | proxy socket", "a+b+proxy", "a:1 b:1 proxy:1", ""},
		{"a | b " + free + " | proxy socket", "a+proxy", "a:1 b:2 proxy:1", ""},
		{"a replicas=2 | proxy socket", "", "a:12 proxy:3", ""},
		{"a on=node1 | proxy socket", "", "a:1 proxy:2", ""},
		{"a traefik.enable=true | proxy socket", "", "a:1 proxy:2", ""},
		{"a volume=v | b volume=v gib=4 | proxy socket gib=8", "a+b", "a:1 b:1 proxy:3", "do not fit"},

		{"db1 volume=a | db2 volume=b | db3 volume=c | p socket | w", "p+w", "db1:1 db2:2 db3:3 p:1 w:1", ""},
		{"a miniswarm.store=db | b miniswarm.store=db | p socket | w", "p+w", "a:1 b:2 p:1 w:1", ""},
		{"db1 volume=a | db2 volume=b | db3 volume=c miniswarm.store=off | p socket",
			"db1+db2+db3+p", "db1:1 db2:1 db3:1 p:1", ""},
		{"db1 dir=/a | db2 dir=/b | db3 dir=/c", "db1 db2 db3", "db1:1 db2:2 db3:3", ""},
		{"db1 volume=a volume=v | db2 volume=b volume=v | db3 volume=c volume=v", "db1+db2+db3", "db1:1 db2:1 db3:1",
			"db1, db2, db3 are forced onto ONE node (shared volume v)"},
		{"a miniswarm.store=db volume=v | b miniswarm.store=db | c volume=v", "a+c", "a:1 b:2 c:1", ""},

		{"a dir=/srv | b dir=/srv/in replicas=2 | c dir=/srv2", "a+b c", "a:1 b:11 c:2", ""},
		{"a dir=/srv replicas=3", "", "a:123", ""},
	} {
		t.Run(c.stack, func(t *testing.T) {
			w := newWorld(t)
			w.says(w.deploy(c.stack), c.warning)
			w.expect(c.layout)
			tasks := w.taskIDs()
			for range 2 {
				if w.groups() != c.groups || !slices.Equal(w.taskIDs(), tasks) {
					t.Fatalf("the groups are %q, want %q and the same tasks", w.groups(), c.groups)
				}
				w.deploy(c.stack)
			}
			isSplit := c.warning != "" && !strings.Contains(c.warning, "ONE node")
			if splits := Splits(w.Snapshot()); (len(splits) > 0) != isSplit {
				t.Errorf("splits: %v", splits)
			}
		})
	}
}

func TestGroupWithoutDataFailsOverAsAWhole(t *testing.T) {
	w := newWorld(t)
	w.deploy("a gib=2 | proxy socket gib=2")
	w.write(parse("other gib=1 on=node2"))
	w.expect("a:1 other:2 proxy:1")
	w.Fail(w.node("node1"))
	w.expect("a:3 other:2 proxy:3")
	w.setAvailability("node3", swarm.NodeAvailabilityDrain)
	w.expect("a:- other:2 proxy:-")
	w.Recover(w.node("node1"))
	w.expect("a:1 other:2 proxy:1")
}

func TestGroupStaysWithItsData(t *testing.T) {
	const stack = "proxy socket | db volume=v"
	w := newWorld(t)
	w.deploy(stack)
	w.Fail(w.node("node1"))
	w.expect("db:- proxy:-")
	w.Recover(w.node("node1"))
	w.expect("db:1 proxy:1")
	w.moveVolumes("node1", "node3")
	w.expect("db:3 proxy:3")
	w.must(dryrun.ApplyTo(w.World, &dryrun.Request{Remove: []string{"db", "proxy"}}))
	w.expect("")
	w.says(w.deploy("cache volume=new | "+stack), "")
	w.expect("cache:3 db:3 proxy:3")
}

func TestSiteScalesBesideAnUnusedVolume(t *testing.T) {
	w := newWorld(t)
	w.deploy("web volume=v domain")
	w.write(parse("stray volume=v on=node2"))
	w.expect("stray:2 web:1")
	w.update("web volume=v domain replicas=3")
	w.expect("stray:2 web:111")
}

func TestDeployedGroupOutlastsAServiceThatCannotJoin(t *testing.T) {
	w := newWorld(t)
	w.deploy("a | proxy socket")
	w.says(w.deploy("a | proxy socket | big gib=6"), "do not fit on node1")
	w.says(w.groups(), "a+proxy")
	w.expect("a:1 big:3 proxy:1")
}

func TestUpgradeMovesNothing(t *testing.T) {
	for _, c := range []struct{ stack, groups, warning, split string }{
		{"web volume=v | work volume=v", "web+work", "", ""},
		{"web volume=v | work volume=v replicas=3", "", "v on node1, v on node2, v on node3", "data is on several"},
		{"a | proxy socket", "a+proxy", "service update --force proxy", "proxy runs on node2 instead of node1"},
		{"a volume=v | b volume=w | proxy socket", "", "data is on several nodes", "v on node1, w on node2"},
		{"x | a dir=/srv", "a", "", ""},
		{"a dir=/srv | b dir=/srv", "a b", "/srv on node1, /srv on node2", "/srv on node1, /srv on node2"},
	} {
		t.Run(c.stack, func(t *testing.T) {
			w := newWorld(t)
			w.ungrouped = true
			w.deploy(c.stack)
			tasks := w.taskIDs()
			w.ungrouped = false
			for range 2 {
				w.says(w.deploy(c.stack), c.warning)
				if w.groups() != c.groups || !slices.Equal(w.taskIDs(), tasks) {
					t.Fatalf("the groups are %q, want %q and the same tasks", w.groups(), c.groups)
				}
			}
			splits := ""
			for _, s := range Splits(w.Snapshot()) {
				splits += s.Text
			}
			w.says(splits, c.split)
		})
	}
}

func TestReplacedReplicaJoinsItsGroup(t *testing.T) {
	w := newWorld(t)
	w.deploy("a | b | db volume=v")
	w.deploy("a env=1 | b | db volume=v | proxy socket")
	w.expect("a:3 b:2 db:3 proxy:3")
}

func TestDirectoryPinsItsReplica(t *testing.T) {
	w := newWorld(t)
	w.filled = "node2"
	w.says(w.deploy("db dir=/srv"), "")
	w.expect("db:2")
	w.says(fmt.Sprint(volumeplace.PinnedTo(w.Snapshot(), w.node("node2").ID)), "db can run only on node2")
	w.says(w.deploy("db dir=/srv on=node1"), "refused db: its data is in /srv on node2")
	w.Fail(w.node("node2"))
	w.expect("db:-")
	w.must(w.RemoveNodes(w.node("node2")))
	w.expect("db:-")
	w.says(w.deploy("db dir=/srv"), "miniswarm service rm db")
	w.filled = "node3"
	w.says(w.deploy("db dir=/srv"), "continues with the files in /srv on node3")
	w.expect("db:3")
	w.Fail(w.node("node3"))
	w.update("db dir=/srv " + cluster.LabelStayWithVolumes + "=false")
	w.expect("db:1")
}

func TestRollbackKeepsThePin(t *testing.T) {
	w := newWorld(t)
	w.ungrouped = true
	w.deploy("db dir=/srv")
	w.ungrouped = false
	w.deploy("db dir=/srv env=2")
	back := dryrun.Service{ID: "db", Rollback: true, Spec: parse("db dir=/srv env=2")}
	w.must(dryrun.ApplyTo(w.World, &dryrun.Request{Services: []dryrun.Service{back}}))
	w.expect("db:1")
	w.Fail(w.node("node1"))
	w.expect("db:-")
}

func TestConstraintDoesNotStartAServiceEmpty(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"db volume=v", "db volume=v on=node2", "run 'miniswarm volume move v NODE'"},
		{"db volume=v on=node1", "db volume=v on=node2", `--constraint-rm "node.hostname==node1" db`},
		{"db volume=v replicas=2", "db volume=v replicas=2 on=node1", "refused"},
		{"db volume=v | b volume=v", "db volume=v on=node2 | b volume=v on=node2", "refused"},
		{"db volume=v", "db volume=v on=node1", ""},
		{"db volume=v", "db volume=w on=node2", ""},
		{"db volume=v", "db volume=v on=node2 " + cluster.LabelStayWithVolumes + "=false", ""},
	} {
		t.Run(c.second, func(t *testing.T) {
			w := newWorld(t)
			w.deploy(c.first)
			w.says(w.deploy(c.second), c.want)
		})
	}
}

func TestManagersAndKeys(t *testing.T) {
	w := newWorld(t)
	manager := *w.node("node1")
	manager.Spec.Role = swarm.NodeRoleManager
	w.must(w.Commit(cluster.UpdateOf(&manager)))
	d := Deployment{Services: []swarm.ServiceSpec{parse("a volume=v"), parse("b volume=v")}, Restricted: true}
	w.says(Assign(w.Snapshot(), d, w.Now()).Labels["a"], w.node("node2").ID)
}

// Directories have files on node1 at the first deployment, and also on node2 at the second.
func TestSecondDeployment(t *testing.T) {
	for _, c := range []struct{ first, second, says, layout string }{
		{"db dir=/srv | x volume=w", "db dir=/srv volume=w | x volume=w", "refused", "db:1 x:2"},
		{"a dir=/srv | b dir=/srv", "a dir=/srv on=node2 | b dir=/srv", "continues with the files", "a:2 b:2"},
		{"a dir=/srv | proxy socket", "a dir=/srv on=node2 | proxy socket", "proxy: leaves its", "a:2 proxy:1"},
		{"a volume=v replicas=2 | b volume=v", "a volume=v replicas=3", "", "a:111 b:1"}, // b has a profile
		{"a gib=2 | proxy socket", "a gib=5 | proxy socket", "no longer fit on node1", "a:-1 proxy:1"},
		{"a gib=3 order=start-first | p socket", "a gib=3 order=start-first env=2 | p socket", "", "a:3 p:3"},
	} {
		t.Run(c.second, func(t *testing.T) {
			w := newWorld(t)
			w.filled = "node1"
			w.deploy(c.first)
			w.filled = "node1 node2"
			w.says(w.deploy(c.second), c.says)
			w.expect(c.layout)
		})
	}
}

func TestUnusedDirectoryPinsNothing(t *testing.T) {
	w := newWorld(t)
	w.deploy("a dir=/srv gib=60")
	w.deploy("a dir=/srv gib=6")
	w.expect("a:3")
}

func TestNewGroupMustFitOnANodeThatIsDown(t *testing.T) {
	for gib, groups := range map[string]string{"1": "a+db+proxy", "6": ""} {
		w := newWorld(t)
		w.deploy("db volume=v")
		w.Fail(w.node("node1"))
		w.expect("db:-")
		w.deploy("db volume=v | proxy socket | a gib=" + gib)
		w.says(w.groups(), groups)
	}
}

func (w *world) giveReplicaData(service string) {
	for t := range w.Snapshot().TasksOfService(w.Snapshot().ServiceNamed(service).ID) {
		holder := *t
		holder.Labels = map[string]string{replicadata.LabelPaths: "/data", replicadata.LabelWritten: "/data"}
		w.must(w.Commit(cluster.UpdateOf(&holder)))
	}
}

func TestJoiningAbandonsNoReplicaData(t *testing.T) {
	w := newWorld(t)
	w.deploy("a | cache")
	w.giveReplicaData("cache")
	w.deploy("a env=2 | cache env=2 | proxy socket")
	w.expect("a:2 cache:2 proxy:2")
}

func TestGroupWithReplicaDataAwaitsAnEngineRestart(t *testing.T) {
	for returns, layout := range map[bool]string{true: "a:1 cache:1 proxy:1", false: "a:- cache:- proxy:-"} {
		w := newWorld(t)
		setMessage := func(message string) {
			n := *w.node("node1")
			n.Status.Message = message
			w.must(w.Commit(cluster.UpdateOf(&n)))
		}
		w.deploy("a | cache | proxy socket")
		w.giveReplicaData("cache")
		setMessage(cluster.EngineGoneMessage)
		ended := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: cluster.EndedWithEngineText, Timestamp: w.Now()}
		for task := range w.Snapshot().Tasks() {
			w.must(w.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &ended, AppliedAt: w.Now()})))
		}
		if w.run(10 * time.Second); returns {
			setMessage("")
		}
		w.expect(layout)
	}
}

func TestReplicasOutsideAGroupPreferTheirData(t *testing.T) {
	w := newWorld(t)
	w.deploy("a dir=/srv replicas=2 | x on=node1 replicas=2")
	w.deploy("a dir=/srv replicas=2 env=2")
	w.expect("a:12 x:11")

	w = newWorld(t)
	w.deploy("cache")
	w.giveReplicaData("cache")
	w.setAvailability("node1", swarm.NodeAvailabilityPause)
	w.deploy("cache env=2")
	w.expect("cache:1")
}

func TestBridgeLeavesNoDataBehind(t *testing.T) {
	for _, c := range []struct{ before, after string }{
		{"db volume=v", "db volume=v"},
		{"db", "db"},
		{"db volume=v", "new volume=v"},
		{"db volume=v on=node1", "new volume=v"},
		{"db volume=v{{.Task.Slot}}", "db volume=v{{.Task.Slot}}"},
		{"db volume=v", "db volume=v volume=w | web volume=w"},
	} {
		t.Run(c.after, func(t *testing.T) {
			w := newWorld(t)
			if w.deploy(c.before); c.before == "db" {
				w.giveReplicaData("db")
			}
			w.says(w.deploy(c.after+" bridge="+w.node("node2").ID), "needs the bridge network proxy of node2")
			w.expect("db:1")
			w.says(w.deploy(c.after+" bridge="+w.node("node1").ID), "")
		})
	}
}

func TestBridgeWaitsForData(t *testing.T) {
	w := newWorld(t)
	w.deploy("db volume=v")
	pinned := "db volume=v bridge=" + w.node("node2").ID
	w.update(pinned)
	if w.run(time.Minute); strings.Contains(w.layout(), "2") {
		t.Fatal("db has started empty")
	}
	w.moveVolumes("node1", "node2")
	w.deploy(pinned)
	w.expect("db:2")
}

func TestAddedReplicasShareTheVolumeAtTheirBridge(t *testing.T) {
	w := newWorld(t)
	pinned := " volume=v bridge=" + w.node("node1").ID
	w.write(parse("web replicas=2" + pinned))
	w.expect("web:11")
	w.write(parse("worker volume=v global"))
	w.expect("web:11 worker:123")
	w.write(parse("web replicas=3" + pinned))
	w.expect("web:111 worker:123")
}
