package ui

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// response returns the fake leader's response about use or volumes, nil for other paths. node4 has an older miniswarm.
func (m *fakeManager) response(path string) io.ReadCloser {
	at := m.cluster.at(maxSteps)
	now := at.frame().Time.Add(30 * time.Second)
	var response any
	switch path, _, _ = strings.Cut(path, "?"); {
	case path == api.Volumes.Path():
		response = volumelist.Of(at.snap, now)
	case path == api.Stacks.Path():
		response = someStacks(at)
	case path == api.Domains.Path():
		d := api.Domain{
			Name: "db.example", Service: "db", ServiceID: at.snap.ServiceNamed("db").ID, State: api.DomainAtRisk,
			Issuer: "Some CA", Expires: now, Says: "the CA refused: " + markup, Cure: "Open port 80.",
		}
		response = api.DomainList{Domains: []api.Domain{d, d}}
	case path == api.Problems.Path():
		if response = problems.Stored(at.snap, at.managers, now); m.overloaded {
			response = leadersList(at)
		}
	case path == api.Images.Path():
		response = someImages(now)
	case path == api.Stats.Path():
		response = m.stats(at.snap)
	case strings.HasPrefix(path, api.NodeSeries.Path()):
		response = seriesUntil(now, func(level float64) usage.Node {
			return usage.Node{
				CPUs: usage.Known(4), Busy: usage.Known(4 * level), Memory: usage.Known(3 << 30),
				MemoryTotal: usage.Known(8 << 30), DiskFree: usage.Known(40 << 30), DiskTotal: usage.Known(100 << 30),
			}
		})
	case strings.HasPrefix(path, api.Stats.Path()):
		response = seriesUntil(now, func(level float64) usage.Replica {
			return usage.Replica{
				CPU: usage.Known(2 * level), CPULimit: usage.Known(2),
				Memory:      usage.Known((300 + 100*level) * (1 << 20)),
				MemoryLimit: usage.Known(0), Throttled: usage.Known(max(0, level-0.5)), Waiting: usage.Known(0),
			}
		})
	default:
		return nil
	}
	text, _ := json.Marshal(response)
	return io.NopCloser(bytes.NewReader(text))
}

// leadersList is what is wrong in the cluster of serveIncident.
func leadersList(at *moment) []problems.Finding {
	return []problems.Finding{
		problems.Nodes(at.snap)[0],
		problems.Warn("domains", "Look.", "service web: all requests fail").At(at.snap.ServiceNamed("web").ID),
		problems.Warn("domains", "Open port 80.", "the certificate of db.example ends").At(at.snap.ServiceNamed("db").ID),
		problems.Note("load", "%s: the CPUs are saturated", markup),
	}
}

func (m *fakeManager) stats(snap *cluster.Snapshot) (stats usage.Stats) {
	for n := range snap.Nodes() {
		s := usage.NodeStats{ID: n.ID}
		if name := n.Description.Hostname; name != "node4" && n.Status.State == swarm.NodeStateReady {
			s.Busy, s.Memory = usage.Known(1.25), usage.Known(3<<30)
			if m.overloaded && name == "node2" {
				s.Busy = usage.Known(3.9)
			}
		}
		stats.Nodes = append(stats.Nodes, s)
	}
	for svc := range snap.Services() {
		s := usage.ServiceStats{ID: svc.ID, Name: svc.Spec.Name, Running: 2, Sampled: 2}
		s.CPU, s.Memory, s.Verdict.Code = usage.Known(0.2), usage.Known(300<<20), "idle"
		if m.overloaded && s.Name == "web" {
			s.CPU, s.Autoscale = usage.Known(1.9), "at its maximum of 12 replicas"
			s.Verdict = usage.Verdict{
				Code: "throttled", Text: "Its replicas hit their CPU limit 45% of the time.",
				Advice: "Raise --limit-cpu.",
			}
		}
		stats.Services = append(stats.Services, s)
	}
	if m.overloaded {
		stats.Problems = []usage.Problem{{Text: markup + ": the CPUs are saturated", Advice: "Add a node."}}
	}
	return stats
}

// seriesUntil returns five minutes of samples as a leader keeps them, of which one minute is missing. The level rises
// from 0.3 to 0.95.
func seriesUntil[S usage.Sample](now time.Time, sample func(level float64) S) usage.Series[S] {
	series := usage.Series[S]{Time: now, Since: now.Add(-time.Hour)}
	for age := 299; age > 0; age-- {
		if age <= 60 || age%10 == 0 && (age > 220 || age < 160) {
			level := 0.3 + 0.65/(1+math.Exp(float64(age-90)/8)) + 0.03*math.Sin(float64(age))
			series.Points = append(series.Points, usage.Point[S]{
				Time: now.Add(-time.Duration(age) * time.Second), Use: sample(level),
			})
		}
	}
	return series
}

// serveIncident serves a cluster in which web was scaled and is at its limit, and node5 has died with a volume. Another
// volume has an outdated and a standby copy, and is moving.
func serveIncident(t *testing.T) (*fakeManager, *site) {
	m := newFakeManager(t)
	m.overloaded = true
	for _, f := range []form{{"kind": "scale", "service": "web", "replicas": "12"}, {"kind": "fail", "node": "node5"}} {
		c, err := f.change(m.cluster.latest())
		must(t, err)
		must(t, m.cluster.apply(t.Context(), maxSteps, c))
	}
	at := m.cluster.at(maxSteps)
	id := func(name string) string { return at.find(name)[0].ID }
	var changes []cluster.Change
	for node, name := range map[string]string{"node1": "shop_db", "node2": "shop_db", "node5": "uploads"} {
		d := cluster.WithVolumes(at.snap.Node(id(node)).Description, []cluster.NodeVolume{{Name: name, Size: 3 << 29}})
		changes = append(changes, cluster.PatchNode(id(node), cluster.NodePatch{Description: &d}))
	}
	db, then := *at.snap.ServiceNamed("db"), at.frame().Time.Add(-3*time.Hour)
	db.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: "db:1", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "shop_db"}},
	}
	db.Spec.Labels = map[string]string{cluster.LabelBalance: "source", cluster.LabelDomain: "db.example,db.example/a"}
	changes = append(changes, cluster.UpdateOf(&db), cluster.CreateOf(&cluster.Volume{
		Name:     "shop_db",
		Outdated: []cluster.OutdatedVolume{{Node: id("node1"), MovedTo: id("node2"), Since: then}},
		Copies: []cluster.StandbyCopy{{
			Node: id("node3"), From: id("node2"), Taken: then, Size: 1 << 30, Error: markup,
		}},
		Transfer: &cluster.VolumeTransfer{
			From: id("node2"), To: id("node4"), Kind: cluster.TransferMove, Step: cluster.StepCopy,
		},
	}))
	changes = append(changes, cluster.CreateOf(&cluster.Notifier{ID: cluster.NotifierID, URL: "http://receiver.invalid"}))
	frame, err := simulate.FromFrame(at.frame(), simulate.Options{}).Do(
		simulate.EventFunc(func(w *simulate.World) error { return w.Commit(changes...) }))
	must(t, err)
	m.cluster.add(frame)
	return m, m.serve(t, false)
}

func TestFactsNameBalancingBySource(t *testing.T) {
	m, _ := serveIncident(t)
	for name, want := range map[string]bool{"db": true, "web": false} {
		facts := factsOf(m.cluster.latest().ServiceNamed(name))
		expectEqual(t, name, slices.ContainsFunc(facts, func(f [2]string) bool { return f[0] == "Connections" }), want)
	}
}

func TestLoadKeepsUnknownApartFromZero(t *testing.T) {
	m, s := serveIncident(t)
	at := m.cluster.at(maxSteps)
	known, old := at.find("node1")[0].ID, at.find("node4")[0].ID
	l := call[load](s, "load?nodes="+known+","+old, nil)
	expectEqual(t, "the nodes", len(l.Nodes), 2)
	expectEqual(t, "the CPU of node1", l.Nodes[known].CPU.String(), "1250000000")
	expectEqual(t, "the CPU of node4", l.Nodes[old].CPU.String(), "unknown")
	expectEqual(t, "the sampled nodes", l.Sampled, 3)
	expectEqual(t, "the certificates of db", len(l.Certificates[at.snap.ServiceNamed("db").ID]), 1)
}

func TestChartsHaveGapsAndMarks(t *testing.T) {
	m, s := serveIncident(t)
	c := call[charts](s, "charts?kind=service&minutes=5&id="+m.cluster.latest().ServiceNamed("web").ID, nil)
	var titles []string
	for _, one := range c.Charts {
		titles = append(titles, one.Title)
	}
	expectEqual(t, "the charts", titles, []string{"CPU", "Memory", "Throttled"})
	var gaps []int64
	for i, v := range c.Charts[0].Values {
		if !v.Known() {
			gaps = append(gaps, (c.To-c.Times[i])/1000)
		}
	}
	expectEqual(t, "the ages of the gaps", gaps, []int64{190})
	if len(c.Marks) != 1 || c.Marks[0].Text != "web scaled from 8 to 12" {
		t.Errorf("the marks are %+v", c.Marks)
	}
}

func TestProblemsBeginWithTheirCauses(t *testing.T) {
	_, s := serveIncident(t)
	problems := call[clusterMap](s, "sources/live/map"+atEnd, nil).Problems
	first, last := problems[0], problems[len(problems)-1]
	if first.About.Name != "node5" || !strings.Contains(first.Text, "is down") ||
		!strings.Contains(last.Text, "from 3 hours ago") || !strings.Contains(last.Text, markup) {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestWrongNowIsTheLeadersList(t *testing.T) {
	m, s := serveIncident(t)
	l := call[load](s, "load", nil)
	var got, want []string
	for _, p := range l.Problems {
		got = append(got, p.About.Name+": "+p.Text)
	}
	for i, f := range leadersList(m.cluster.at(maxSteps)) {
		want = append(want, []string{"node5", "web", "db", ""}[i]+": "+f.Says)
	}
	expectEqual(t, "the problems", got, want)
	expectEqual(t, "the list is whole", l.Listed, true)
}
