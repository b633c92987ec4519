package ui

import (
	"bytes"
	"compress/zlib"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/scheduler"
)

// changeAt makes a change in a sandbox after a step.
func changeAt(t *testing.T, src *source, step int, f form) {
	t.Helper()
	c, err := f.change(src.at(step).snap)
	must(t, err)
	must(t, src.apply(t.Context(), step, c))
}

func newServer(t testing.TB, nodes int) *Server {
	t.Helper()
	s, err := New(t.Context(), Options{SandboxNodes: nodes})
	must(t, err)
	return s
}

// expectRestored opens the link of a sandbox on another server, and compares the time lines.
func expectRestored(t *testing.T, src *source) {
	t.Helper()
	other := newServer(t, 1)
	id, err := other.openLink(t.Context(), src.linkText(), "")
	must(t, err)
	got := other.source(id)
	expectEqual(t, "the source", got.sourceInfo, src.sourceInfo)
	expectEqual(t, "the link", got.linkText(), src.linkText())
	if !reflect.DeepEqual(got.steps, src.steps) {
		t.Errorf("the link restores %d steps that differ from the sandbox's %d", len(got.steps), len(src.steps))
	}
}

func TestLinkRestoresASandbox(t *testing.T) {
	src := newServer(t, 3).source(kindSandbox)
	expectEqual(t, "the link without changes", src.linkText(), "nodes=3")
	changeAt(t, src, maxSteps, form{"kind": "deploy", "name": "a", "image": "x", "replicas": "1", "behavior": "crash"})
	crashing := src.at(maxSteps).number - 5
	changeAt(t, src, maxSteps, form{"kind": "fail", "node": "node3"})
	changeAt(t, src, crashing, form{"kind": "label", "node": "node1", "label": "a=" + markup})
	expectEqual(t, "changes after one has replaced another", len(src.link.events), 2)
	expectRestored(t, src)

	// Without its checkpoint, the sandbox no longer knows that the tasks crash. The link must forget it too.
	src.checkpoints = nil
	changeAt(t, src, crashing, form{"kind": "continue"})
	expectRestored(t, src)
}

func TestSandboxShowsTheMemoryFilter(t *testing.T) {
	src := newServer(t, 3).source(kindSandbox)
	changeAt(t, src, maxSteps, form{"kind": "deploy", "name": "model", "image": "x", "replicas": "1", "uses": "3G"})
	changeAt(t, src, maxSteps, form{"kind": "scale", "service": "model", "replicas": "7"})
	m := src.at(maxSteps)
	var waiting []string
	for task := range m.snap.Tasks() {
		if simulate.Waiting(task) && task.ServiceAnnotations.Name == "model" {
			waiting = append(waiting, scheduler.FromSnapshot(m.snap).Explain(task, m.frame().Time).Table[0].Lacks())
		}
	}
	expectEqual(t, "why replicas wait", waiting,
		[]string{"needs about 3 GiB of memory, room for 2 GiB"})
	expectRestored(t, src)
}

func TestLinkRestoresACopyOfALesson(t *testing.T) {
	s := newServer(t, 1)
	src := s.source("8-rush").at(20).copyToSandbox() // it has load, and an autoscaler
	changeAt(t, src, maxSteps, form{"kind": "add", "count": "2", "cpus": "1", "memory": "1G"})
	expectRestored(t, src)
}

// Release 7eaade2a made this link: it scales web to 7, and lets node3 fail. The metrics are what it showed.
func TestAReleasedLinkOpens(t *testing.T) {
	s := newServer(t, 1)
	id, err := s.openLink(t.Context(), "nodes=3&changes=eJxkzDEKAjEQQNG7_HoaFRHmKmIRsxMMxl2ZrFosc3dJZWH1q__OG6ms5uhuL5T"+
		"FH-jGvc4TSs-pGYLbs9WcOsoJoZu_azaUj10Jobj1G7r6y0J-4PEPLKk2hHmZxj1yIOLyDQAA__8QOipi", "")
	must(t, err)
	m, running := s.source(id).at(maxSteps), map[string]int{}
	for task := range m.snap.Tasks() {
		if task.Running() {
			running[simulate.NodeName(m.snap, task.NodeID)]++
		}
	}
	expectEqual(t, "the last step and its tasks", fmt.Sprint(m.number, running), "19 map[node1:7 node2:5]")
}

func TestSandboxSaysWhyItHasNoLink(t *testing.T) {
	s := serve(t, Options{SandboxNodes: 1})
	must(t, s.AddRecording(t.Context(), "a.rec", bytes.NewReader(s.record())))
	expectError(t, errors.New(s.source(kindRecording).at(0).copyToSandbox().status.NoLink), "real cluster")

	src := s.source(kindSandbox)
	before := src.at(maxSteps).number
	s.change(form{"kind": "add", "count": fmt.Sprint(maxLinkNodes)})
	expectEqual(t, "the link", src.linkText(), "")
	expectError(t, errors.New(src.status.NoLink), "1000 nodes")
	changeAt(t, src, before, form{"kind": "pack"})
	expectRestored(t, src)
}

func linkWith(events string) string {
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, _ = w.Write([]byte(events))
	_ = w.Close()
	return "nodes=1&changes=" + base64.RawURLEncoding.EncodeToString(packed.Bytes())
}

func TestLinksHaveLimits(t *testing.T) {
	s := newServer(t, 2)
	good := linkWith(`[{"after":1,"form":{"kind":"pack"}}]`)
	one := func(fields string) string { return linkWith(`[{"after":1,"form":{` + fields + `}}]`) }
	for text, want := range map[string]string{
		"":                                 "number of nodes",
		"nodes=1001":                       "number of nodes",
		"nodes=%":                          "damaged",
		"lesson=sandbox&at=0":              "no lesson",
		"lesson=../../go.mod&at=0":         "no lesson",
		good[:len(good)-4]:                 "cut off",
		good + strings.Repeat("A", 10_000): "8000 characters",

		"lesson=" + s.lessons[0].ID + "&at=99999":                                      "another version",
		linkWith("[" + strings.Repeat(" ", 1<<20) + "]"):                               "at most 200 changes",
		linkWith("[{}" + strings.Repeat(",{}", maxLinkEvents) + "]"):                   "at most 200 changes",
		linkWith(`[{"after":9999}]`):                                                   "another version",
		one(`"kind":"add","count":"1000"`):                                             "1000 nodes",
		one(`"kind":"scale","service":"web","replicas":"100000"`):                      "5000 replicas",
		one(`"kind":"autoscale","service":"web","autoscale":"min=1,max=9000,cpu=0.5"`): "5000 replicas",
		one(`"kind":"fail","node":"node9"`):                                            "change 1",
	} {
		_, err := s.openLink(t.Context(), text, "")
		expectError(t, err, want)
	}
	day := s.source(kindSandbox).at(1).frames
	day = []simulate.Frame{day[0], {Time: day[0].Time.Add(maxLinkSpan + 1)}}
	expectError(t, linkExcess(day, day[0].Snapshot), "24 simulated hours")

	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	_, err := s.openLink(late, good, "")
	expectError(t, err, "takes more than")
	expectEqual(t, "the sandbox after the refusals", s.source(kindSandbox).linkText(), "nodes=2")
}

// Before a change, the steps since the last one are simulated again. That may take as long as they did at first.
func TestAChangeEndsWithItsContext(t *testing.T) {
	src := newServer(t, 1).source(kindSandbox)
	changeAt(t, src, maxSteps, form{"kind": "deploy", "name": "a", "image": "x", "replicas": "1", "behavior": "crash"})
	m, link := src.at(maxSteps), src.linkText()
	c, err := form{"kind": "pack"}.change(m.snap)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	expectError(t, src.apply(ctx, m.number, c), "canceled")
	expectEqual(t, "the link", src.linkText(), link)
}

func FuzzDecodeLink(f *testing.F) {
	f.Add("lesson=a%20b&at=3")
	f.Add(linkWith(`[{"after":1,"form":{"kind":"pack"},"fresh":true}]`))
	f.Fuzz(func(t *testing.T, text string) {
		l, err := decodeLink(text)
		if err != nil {
			return
		}
		if text, err = l.encode(); errors.Is(err, errLinkTooLong) {
			return // JSON's escapes are longer than what they stand for
		}
		again, err := decodeLink(text)
		same := func(a, b event) bool { return reflect.DeepEqual(a, b) }
		if err != nil || again.nodes != l.nodes || again.lesson != l.lesson || again.at != l.at ||
			!slices.EqualFunc(again.events, l.events, same) {
			t.Fatalf("%+v became %+v (%v)", l, again, err)
		}
	})
}

// FuzzRestore begins behind the compression, whose checksum would stop nearly every input.
func FuzzRestore(f *testing.F) {
	for _, fields := range []form{
		{"kind": "fail", "node": "node1"},
		{"kind": "update", "service": "web", "image": "b", "behavior": "unhealthy"},
		{"kind": "deploy", "name": "a", "image": "a", "replicas": "2", "cpus": "1", "label": "a=b", "spread": "a"},
	} {
		events, _ := json.Marshal([]event{{After: 3, Form: fields}})
		f.Add(string(events))
	}
	s := newServer(f, 1)
	f.Fuzz(func(t *testing.T, events string) {
		if src, err := s.restore(t.Context(), linkWith(events), ""); err == nil {
			src.at(math.MaxInt).clusterMap(nil)
		}
	})
}
