package scenario

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/scheduler"
)

func run(t testing.TB, text string, opts RunOptions) (*Result, error) {
	s, err := Parse("test.yml", []byte(text))
	if err != nil {
		return nil, err
	}
	return s.Run(t.Context(), opts)
}

// fingerprint returns everything that a result says, and the whole cluster at its end.
func fingerprint(t *testing.T, r *Result) string {
	t.Helper()
	text, err := json.Marshal(r)
	digest, err2 := r.Last.Snapshot.Digest()
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	return string(text) + digest
}

func TestScenariosGiveTheirAnswersEveryTime(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.yml")
	for _, file := range append(files, "../../../examples/scenarios/zone-fails.yml") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			s, err := Load(file)
			if err != nil {
				t.Fatal(err)
			}
			prints := make(map[string]bool)
			for range 3 {
				r, err := s.Run(t.Context(), RunOptions{})
				if err != nil {
					t.Fatal(err)
				}
				if r.Err() != nil || !r.Settled {
					for _, e := range r.Timeline {
						t.Log(e.Seconds, e.Text)
					}
					t.Fatalf("settled: %t; %v", r.Settled, r.Err())
				}
				prints[fingerprint(t, r)] = true
			}
			if len(prints) != 1 {
				t.Error("equal runs differ")
			}
		})
	}
}

const sixReplicas = `stack:
  services: {web: {image: web, deploy: {replicas: 6, resources: {reservations: {cpus: "1"}}}}}
`

func TestFigures(t *testing.T) {
	for strategy, want := range map[scheduler.Strategy]simulate.Figures{
		scheduler.Spread: {
			Running: 6, Nodes: 3, NodesInUse: 3, NodesNeeded: 2, FewestTasks: 2, MostTasks: 2, Evenness: 1,
			Moved: 2, MostLost: 2, RepairSeconds: 4,
		},
		scheduler.Pack: {
			Running: 6, Nodes: 3, NodesInUse: 2, NodesNeeded: 2, MostTasks: 4, Evenness: 0.6,
			Moved: 4, MostLost: 4, RepairSeconds: 4,
		},
	} {
		r, err := run(t, sixReplicas+"nodes: 4", RunOptions{Strategy: strategy, Then: Event{Fail: Names{"node1"}}})
		if err != nil {
			t.Fatal(err)
		}
		if r.Figures != want || len(r.Moves) != want.Moved {
			t.Errorf("%s: moves %v\n got %+v\nwant %+v", strategy, r.Moves, r.Figures, want)
		}
	}
	r, err := run(t, sixReplicas+"nodes: 2\nevents: {at: 5, drain: node2}", RunOptions{})
	if err != nil || r.Figures.Unrepaired != 2 || r.Figures.Waiting != 2 || !r.Settled {
		t.Errorf("a drain without room: %+v, %v", r, err)
	}
}

func TestSpellingsMeanTheSame(t *testing.T) {
	const clean = sixReplicas + "nodes: [{count: 4, memory: 2G}]\nevents: [{at: 1m30s, remove_node: [node4]}]\n"
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clean)
	want := ""
	for _, text := range []string{
		clean, utf16, "\ufeff" + strings.ReplaceAll(clean, "\n", "\r\n"),
		sixReplicas + "Nodes: {count: '4', memory: 2048 MiB}\nevents: {at: 90, remove-node: node4}",
		sixReplicas + "x-a: &a {memory: 2Gi}\nnodes: {<<: *a, count: 4}\nevents: {at: 1M 30S, remove_node: node4}",
	} {
		r, err := run(t, text, RunOptions{})
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if want == "" {
			want = fingerprint(t, r)
		} else if fingerprint(t, r) != want {
			t.Errorf("%q gives another result", text)
		}
	}
}

var mistakes = map[string]string{
	"":                                    "it is empty",
	"title: x":                            "has no nodes",
	"services: {}":                        "with -c",
	"nodes: 0":                            "from 1 to 10000",
	"nodes: [6000, 6000]":                 "at most 10000 nodes",
	"nodes: 2.5":                          "whole number",
	"nodes: {memory: 8}":                  "with a unit",
	"nodes: {cpus: NaN}":                  "invalid CPUs",
	"nodes: [1, role: master]":            `entry 2 of "nodes": unknown role "master"`,
	"nodes: [name: a, name: a]":           "there is a node a already",
	"nodes: 1\nstrategy: best":            "spread, even or pack",
	"nodes: 1\nevents: [{fial: a}]":       `line 2: unknown key "fial"`,
	"nodes: 1\nevents: [{at: -1s}]":       "invalid time",
	"nodes: 1\nevents: [{at: 1s}]":        "event 1: no action",
	"nodes: 2\nevents: {at: 3, fail: vm}": `at 3s: no node matches "vm"; the cluster has node1, node2`,
	"nodes: 1\nevents: {demote: node1}":   "too few reachable managers",
	"nodes: 1\nevents: {tasks: {do: x}}":  "use obey",
	"nodes: 1\nquestions: {ask: why}":     "exactly one of",
	"nodes: 1\nquestions: {where: web}":   `cannot explain the placement of "web"`,
	"nodes: 1\nstack: compose.yml":        "cannot read compose.yml",

	"nodes: 3\nevents:\n\t- {at: 1}": "line 3: found character that cannot start any token: indent with spaces",
	"title:\u00a0a\nnodes: 1":        "replace the no-break space",

	"nodes: 1\nx-a: " + strings.Repeat("[", 200) + strings.Repeat("]", 200): "line 2: values are nested deeper",

	"x-a: &a " + strings.Repeat("y", 50_000) + "\nx-b: [" + strings.Repeat("*a,", 1000) + "]": "line 2: too large",

	sixReplicas + "nodes: {count: 500, memory: 64G}\nevents: {scale: {web: 600000}}": "at most 500000 tasks",

	"nodes: 1\nstack: {services: {a: {imag: a}}}":            "the stack from line 2",
	"nodes: 2\nevents: [fail: leader, drain: node2]":         "has no leader",
	sixReplicas + "nodes: 1\nevents: {scale: {web: 600000}}": "too many tasks",
	sixReplicas + "nodes: 1\nevents: {rollback: web}":        "does not have a previous spec",
}

func TestSpreadNamesTheNodes(t *testing.T) {
	r, err := run(t, sixReplicas+"nodes: 2\nquestions: {spread: web}", RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := r.Answers[0].Why, "Running tasks by node: node1 has 3, node2 has 3."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for text, want := range mistakes {
		if _, err := run(t, text, RunOptions{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestRefusedWhatIfNamesNoTime(t *testing.T) {
	_, err := run(t, "nodes: 2", RunOptions{Then: Event{Fail: Names{"vm"}}})
	if err == nil || !strings.HasPrefix(err.Error(), `no node matches "vm"`) {
		t.Errorf("got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	for text := range mistakes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Parse("test.yml", []byte(text)); err != nil && !strings.HasPrefix(err.Error(), "test.yml: ") {
			t.Errorf("the error does not name the file: %v", err)
		}
	})
}

// BenchmarkZoneFails places ten replicas for each node, and repairs the loss of a tenth of the nodes.
func BenchmarkZoneFails(b *testing.B) {
	for _, nodes := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			text := strings.Replace(sixReplicas, "6", fmt.Sprint(10*nodes), 1) + fmt.Sprintf(`subnet_size: 14
nodes: {count: %d, cpus: 16, labels: {zone: [a, b, c, d, e, f, g, h, i, j]}}
events: {at: 10s, fail: zone=j}`, nodes)
			for b.Loop() {
				if r, err := run(b, text, RunOptions{}); err != nil || r.Figures.Moved != nodes {
					b.Fatal("the replicas of the zone have not moved: ", err)
				}
			}
		})
	}
}
