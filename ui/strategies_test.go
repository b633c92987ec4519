package ui

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/simulate"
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
