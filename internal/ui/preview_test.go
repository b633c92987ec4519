package ui

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomForm(r *rand.Rand, snap *cluster.Snapshot) form {
	services := []string{"shop"}
	for s := range snap.Services() {
		services = append(services, s.Spec.Name)
	}
	slices.Sort(services)
	node, service := fmt.Sprint("node", 1+r.IntN(4)), pick(r, services...)
	behavior, replicas := pick(r, "obey", "crash", "unhealthy"), fmt.Sprint(r.IntN(9))
	return pick(r,
		form{"kind": "fail", "node": node},
		form{"kind": pick(r, "fail", "recover", "drain", "activate"), "node": node},
		form{"kind": "add", "count": "1", "cpus": "2", "memory": "4G"},
		form{"kind": "scale", "service": service, "replicas": replicas},
		form{"kind": "update", "service": service, "image": pick(r, "a:1", "a:2"), "behavior": behavior},
		form{"kind": "deploy", "name": "shop", "image": "a:1", "replicas": replicas, "behavior": behavior},
		form{"kind": "remove", "service": service},
		form{"kind": "users", "service": service, "users": pick(r, "30", "3000")},
		form{"kind": "autoscale", "service": service, "autoscale": "min=1,max=6,cpu=0.5"},
		form{"kind": "wait", "minutes": "2"},
	)
}

// drawn lists the nodes of a map, and the tasks that run or start on them.
func drawn(m clusterMap) (lines []string) {
	for _, n := range m.Nodes {
		lines = append(lines, fmt.Sprint(n.Name, " ", n.Role, " ", n.State))
		for _, task := range n.Tasks {
			if task.Preview != "leaves" && (task.State == "running" || task.State == "starting") {
				lines = append(lines, fmt.Sprint(task.Name, " ", task.State, " in color ", task.Color))
			}
		}
	}
	return lines
}

func TestAPreviewEqualsItsResult(t *testing.T) {
	server, seen := newServer(t, 1), map[string]bool{}
	for _, seed := range testseed.Range(t, 20) {
		r := rand.New(rand.NewPCG(seed, 1))
		src, err := newSandbox(t.Context(), 5, strategyRun{})
		must(t, err)
		if seed%2 == 1 {
			src = server.source(pick(r, "scale", "request", "8-rush"))
		}
		for range 5 {
			m := src.at(math.MaxInt)
			if src.Kind == kindLesson || r.IntN(4) == 0 {
				m = src.at(r.IntN(m.number + 1))
			}
			f := randomForm(r, m.snap)
			c, err := f.change(m.snap)
			if err != nil {
				continue
			}
			p, refusal := m.preview(t.Context(), c, nil)
			if src.Kind == kindLesson {
				src = m.copyToSandbox()
			}
			what := fmt.Sprintf("seed %d, %s", seed, c.title)
			if err := src.apply(t.Context(), m.number, c); err != nil || refusal != nil {
				expectEqual(t, what, fmt.Sprint(refusal), fmt.Sprint(err))
				continue
			}
			after := src.at(math.MaxInt)
			result := after.clusterMap(nil)
			expectEqual(t, what, drawn(p.Map), drawn(result))
			expectEqual(t, what, p.Map.Services, result.Services)
			expectEqual(t, what, p.Map.Totals, result.Totals)
			for _, s := range result.Services[:min(len(result.Services), 3)] {
				if result.Load == nil || result.Load.Traffic[s.ID].Kind == "" {
					continue
				}
				served := fmt.Sprintf("%s would serve %.0f requests/s", s.Name, result.Load.Traffic[s.ID].Answered)
				if seen["requests"] = true; !strings.Contains(p.Answer, served) {
					t.Errorf("%s: %q lacks %q", what, p.Answer, served)
				}
			}
			for _, text := range []string{"no majority", "keep failing"} {
				seen[text] = seen[text] || strings.Contains(p.Answer, text)
			}
		}
	}
	t.Logf("covered: %v", seen)
}

func TestALongUpdateIsPreviewedAndPlayedToItsEnd(t *testing.T) {
	src := newServer(t, 5).source(kindSandbox)
	changeAt(t, src, maxSteps, form{"kind": "deploy", "name": "shop", "image": "a:1", "replicas": "80"})
	changeAt(t, src, maxSteps, form{"kind": "update", "service": "shop", "image": "a:2"})
	m := src.at(maxSteps)
	expectEqual(t, "the update", m.serviceView(m.snap.ServiceNamed("shop")).Update, "completed")
}

func TestRunUndoesCrashAndTimePassesInACrashLoop(t *testing.T) {
	src := newServer(t, 3).source(kindSandbox)
	shop := form{"kind": "deploy", "name": "shop", "image": "a:1", "replicas": "3", "behavior": "crash"}
	changeAt(t, src, maxSteps, shop)
	began := src.at(maxSteps).now
	changeAt(t, src, maxSteps, form{"kind": "wait", "minutes": "60"})
	if taken := src.at(maxSteps).now.Sub(began); taken < time.Hour {
		t.Errorf("only %v have passed", taken)
	}
	changeAt(t, src, maxSteps, form{"kind": "remove", "service": "shop"})
	shop["behavior"] = "obey"
	changeAt(t, src, maxSteps, shop)
	m := src.at(maxSteps)
	expectEqual(t, "running replicas", m.serviceView(m.snap.ServiceNamed("shop")).Running, 3)
}

func TestANewServiceGetsAFreeColor(t *testing.T) {
	src := newServer(t, 3).source(kindSandbox)
	changeAt(t, src, maxSteps, form{"kind": "remove", "service": "api"})
	changeAt(t, src, maxSteps, form{"kind": "deploy", "name": "shop", "image": "a:1", "replicas": "1"})
	expectEqual(t, "the color", src.color(src.latest().ServiceNamed("shop").ID), 1)
}

func TestAPreviewWarnsAsADryRunDoes(t *testing.T) {
	src := newServer(t, 3).source(kindSandbox)
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "store"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "a:1", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
	}
	must(t, src.apply(t.Context(), maxSteps, &change{create: &spec}))
	m := src.at(maxSteps)
	store := m.snap.ServiceNamed("store")
	node := m.snap.Node(slices.Collect(m.snap.TasksOfService(store.ID))[0].NodeID)
	more := func() bool { return true }
	reportEmpty := simulate.EventFunc(func(w *simulate.World) error { // with data, both refuse to scale
		d := cluster.WithVolumes(node.Description, []cluster.NodeVolume{{Name: "data"}})
		return w.Commit(cluster.PatchNode(node.ID, cluster.NodePatch{Description: &d}))
	})
	must(t, src.apply(t.Context(), maxSteps, &change{event: reportEmpty}))
	for m, f := range map[*moment]form{
		src.at(maxSteps): {"kind": "scale", "service": "store", "replicas": "2"}, m: {"kind": "drain", "node": node.ID},
	} {
		c, err := f.change(m.snap)
		must(t, err)
		p, err := m.preview(t.Context(), c, nil)
		must(t, err)
		var want []string
		if sim := dryrun.New(m.snap, simulate.Start); c.editNode != nil {
			must(t, sim.World.UpdateNodes(c.editNode, node))
			want = sim.RunNodes(more).Warnings
		} else {
			planned := dryrun.Service{ID: store.ID, Spec: store.Spec}
			c.editService(&planned.Spec)
			must(t, sim.Apply(&dryrun.Request{Services: []dryrun.Service{planned}}))
			want = sim.Run(more).Services[0].Notes
		}
		if expectEqual(t, c.title, p.Warnings, want); len(want) == 0 {
			t.Errorf("%s: the dry run does not warn", c.title)
		}
	}
}

type hungClient struct{ client.APIClient }

func (hungClient) ServiceRemove(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

// The page takes 4 s without a response for a lost connection.
func TestAQuietTimelineRespondsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, began := newSource(sourceInfo{}), time.Now()
		src.timeline(t.Context(), -1, src.status.Revision)
		expectEqual(t, "the wait", time.Since(began), 2*time.Second)
	})
}

func TestAChangeOfAHungClusterEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := &Live{Client: hungClient{}}
		expectError(t, live.apply(t.Context(), &change{kind: "remove"}), "within 30s; it may still take effect")
	})
}
