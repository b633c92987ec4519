package ui

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/examples/lessons"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

func expectEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// placement returns where the tasks of a map run, or would run.
func placement(m clusterMap) map[string]string {
	nodes := map[string]string{}
	for _, n := range m.Nodes {
		for _, task := range n.Tasks {
			if task.State == "running" && task.Preview != "leaves" {
				nodes[task.Name] = n.Name
			}
		}
	}
	return nodes
}

func TestOnlyThePageIsServed(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	page := "/" + s.secret + "/"
	for _, c := range []struct {
		host, origin, path string
		want               int
	}{
		{"127.0.0.1:80", "", page, 200},
		{"LocalHost:9000", "http://localhost:9000", page + "api/catalog", 200},
		{"[::1]:80", "", page + "main.js", 200},
		{"127.0.0.1:80", "", "/" + s.secret, 302},
		{"127.0.0.1:80", "", "/", 403},
		{"127.0.0.1:80", "", "/api/catalog", 403},
		{"127.0.0.1:80", "", "/" + s.secret + "x/", 403},
		{"127.0.0.1.example:80", "", page, 403},
		{"127.0.0.1:80", "http://site.example", page + "api/catalog", 403},
		{"127.0.0.1:80", "http://127.0.0.1:81", page + "api/catalog", 403},
		{"127.0.0.1:80", "null", page + "api/catalog", 403},
	} {
		req, w := httptest.NewRequest(http.MethodGet, c.path, nil), httptest.NewRecorder()
		req.Host = c.host
		req.Header.Set("Origin", c.origin)
		s.authorize(s.routes()).ServeHTTP(w, req)
		if w.Code != c.want || w.Code == 403 && strings.Contains(w.Body.String(), s.secret) {
			t.Errorf("%+v: status %d: %s", c, w.Code, w.Body)
		}
	}
}

func TestPreviewShowsWhatAChangeDoes(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	for _, f := range []form{
		{"kind": "fail", "node": "node1"},
		{"kind": "recover", "node": "node1"},
		{"kind": "drain", "node": " node4 "},
		{"kind": "activate", "node": "node4"},
		{"kind": "deploy", "name": "x", "image": "x", "replicas": "2", "constraint": "node.labels.disk==ssd"},
		{"kind": "label", "node": "node2", "label": "disk = ssd"},
		{"kind": "scale", "service": "db", "replicas": "9"},
		{"kind": "add", "count": "2", "cpus": "2", "memory": "16 GiB"},
		{"kind": "update", "service": "queue", "image": "queue:2"},
		{"kind": "remove", "service": "web"},
	} {
		before := call[clusterMap](s, "sources/sandbox/map"+atEnd, nil)
		p := call[preview](s, "sources/sandbox/preview"+atEnd, f)
		expectEqual(t, "the map after a preview", call[clusterMap](s, "sources/sandbox/map"+atEnd, nil), before)
		s.change(f)
		after := call[clusterMap](s, "sources/sandbox/map"+atEnd, nil)
		expectEqual(t, p.Title, placement(after), placement(p.Map))
		expectEqual(t, p.Title, after.Totals, p.Map.Totals)
		if cmp.Equal(before, after) {
			t.Errorf("%s: nothing has changed", p.Title)
		}
	}
}

func TestPreviewNamesAnUpdateUnderWay(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	s.change(form{"kind": "update", "service": "web", "image": "web:2"})
	during := fmt.Sprint("?step=", s.source(kindSandbox).checkpoints[0].step+2)
	for query, want := range map[string]bool{during: true, atEnd: false} {
		p := call[preview](s, "sources/sandbox/preview"+query, form{"kind": "drain", "node": "node5"})
		expectEqual(t, p.Answer, strings.Contains(p.Answer, "includes the update of web"), want)
	}
}

func TestPackingFillsTheFullestNode(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	for strategy, want := range map[string]string{"pack": "node4", "spread": "node5"} {
		s.change(form{"kind": strategy})
		p := call[preview](s, "sources/sandbox/preview"+atEnd, form{"kind": "scale", "service": "web", "replicas": "9"})
		expectEqual(t, strategy, placement(p.Map)["web.9"], want)
	}
}

func TestFailureWithoutALeaderIsShown(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	s.change(form{"kind": "fail", "node": "node1"})
	expectEqual(t, "node1", call[clusterMap](s, "sources/sandbox/map"+atEnd, nil).Nodes[0].State, "silent")
}

func TestMistakesInAFormAreNamed(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	for text, f := range map[string]form{
		"unknown kind":     {},
		`field "Node"`:     {"kind": "drain"},
		"node9":            {"kind": "fail", "node": "node9"},
		"2 nodes":          {"kind": "fail", "node": "zone=a"},
		"label is missing": {"kind": "label", "node": "node1", "label": "=x"},
		"no such service":  {"kind": "remove", "service": "shop"},
		"invalid replicas": {"kind": "scale", "service": "web", "replicas": "99999999999"},
		"invalid count":    {"kind": "add", "count": "-1"},
		"invalid CPUs":     {"kind": "add", "count": "1", "cpus": "NaN"},
		"invalid memory":   {"kind": "add", "count": "1", "memory": "8"},
		"image":            {"kind": "update", "service": "web"},
		"web":              {"kind": "deploy", "name": "web", "image": "x", "replicas": "1"},
	} {
		_, err := try[string](s, "sources/sandbox/apply?step=1000", f)
		expectError(t, err, text)
	}
}

func FuzzChange(f *testing.F) {
	sandbox, err := newSandbox(f.Context(), 3, strategyRun{})
	must(f, err)
	f.Add(`{"kind":"deploy","name":"x","image":"x","replicas":"2","cpus":"1","memory":"1g","behavior":"crash"}`)
	f.Add(`{"kind":"label","node":"node1","label":"a=b"}`)
	f.Fuzz(func(t *testing.T, text string) {
		m := sandbox.at(maxSteps)
		if c, err := readChange(strings.NewReader(text), m.snap); err == nil {
			world, err := m.world(t.Context())
			must(t, err)
			if _, err := world.Do(c); err != nil && world.Snapshot().Index() != m.snap.Index() {
				t.Errorf("a refused change was made: %v", err)
			}
		}
	})
}

func TestChangeInThePastReplacesLaterSteps(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	s.change(form{"kind": "deploy", "name": "bad", "image": "bad", "replicas": "1", "behavior": "unhealthy"})
	sandbox := s.source(kindSandbox)
	deployed := sandbox.checkpoints[0].step
	s.change(form{"kind": "fail", "node": "node5"})
	old := sandbox.timeline(t.Context(), -1, -1)

	call[string](s, fmt.Sprint("sources/sandbox/apply?step=", deployed+1), form{"kind": "continue"})
	now := sandbox.timeline(t.Context(), len(old.Steps)-1, old.Revision)
	if now.Revision == old.Revision || now.Steps[0].Number != 0 || !now.Unsettled {
		t.Errorf("a page with the old steps gets %+v from step %d", now.sourceStatus, now.Steps[0].Number)
	}
	m := sandbox.at(maxSteps)
	expectEqual(t, "nodes that are down", m.clusterMap(nil).Totals.Down, 0)
	if bad := m.serviceView(m.snap.ServiceNamed("bad")); !strings.Contains(bad.Problem, "unhealthy") {
		t.Errorf("the service no longer fails: %+v", bad)
	}
}

func TestOldStepsAreForgotten(t *testing.T) {
	s, err := newSandbox(t.Context(), 1, strategyRun{})
	must(t, err)
	for frame := s.frames[0]; s.add(frame) < maxSteps; {
	}
	got := s.timeline(t.Context(), 5, s.status.Revision)
	expectEqual(t, "the first step", []int{got.First, got.Steps[0].Number, s.at(5).number}, []int{1000, 1000, 1000})
	expectEqual(t, "the last step of a copy", s.at(1005).copyToSandbox().at(maxSteps).number, 1005)
}

func TestGroupsLeadToEveryNodeOnce(t *testing.T) {
	const nodes = 3*maxNodes + 10
	s := serve(t, Options{SandboxNodes: nodes})
	var open func(query string) []string
	open = func(query string) (names []string) {
		m := call[clusterMap](s, "sources/sandbox/map"+query, nil)
		if len(m.Nodes) > maxNodes {
			t.Errorf("%s shows %d nodes", query, len(m.Nodes))
		}
		for _, n := range m.Nodes {
			names = append(names, n.Name)
		}
		for _, g := range m.Groups {
			inside := open(query + "&" + g.Filter)
			expectEqual(t, "cells of "+g.Name, len(g.Cells), len(inside))
			names = append(names, inside...)
		}
		return names
	}
	for _, label := range []string{"", "zone", "unknown"} {
		names := open(atEnd + "&groupBy=" + label)
		slices.Sort(names)
		expectEqual(t, "all and different nodes", []int{len(names), len(slices.Compact(names))}, []int{nodes, nodes})
	}
	m := s.source(kindSandbox).at(maxSteps)
	why := m.taskDetails(m.find("DB.1")[0].ID, "Node600").(taskDetails)
	if len(why.Candidates) != 1 || !strings.Contains(why.Candidates[0].Lacks(), "zone") {
		t.Errorf("why is db.1 not on node600: %+v", why.Candidates)
	}
}

func TestLessonsAgreeWithTheScheduler(t *testing.T) {
	all := runLessons(t)
	expectEqual(t, "lessons", len(all), 10)
	expectEqual(t, "the last lesson", all[9].ID, "10-uneven")
	for _, l := range all {
		text, err := lessons.Files.ReadFile(l.ID + ".yml")
		must(t, err)
		file, err := scenario.Parse(l.ID, text)
		must(t, err)
		for i, p := range l.Parts {
			expectEqual(t, l.ID+": "+p.Question, p.Answer, choiceText(file.Questions[i].Expect))
			if !slices.Contains(p.Choices, p.Answer) || p.EndAt <= p.AskAt || p.Question == "" || l.Exercise == "" {
				t.Errorf("%s: the page cannot show %+v", l.ID, p)
			}
		}
	}
}

func TestDetailsExplainAChoiceBelowRank1(t *testing.T) {
	s := newServer(t, 1)
	details := func(lesson string, step int, task string) taskDetails {
		m := s.source(lesson).at(step)
		return m.taskDetails(m.find(task)[0].ID, "").(taskDetails)
	}
	walkOf := func(d taskDetails) (walk []string) {
		for _, n := range d.Walk {
			walk = append(walk, fmt.Sprint(n.Hostname, " ", n.Tasks))
		}
		return walk
	}
	uneven := details("10-uneven", maxSteps, "web.20")
	expectEqual(t, "the walk to web.20", walkOf(uneven), []string{"node4 1", "node5 1", "node6 1", "node7 5"})
	expectEqual(t, "the node that is second to a lower rank", uneven.Second, "")
	expectEqual(t, "the walk to a first rank", walkOf(details("10-uneven", maxSteps, "web.13")), nil)
	expectEqual(t, "the walk to a single task", walkOf(details("10-uneven", maxSteps, "web.21")), nil)

	placed := details("scale", maxSteps, "prime.7")
	expectEqual(t, "the walk to prime.7", walkOf(placed), []string{"node2 3", "node3 3", "node1 2"})
	expectEqual(t, "the step that placed it", placed.PlacedAt, 9)
	expectEqual(t, "the answer before", details("scale", 8, "prime.7").Answer,
		"prime.7 is new, and the scheduler has not placed it yet.")
}

func TestLinkRestoresACopyOfAWalkthrough(t *testing.T) {
	s := newServer(t, 1)
	src := s.source("scale").at(maxSteps).copyToSandbox()
	changeAt(t, src, maxSteps, form{"kind": "scale", "service": "prime", "replicas": "5"})
	expectEqual(t, "running tasks", src.at(maxSteps).clusterMap(nil).Totals.Running, 5)
	expectRestored(t, src)
}

func TestRecording(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 5})
	s.change(form{"kind": "fail", "node": "node1"})
	file := s.record()
	must(t, s.AddRecording(t.Context(), "a.rec", bytes.NewReader(file)))
	expectEqual(t, "the end of the recording", placement(call[clusterMap](s, "sources/recording/map"+atEnd, nil)),
		placement(call[clusterMap](s, "sources/sandbox/map"+atEnd, nil)))
	_, err := try[string](s, "sources/recording/apply"+atEnd, form{"kind": "drain", "node": "node2"})
	expectError(t, err, "403")

	must(t, s.AddRecording(t.Context(), "a.rec", bytes.NewReader(file[:len(file)-30])))
	if problem := s.source(kindRecording).status.Problem; !strings.Contains(problem, "ends early") {
		t.Errorf("a recording that breaks off has the problem %q", problem)
	}
	expectError(t, s.AddRecording(t.Context(), "empty.rec", strings.NewReader("")), "empty.rec")
}

func TestLiveClusterChangesOnlyIfAllowed(t *testing.T) {
	manager := newFakeManager(t)
	drain := form{"kind": "drain", "node": "node5"}
	state := func() string { return manager.cluster.at(maxSteps).clusterMap(nil).Nodes[4].State }

	s := manager.serve(t, false)
	call[preview](s, "sources/live/preview"+atEnd, drain)
	call[string](s, "sources/"+call[string](s, "sources/live/copy"+atEnd, form{})+"/apply"+atEnd, drain)
	_, err := try[string](s, "sources/live/apply"+atEnd, drain)
	expectError(t, err, "--allow-changes")
	expectEqual(t, "node5", state(), "ready")

	s = manager.serve(t, true)
	_, err = try[string](s, "sources/live/apply"+atEnd, form{"kind": "fail", "node": "node5"})
	expectError(t, err, "only be simulated")
	call[string](s, "sources/live/apply"+atEnd, drain)
	expectEqual(t, "node5", state(), "drained")
}

func TestErrorsOfTheDaemonArePlain(t *testing.T) {
	w := httptest.NewRecorder()
	endpoint(func(*http.Request) (any, error) {
		return nil, errors.New("Error response from daemon: rpc error: code = Unknown desc = update out of sequence")
	}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	expectEqual(t, "the error", w.Body.String(), "not applied because of a concurrent change; try again\n")
}

func TestLogLinesAreNamedAndSearched(t *testing.T) {
	manager := newFakeManager(t)
	s, query := manager.serve(t, false), "logs?kind=service&id="+manager.cluster.latest().ServiceNamed("db").ID
	expectEqual(t, "logs", call[logs](s, query, nil).Lines, []string{"db.2 | GET " + markup, "db.1 | GET " + markup})
	expectEqual(t, "the search", call[logs](s, query+"&search=DB.1+|+get", nil),
		logs{Lines: []string{"db.1 | GET " + markup}, Read: 2, Found: 1})
}
