package strategy_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
)

const shop = `
nodes: {count: 3, labels: {zone: [a, b]}, resources: {gpu: 2}}
stack:
  services:
    db: {image: db}
    web:
      image: web
      depends_on: [db]
      labels: {tier: front}
      deploy:
        replicas: 4
        labels: {team: shop}
        resources: {limits: {cpus: "1.5"}, reservations: {cpus: "0.5", memory: 1G}}
`

func play(t testing.TB, world, source string) (*scenario.Result, error) {
	t.Helper()
	s, err := scenario.Parse("test", []byte(world))
	if err != nil {
		t.Fatal(err)
	}
	script, err := strategy.Compile("mine.star", []byte(source))
	if err != nil {
		return nil, err
	}
	return s.Run(t.Context(), scenario.RunOptions{Script: script})
}

func body(lines string) string {
	return "def score(task, node, nodes):\n    " + strings.ReplaceAll(lines, "\n", "\n    ") + "\n"
}

func tasksPerNode(r *scenario.Result) string {
	var counts []int
	for _, n := range r.Nodes {
		counts = append(counts, n.Tasks)
	}
	return fmt.Sprint(counts)
}

func TestPlacement(t *testing.T) {
	for source, want := range map[string]string{
		body("return -node.service_tasks * 100 - node.tasks"): "[2 2 1]",
		body("return 0"):          "[2 2 1]",
		body("return node.tasks"): "[5 0 0]",
		body("return None"):       "[0 0 0]",
		body(`return None if node.labels["zone"] == "a" else 1`):                         "[0 5 0]",
		body(`return (node.name != "node1", -node.tasks)`):                               "[0 3 2]",
		body(`return (1 << 70) + int(node.name[4:])`):                                    "[0 0 5]",
		body(`return -sum([n.tasks for n in nodes if n.labels == node.labels])`):         "[2 2 1]",
		body(`return 0 if task.service == "db" or "db" not in node.services else -1`):    "[1 2 2]",
		body(`return 0 if task.service == "web" or "web" in node.services else None`):    "[2 2 1]",
		body("a = []\nb = a\nb += [1]\nb *= 2\nreturn node.tasks if a == [1] else None"): "[5 0 0]",
		"\ufeffdef score(task, node):\r\n\tx = 1\r\n\treturn node.tasks\r\n":             "[5 0 0]",
	} {
		r, err := play(t, shop, source)
		if err != nil {
			t.Errorf("%s: %v", source, err)
		} else if got := tasksPerNode(r); got != want {
			t.Errorf("%s: the nodes have %s tasks, want %s", source, got, want)
		}
	}
}

func TestMistakes(t *testing.T) {
	for source, want := range map[string]string{
		"":                             "mine.star: there is no function score",
		"def score(node): return 1":    "mine.star, line 1: score must take",
		"x = 1\ndef score(task, node)": "mine.star, line 2: got",
		"load('a.star', 'b')":          "mine.star, line 1: a strategy cannot load",
		strings.Repeat("#", 40_000):    "at most 32 KiB",
		body("return taks"):            "mine.star, line 2: undefined: taks",
		body("return node.task"):       "line 2, for a task of db on node1: node has no .task field or method (did you",
		body("x = 1\nreturn x / (2 - node.service_tasks)"): "line 3, for a task of web on node2: floating-point division",
		body("return 1 + 'a'"):                             "unknown binary op: int + string",
		body("return node.name"):                           "a value of type string",
		body("return (1, None)"):                           "a value of type NoneType",
		body("return float('nan')"):                        "returned nan",
		body("node.labels['a'] = 1"):                       "frozen",
		"seen = []\n" + body("seen.append(1)"):             "line 3, for a task of db on node1: append: cannot append to frozen",
		body("return " + strings.Repeat("-", 500) + "1"):   "nested too deeply",
	} {
		_, err := play(t, shop, source)
		if _, ok := errors.AsType[*strategy.Error](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", source, err, want)
		}
	}
}

func TestGreedyScriptsAreStopped(t *testing.T) {
	const nested = "t = (1,)\nfor i in range(60):\n    t = (t, t)\n"
	const long = "s = 'x' * 100000\n"
	sources := []string{
		"while True: pass",
		"def make():\n    " + strings.ReplaceAll(nested, "\n", "\n    ") + "return lambda: t\nf = make()",
		nested,
	}
	for _, lines := range []string{
		"while True: pass", "for i in range(1000000000): pass", "'x' * 1000000000", "1000000000 * b'x'",
		"[0] * 1000000000", "x = [0]\nx *= 1000000000", "list(range(1000000000))", "max(*range(1000000000))",
		"s = 'x'\nwhile True: s += s", "s = [1]\nwhile True: s += s", "s = [1]\nwhile True: s.extend(s)",
		"n = 3\nwhile True: n = n * n", "n = 3\nwhile True: n <<= 500", "[{} for i in range(1000000000)]",
		"x = []\nx += range(1000000000)", "x = []\nx.append(x)\nstr(x)", "sum(range(1000000000))",
		long + "s.replace('x', s)", long + "s.join(['a'] * 10000)", long + "getattr(s, 'replace')('x', s)",
		long + "('{0}' * 10000).format(s)", long + "('%(a)s' * 10000) % {'a': s}",
		long + "[s[::-1] for i in range(100000)]", long + "[s.upper() for i in range(100000)]",
		long + "sorted(['x'] * 10000, key=s.split)", long + "e = s.codepoints()\n[list(e) for i in range(10000)]",
		nested + "str(t)", nested + "{t: 1}", nested + "{}[t]", nested + "t in {}", nested + "print(t)",
	} {
		sources = append(sources, body(lines))
	}
	for _, source := range sources {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := play(t, shop, source)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "stopped after") {
			t.Errorf("%s: got %v, want it stopped", source, err)
		}
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 200 {
			t.Errorf("%s: took %d MiB", source, used)
		}
	}
}
