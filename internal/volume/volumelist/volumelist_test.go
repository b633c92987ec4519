package volumelist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// node returns a node whose id is its name in capitals, with volumes of 2 KiB.
func node(name string, state swarm.NodeState, volumes ...string) *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Status.State, n.Description.Hostname = strings.ToUpper(name), state, name
	var report []cluster.NodeVolume
	for _, v := range volumes {
		report = append(report, cluster.NodeVolume{Name: v, Size: 2048})
	}
	n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel), report)
	return n
}

func up(name string, volumes ...string) *cluster.Node {
	return node(name, swarm.NodeStateReady, volumes...)
}

func down(name string, volumes ...string) *cluster.Node {
	return node(name, swarm.NodeStateDown, volumes...)
}

func mounting(source string) swarm.TaskSpec {
	return swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: source}}}}
}

func service(name, source string) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.TaskTemplate = name, name, mounting(source)
	return s
}

func task(service, source, nodeID string, desired, state swarm.TaskState) *cluster.Task {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.ServiceAnnotations.Name, t.Slot, t.NodeID = service+nodeID, service, service, 1, nodeID
	t.Spec, t.DesiredState, t.CreatedAt = mounting(source), desired, now
	t.Status = swarm.TaskStatus{State: state, ContainerStatus: &swarm.ContainerStatus{}}
	return t
}

func running(service, source, nodeID string) *cluster.Task {
	return task(service, source, nodeID, swarm.TaskStateRunning, swarm.TaskStateRunning)
}

func ended(service, source, nodeID string) *cluster.Task {
	return task(service, source, nodeID, swarm.TaskStateShutdown, swarm.TaskStateShutdown)
}

// moved returns the volume db, which has moved from node a to node b.
func moved(copies ...cluster.StandbyCopy) *cluster.Volume {
	return &cluster.Volume{
		Name: "db", Outdated: []cluster.OutdatedVolume{{Node: "A", MovedTo: "B", Since: now.Add(-3 * time.Hour)}},
		Copies: copies,
	}
}

var standby = cluster.StandbyCopy{Node: "C", From: "B", Taken: now.Add(-2 * time.Hour), Size: 1024, Schedule: "@daily"}

func stateOf(objects []cluster.Object) *cluster.State {
	s := cluster.NewState()
	for _, o := range objects {
		s.Restore(o)
	}
	return s
}

func lines(l *List) string {
	var all []string
	for _, e := range l.Volumes {
		all = append(all, fmt.Sprintf("%s %s %s %v %s", e.Name, e.NodeText(), e.SizeText(), e.Users(), e.Status(now)))
	}
	return strings.Join(all, "\n")
}

func TestList(t *testing.T) {
	old := &cluster.Node{}
	old.ID, old.Description.Hostname = "O", "o"
	hourly, moving := standby, moved()
	hourly.Schedule, hourly.Error = "@hourly", "no space"
	moving.Transfer = &cluster.VolumeTransfer{From: "B", To: "A", Kind: cluster.TransferMove, Step: cluster.StepCopy}
	for name, c := range map[string]struct {
		objects []cluster.Object
		want    string
	}{
		"the replica's node only": {
			[]cluster.Object{up("a", "db"), down("b", "db"), service("pg", "db"),
				running("pg", "db", "A"), ended("pg", "db", "B")},
			"db a ~2 KiB [pg] current\ndb b (down) ~2 KiB [] current",
		},
		"an idle job": {[]cluster.Object{up("a", "db"), service("dump", "db")}, "db a ~2 KiB [dump] current"},
		"a template": {
			[]cluster.Object{
				up("a", "d1", "d2"), service("s", "d{{.Task.Slot}}"), running("s", "d{{.Task.Slot}}", "A"),
			},
			"d1 a ~2 KiB [s] current\nd2 a ~2 KiB [] current",
		},
		"an old node": {
			[]cluster.Object{old, service("pg", "db"), running("pg", "db", "O")}, "db o (unknown) unknown [pg] current",
		},
		"copies": {
			[]cluster.Object{
				up("a", "db"), up("b", "db"), up("c"), moved(hourly), service("pg", "db"), ended("pg", "db", "A"),
			},
			"db b ~2 KiB [pg] current\n" +
				"db c 1 KiB [] spare copy, taken 2 hours ago, schedule @hourly, overdue, last attempt failed\n" +
				"db a ~2 KiB [] outdated, moved to b 3 hours ago",
		},
		"a move back": {
			[]cluster.Object{up("a", "db"), up("b", "db"), moving},
			"db b ~2 KiB [] current, moving to a (step: copy)\ndb a unknown [] arriving from b",
		},
		"moved to a removed node": {[]cluster.Object{up("a"), moved()}, "db B (removed) unknown [] current"},
		"deleted by hand":         {[]cluster.Object{up("a"), up("b"), moved()}, "db b (missing) unknown [] current"},
	} {
		if got := lines(Of(stateOf(c.objects).Snapshot(), now)); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestUnreachableNodeKeepsItsReport(t *testing.T) {
	l := Of(stateOf([]cluster.Object{up("a", "db")}).Snapshot(), now)
	l.Complete(t.Context(), func(context.Context, string) (net.Conn, error) { return nil, errors.New("no session") },
		volumereport.Query{})
	if got, want := lines(l), "db a (no answer) ~2 KiB [] current"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRemove(t *testing.T) {
	type objects = []cluster.Object
	on := func(nodes ...string) RemoveRequest { return RemoveRequest{Nodes: nodes} }
	outdated, force := RemoveRequest{Outdated: true}, RemoveRequest{Nodes: []string{"b"}, Force: true}
	copying := moved()
	copying.Transfer = &cluster.VolumeTransfer{From: "B", To: "A", Kind: cluster.TransferCopy}
	stopping := task("pg", "db", "A", swarm.TaskStateShutdown, swarm.TaskStateRunning)
	oneOff := func(t cluster.Task) *cluster.Task {
		t.ServiceID, t.Slot, t.OneOff = "", 0, &cluster.OneOff{}
		return &t
	}
	namesake := up("b", "db")
	namesake.ID = "SECOND"
	var many objects
	for i := range 21 {
		many = append(many, up(fmt.Sprint("n", i), "db"))
	}
	movedToC, unrestored, withLeftover := moved(), moved(), moved()
	movedToC.Outdated[0].MovedTo, unrestored.Outdated[0].Unrestored = "C", true
	withLeftover.Leftovers = []cluster.VolumeLeftover{{Node: "A", Transfer: "t"}}
	for name, c := range map[string]struct {
		objects objects
		req     RemoveRequest
		// Either a part of the refusal, or the nodes with current data afterwards and the marks that are left.
		refusal, current string
		marks            int
	}{
		"unused":       {objects: objects{up("a", "db")}},
		"unknown name": {objects: objects{up("a", "DB")}, refusal: "volume db not found"},
		"wrong node":   {objects: objects{up("a", "db"), up("b")}, req: on("b"), refusal: "it has:\n  --node a"},
		"both nodes":   {objects: objects{up("a", "db"), up("b", "db")}, req: on("A", "b", "a")},
		"two nodes":    {objects: objects{up("a", "db"), up("b", "db")}, refusal: "several places"},
		"no outdated":  {objects: objects{up("a", "db")}, req: outdated, refusal: "nothing that matches"},
		"no replicas":  {objects: objects{up("b", "db"), service("pg", "db")}, req: force, refusal: "service pg"},
		"copying": {objects: objects{up("a", "db"), up("b", "db"), copying}, req: outdated,
			refusal: "in progress"},
		"down":      {objects: objects{down("b", "db")}, refusal: "add --force to make the cluster forget"},
		"forgotten": {objects: objects{down("b", "db")}, req: force},
		"still stopping": {
			objects: objects{up("a", "db"), task("pg", "db", "A", swarm.TaskStateRemove, swarm.TaskStateRunning)},
			refusal: "still stopping",
		},
		"one of two that a service cannot choose from": {
			objects: objects{up("a", "db"), up("b", "db"), service("pg", "db")}, req: on("b"), current: "A",
		},
		"the old one of a stopped service, after an import": {
			objects: objects{up("a", "db"), up("b", "db"), service("pg", "db"), ended("pg", "db", "B")},
			req:     force, current: "A",
		},
		"the same without force": {
			objects: objects{up("a", "db"), up("b", "db"), service("pg", "db"), ended("pg", "db", "B")},
			req:     on("b"), refusal: "add --force",
		},
		"the same while it runs": {
			objects: objects{up("a", "db"), up("b", "db"), service("pg", "db"), running("pg", "db", "B")},
			req:     force, refusal: "used by replica pg.1",
		},
		"may mean the copy": {
			objects: objects{up("a", "db"), up("b", "db"), moved()}, req: RemoveRequest{Force: true},
			refusal: "--node a --outdated",
		},
		"outdated": {objects: objects{up("a", "db"), up("b", "db"), moved()}, req: outdated, current: "B"},
		"outdated, and a replica last ran there": {
			objects: objects{up("a", "db"), up("b", "db"), moved(), service("pg", "db"), ended("pg", "db", "A")},
			req:     outdated, current: "B", marks: 1,
		},
		"outdated, and the replica has run on the target since": {
			objects: objects{
				up("a", "db"), up("b", "db"), moved(), service("pg", "db"), ended("pg", "db", "A"), running("pg", "db", "B"),
			},
			req: outdated, current: "B",
		},
		"current after a forgotten outdated one": {
			objects: objects{down("a"), up("b", "db"), moved()}, refusal: "a is down and may have an outdated copy",
		},
		"outdated on a node that may return": {
			objects: objects{down("a", "db"), up("b", "db"), moved()}, req: RemoveRequest{Outdated: true, Force: true},
			current: "B", marks: 1,
		},
		"outdated is all that is left": {
			objects: objects{up("a", "db"), down("b", "db"), moved()}, req: outdated, refusal: "all that is left",
		},
		"current before outdated": {
			objects: objects{up("a", "db"), up("b", "db"), moved()}, req: on("b"), refusal: "count as current again",
		},
		"a removed node's, while another has current data": {
			objects: objects{up("a", "db"), up("c", "db"), moved()}, req: RemoveRequest{Nodes: []string{"B"}, Force: true},
			current: "C", marks: 1,
		},
		"what a replica waits for, after an import": {
			objects: objects{down("a", "db"), up("b", "db"), service("pg", "db"), running("pg", "db", "A")},
			req:     on("a"), refusal: "volume move --from-copy db NODE",
		},
		"back to the old data":   {objects: objects{up("a", "db"), moved()}, req: force, current: "A"},
		"the name is free again": {objects: objects{up("a"), up("b", "db"), moved()}},

		"two nodes of one name": {objects: objects{up("b", "db"), namesake}, refusal: "--node SECOND"},
		"too many to list":      {objects: many, refusal: "and more"},
		"the choices name their users": {
			objects: objects{up("a", "db"), up("b", "db"), service("pg", "db"), running("pg", "db", "A")},
			refusal: "current, used by pg",
		},
		"beside a replica with another volume": {
			objects: objects{up("a", "db"), service("pg", "other"), running("pg", "other", "A")},
		},
		"a one-off task": {
			objects: objects{up("a", "db"), oneOff(*running("pg", "db", "A"))}, refusal: "used by a one-off task",
		},
		"a one-off task that stops": {objects: objects{up("a", "db"), oneOff(*stopping)}, refusal: "still stopping"},
		"an update has replaced the mount": {
			objects: objects{up("a", "db"), service("pg", "other"), stopping}, refusal: "still stopping",
		},
		"its service was just removed": {
			objects: objects{up("a", "db"), running("pg", "db", "A")}, refusal: "still stopping",
		},
		"outdated, and a replica still runs there": {
			objects: objects{up("a", "db"), up("b", "db"), moved(), service("pg", "db"), running("pg", "db", "A")},
			req:     outdated, refusal: "still stopping",
		},
		"outdated, and only a one-off task ran there": {
			objects: objects{up("a", "db"), up("b", "db"), moved(), oneOff(*ended("pg", "db", "A"))},
			req:     outdated, current: "B",
		},
		"outdated, and a replica ran there with another volume": {
			objects: objects{up("a", "db"), up("b", "db"), moved(), service("pg", "other"), ended("pg", "other", "A")},
			req:     outdated, current: "B",
		},
		"outdated, and a transfer has left something there": {
			objects: objects{up("a", "db"), up("b", "db"), withLeftover}, req: outdated, current: "B", marks: 1,
		},
		"a standby copy beside current data": {
			objects: objects{up("b", "db"), up("c", "db"), &cluster.Volume{Name: "db", Copies: []cluster.StandbyCopy{standby}}},
			req:     RemoveRequest{Standby: true}, current: "B C",
		},
		"back to the old data, beside other data": {
			objects: objects{up("a", "db"), up("b", "db"), up("c", "db"), moved()}, req: force, current: "A C",
		},
		"a lost node's, which was never restored from": {
			objects: objects{up("a", "db"), down("b", "db"), up("c", "db"), unrestored}, req: force, current: "A C",
		},
		"a lost node's, to which nothing has moved": {
			objects: objects{up("a", "db"), down("b", "db"), up("aa", "db"), movedToC}, req: force,
			current: "AA C", marks: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			snap, err := remove(t, stateOf(c.objects), c.req)
			if c.refusal != "" || err != nil {
				if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
					t.Fatalf("got %v, want a refusal with %q", err, c.refusal)
				}
				return
			}
			marks := 0
			if v := snap.Volume("db"); v != nil {
				marks = len(v.Outdated)
			}
			if got := strings.Join(snap.VolumeNodes("db"), " "); got != c.current || marks != c.marks {
				t.Errorf("current on %q with %d marks, want %q with %d", got, marks, c.current, c.marks)
			}
			if v := snap.Volume("db"); v != nil && c.current == "" {
				t.Errorf("the record stays: %+v", v)
			}
		})
	}
}

func remove(t *testing.T, s *cluster.State, req RemoveRequest) (*cluster.Snapshot, error) {
	t.Helper()
	a, err := Choose(s.Snapshot(), Of(s.Snapshot(), now, "db"), "db", req)
	if err != nil {
		return nil, err
	}
	for _, e := range a.Removed {
		changes, err := Forget(s.Snapshot(), e)
		if err == nil {
			_, err = s.Apply(&cluster.Txn{Time: now, Changes: changes}, s.Index()+1)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return s.Snapshot(), nil
}

func TestStandbyCopyOutlivesItsSourceWithoutRenewals(t *testing.T) {
	s := stateOf([]cluster.Object{up("a"), up("b", "db"), down("c"), moved(standby)})
	_, err := remove(t, s, RemoveRequest{Nodes: []string{"b"}})
	if got, want := lines(Of(s.Snapshot(), now)), "db c (down) 1 KiB [] spare copy, taken 2 hours ago"; got != want {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
	snap, err := remove(t, s, RemoveRequest{Standby: true, Force: true})
	if err != nil {
		t.Fatal(err)
	}
	v := snap.Volume("db")
	if len(v.Copies) > 0 || !slices.Equal(v.Leftovers, []cluster.VolumeLeftover{{Node: "C", Copy: true}}) {
		t.Errorf("the node must delete the copy when it returns, but the state is %+v", v)
	}
}

func TestWhatFollowsFromARemoval(t *testing.T) {
	type objects = []cluster.Object
	const (
		revived    = "The outdated copy on a counts as current from then on."
		mayReturn  = "Node a is down and may have an outdated copy, which counts as current if it returns."
		bReturns   = "If b returns, it reports the volume again."
		notRenewed = "The standby copy on c stays, and is not renewed; --spare removes it."
	)
	on := func(node string) RemoveRequest { return RemoveRequest{Nodes: []string{node}, Force: true} }
	fromA, onB := cluster.StandbyCopy{Node: "C", From: "A"}, cluster.StandbyCopy{Node: "B", From: "C"}
	for name, c := range map[string]struct {
		objects objects
		req     RemoveRequest
		want    []string
	}{
		"an outdated copy":           {objects{up("a", "db"), up("b", "db"), moved()}, on("b"), []string{revived}},
		"on a node that is down":     {objects{down("a", "db"), up("b", "db"), moved()}, on("b"), []string{revived}},
		"which was forgotten":        {objects{down("a"), up("b", "db"), moved()}, on("b"), []string{mayReturn}},
		"on a node that was removed": {objects{up("b", "db"), moved()}, on("b"), nil},
		"it has moved elsewhere":     {objects{down("a"), up("b", "db"), up("c", "db"), moved()}, on("c"), nil},
		"only a standby copy goes": {
			objects{down("a"), up("b", "db"), moved(onB)}, RemoveRequest{Standby: true}, nil,
		},
		"other data supersedes it": {
			objects{up("a", "db"), down("b", "db"), up("c", "db"), moved()}, on("b"), []string{bReturns},
		},
		"the same with a forgotten copy": {
			objects{down("a"), down("b", "db"), up("c", "db"), moved()}, on("b"), []string{bReturns},
		},
		"a standby copy":       {objects{up("a"), up("b", "db"), up("c"), moved(standby)}, on("b"), []string{notRenewed}},
		"of another node":      {objects{up("a"), up("b", "db"), up("c"), up("d", "db"), moved(standby)}, on("d"), nil},
		"from before the move": {objects{up("a", "db"), up("b", "db"), up("c"), moved(fromA)}, on("a"), nil},
	} {
		snap := stateOf(c.objects).Snapshot()
		got, err := Choose(snap, Of(snap, now, "db"), "db", c.req)
		if err != nil || !slices.Equal(got.Notes, c.want) {
			t.Errorf("%s: got %q, %v, want %q", name, got.Notes, err, c.want)
		}
	}
}

func TestRemovalNamesTheHostDirectory(t *testing.T) {
	for state, want := range map[State]string{
		Outdated: "That includes the directory /srv/app on a, with all its files.",
		Current:  "The directory /srv/app stays on a, with all its files.",
	} {
		e := Entry{State: state, Node: "a", Options: map[string]string{"device": "/srv/app"},
			Labels: map[string]string{cluster.LabelCreateFolder: "true"}}
		if got := consequences(e, nil); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q", state, got)
		}
		if e.Labels = nil; e.HostDirectory() != "" {
			t.Errorf("%s: a device of the user's counts as a directory that miniswarm created", state)
		}
	}
}
