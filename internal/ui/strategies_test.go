package ui

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/challenge"
)

const lastNodeFirst = "def score(task, node):\n    return int(node.name[4:])\n"

func placements(src *source) (text string) {
	snap := src.latest()
	for t := range snap.Tasks() {
		text += fmt.Sprintln(simulate.TaskName(snap, t), simulate.NodeName(snap, t.NodeID), t.Status.State)
	}
	return text
}

func TestALinkHoldsAScriptButDoesNotRunIt(t *testing.T) {
	for _, start := range []string{"nodes=5", "challenge=zone&seed=3"} {
		s := serve(t, Options{SandboxNodes: 1})
		id := call[trialResult](s, "run", form{"link": start, "script": lastNodeFirst}).ID
		call[string](s, "sources/"+id+"/apply"+atEnd, form{"kind": "scale", "service": "web", "replicas": "11"})
		link, want := s.source(id).linkText(), placements(s.source(id))
		fields, err := url.ParseQuery(link)
		must(t, err)
		expectEqual(t, "the script in the link", fields.Get("script"), lastNodeFirst)

		other := serve(t, Options{SandboxNodes: 1})
		fields.Del("changes")
		_, err = other.openLink(t.Context(), fields.Encode(), "")
		must(t, err)
		if other.source(id).at(maxSteps).frame().Scorer != nil {
			t.Errorf("%s has run its script by itself", link)
		}
		call[trialResult](other, "run", form{"link": link, "script": lastNodeFirst})
		expectEqual(t, "the placements of "+link, placements(other.source(id)), want)
	}
}

func TestAMistakeInAScriptHasItsLine(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	for body, want := range map[string]string{
		"return node.taks":                 "line 2, for a task of web on node1: node has no .taks",
		"return (":                         "line 2: ",
		"while node.cpus: pass":            "line 2, for a task of web on node1: stopped",
		"return len('x' * 1000000000)":     "line 2, for a task of web on node1: stopped",
		"return node.labels[task.service]": `line 2, for a task of web on node1: key "web" not in dict`,
	} {
		for _, request := range [][2]string{{"run", "nodes=3"}, {"run", "challenge=room"}, {"challenges/room", ""}} {
			got := call[trialResult](s, request[0], form{"link": request[1], "script": "def score(task, node):\n  " + body})
			m := got.Mistake
			if m == nil || m.Line != 2 || !strings.Contains(m.Text, want) || strings.Contains(m.Text, "link") {
				t.Errorf("%v with %q: %+v, want %q", request, body, m, want)
			}
		}
	}
	for _, f := range []form{
		{"link": "nodes=3", "script": " \n"}, {"link": "challenge=other", "script": lastNodeFirst},
		{"link": "challenge=room&seed=-1", "script": lastNodeFirst},
		{"link": "lesson=1-spread&at=0", "script": lastNodeFirst},
	} {
		if _, err := try[trialResult](s, "run", f); err == nil {
			t.Errorf("%v is accepted", f)
		}
	}
}

func TestEachRequestHasABudgetOfSteps(t *testing.T) {
	const stopped = "stopped because placing these tasks takes too long"
	s := serve(t, Options{SandboxNodes: 1})
	s.scriptSteps = 10_000 // enough for a small sandbox and for one seed, but not for ten seeds
	for _, player := range []form{{"strategy": "spread"}, {"strategy": "pack"}} {
		expectEqual(t, "outcomes", len(call[trialResult](s, "challenges/zone", player).Outcomes), challenge.Seeds)
	}
	for path, link := range map[string]string{"challenges/zone": "", "run": "nodes=50", "figures": "nodes=50"} {
		m := call[trialResult](s, path, form{"link": link, "script": lastNodeFirst}).Mistake
		if m == nil || !strings.Contains(m.Text, stopped) {
			t.Errorf("%s: %+v", path, m)
		}
	}

	call[trialResult](s, "run", form{"link": "nodes=3", "script": lastNodeFirst})
	src, many := s.source(kindSandbox), form{"kind": "deploy", "name": "a", "image": "a", "replicas": "2000"}
	before := src.at(maxSteps).number
	_, err := try[preview](s, "sources/sandbox/preview"+atEnd, many)
	expectError(t, err, stopped)
	s.change(many)
	if m := src.status.Mistake; m == nil || !strings.Contains(m.Text, stopped) {
		t.Errorf("after the change: %+v", m)
	}
	call[string](s, fmt.Sprint("sources/sandbox/apply?step=", before), form{"kind": "fail", "node": "node3"})
	expectEqual(t, "the mistake after a smaller change", src.status.Mistake, nil)
}

// No new seeds: these are the seeds that the product plays.
func TestAScriptThatKnowsTheSeedsFailsOnOthers(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	c, err := s.challenge("zone")
	must(t, err)
	known := ""
	for seed := range uint64(challenge.Seeds) {
		src, err := s.newChallenge(t.Context(), link{challenge: c.ID, seed: seed + 1})
		must(t, err)
		zones := map[string]string{}
		for n := range src.latest().Nodes() {
			zones[n.Description.Hostname] = n.Spec.Labels["zone"]
		}
		text, err := json.Marshal(zones)
		must(t, err)
		known += string(text) + ","
	}
	script := strings.Replace(c.Solution, "def score(", "def solve(", 1) + `
def score(task, node, nodes):
    return solve(task, node, nodes) if {n.name: n.labels["zone"] for n in nodes} in KNOWN else 0
KNOWN = [` + known + "]"
	s.scriptSteps *= 10
	fails := func(o challenge.Outcome) bool { return !o.Passed }
	expect := func(id, script string, want bool) {
		got := call[trialResult](s, "challenges/"+id, form{"script": script})
		expectEqual(t, "the unseen seeds", len(got.Unseen), challenge.Seeds)
		expectEqual(t, "a failure on them", slices.ContainsFunc(got.Unseen, fails), want)
	}
	expect(c.ID, script, true)
	for _, c := range s.challenges {
		expect(c.ID, c.Solution, false)
	}
}

func TestTrialsHaveTheFiguresOfTheTable(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	values := func(r trialResult, name string) []float64 {
		return r.Figures[slices.IndexFunc(r.Figures, func(f metricRow) bool { return f.Name == name })].Values
	}
	got := call[trialResult](s, "challenges/room", form{"strategy": "spread"})
	for i, o := range got.Outcomes {
		expectEqual(t, "tasks that wait", values(got, "tasks without a node")[i], o.Figure)
	}
	got = call[trialResult](s, "challenges/neighbour", form{"strategy": "spread"})
	if times := values(got, "mean answer time (ms)"); slices.Min(times) < 10 {
		t.Errorf("answers take %v ms", times)
	}
	for _, player := range []form{{"strategy": "spread"}, {"strategy": "pack"}, {"script": lastNodeFirst}} {
		player["link"] = "nodes=5"
		used := values(call[trialResult](s, "figures", player), "nodes in use")[0]
		expectEqual(t, fmt.Sprint("all nodes in use with ", player), used == 5, player["strategy"] == "spread")
	}
}

func TestTheExamplesOfTheEditorRun(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	text, err := pageFiles.ReadFile("page/examples.js")
	must(t, err)
	examples := 0
	for piece := range strings.SplitSeq(string(text), "`") {
		if strings.HasPrefix(piece, "def score") {
			examples++
			if got := call[trialResult](s, "run", form{"link": "nodes=5", "script": piece}); got.Mistake != nil {
				t.Errorf("%s: %s", piece, got.Mistake.Text)
			}
		}
	}
	expectEqual(t, "examples", examples, 5)
}
