//go:build browser

package ui

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

func siteRunsAStrategy(t *testing.T, dir string) {
	binary, s := serve(t, Options{SandboxNodes: 1}), serveFiles(t, dir, nil)
	b := openTab(s, "")
	b.click("button", "Write a strategy")
	b.see(".entrant", "pack")
	b.checkView("challenge")
	run := func(script string) {
		b.fill("#script", script)
		b.click("#run", "Run")
	}
	run("def score(task, node):\n    fail('" + markup + "')")
	b.see(".mistake", "line 2, for a task of web on node1: fail: "+markup)
	b.see(".lines .bad", "2")
	b.checkView("challenge-mistake")
	run("def score(task, node):\n    text = 'x'\n    while True:\n        text += text")
	b.see(".mistake", "line 4, for a task of web on node1: stopped")

	run("def score(task, node):\n    return (node.tasks, -node.cpus)")
	b.see("#strategy [role=status]", "Not yet. On seed")
	run(binary.challenges[0].Solution + "# " + markup)
	b.see("#strategy [role=status]", "Solved.")
	b.fill("#figure", "tasks without a node")
	b.see(".entrant", "Attempt 20always")
	b.fill("#figure", "Machines in use")
	b.click(".task", "web.2")
	b.see(".ranking .chosen", "(1, 8.0, -")
	b.click("button", "Show a good solution")
	b.see(".entrant", "Solution")
	b.checkView("challenge-solved")
	b.fill("#script", lastNodeFirst)
	b.wait("return !document.querySelector('#strategy [role=status]').textContent.includes('Solved')")

	for _, c := range binary.challenges {
		request, err := json.Marshal(form{"script": c.Solution})
		must(t, err)
		got := evaluate[string](b, fmt.Sprintf(`const {post} = await import(new URL('api.js', location));
			return JSON.stringify(await post('challenges/%s', {}, %s))`, c.ID, request))
		want := call[json.RawMessage](binary, "challenges/"+c.ID, form{"script": c.Solution})
		expectEqual(t, c.ID+" on the site", canonical(t, []byte(got)), canonical(t, want))
	}
}

// doItToTheEnd makes the previewed change, and goes to its last step, unless the page has already played that far.
func (b *tab) doItToTheEnd() {
	b.t.Helper()
	b.click("button", "Apply")
	b.wait("return !document.querySelector('#preview')")
	b.wait("const end = document.querySelector('#end'); end.click(); return end.disabled")
}

func TestPageRunsTheScriptOfALinkAfterAClick(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 1})
	link := "#nodes=5&script=" + url.QueryEscape(lastNodeFirst)
	b := openTab(s, link)
	b.see("#strategy", `until you choose "Run"`)
	b.click(".task", "web.1")
	b.see("#panel h2", "Why is web.1 on node1?")
	b.wait("return location.hash === %q", link)

	b.click("#run", "Run")
	b.see("#strategy", "The map shows your strategy")
	b.click(".name", "node5")
	b.click("#panel button", "fails")
	b.doItToTheEnd()
	b.see("#health", "1 node down")
	b.click("button", "Copy link")
	b.see("#shared", "link")
	link, _ = strings.CutPrefix(evaluate[string](b, "return document.querySelector('#shared input').value"), s.url)

	b = openTab(serve(t, Options{SandboxNodes: 1}), link)
	b.see("#health", "1 node down")
	b.see("#strategy", `until you choose "Run"`)
	b.click("#run", "Run")
	b.see("#strategy", "The map shows your strategy")
	b.see("#health", "1 node down")
	b.click("[data-state=ready] .task", "web.1")
	b.see("#panel .answer", "the highest score")
	b.see(".entrant", "Attempt 1")
	b.checkView("strategy")
}

func TestPageKeepsAScriptThroughChanges(t *testing.T) {
	t.Parallel()
	script := "def score(task, node):\n    return len(node.labels['zone'])\n"
	b := openTab(serve(t, Options{SandboxNodes: 1}), "#nodes=5&script="+url.QueryEscape(script)+"&step=3")
	b.see(".entrant", "pack")
	b.click("#run", "Run")
	b.see(".entrant", "Attempt 1")
	b.wait("return (await import(new URL('state.js', location))).state.step === 3")
	b.click("#end", "To the end")
	change := func(kind string) {
		b.click("button", "What if?")
		b.fill("[name=kind]", kind)
		b.click("button", "Preview")
		b.doItToTheEnd()
	}
	change("add")
	change("deploy")
	b.see(".mistake", `key "zone" not in dict`)
	b.see(".lines .bad", "2")
	b.fill("#script", script+"# edited")
	change("pack")
	b.see(".caption", `the strategy from "What if?"`)
	b.wait("return location.hash.endsWith('edited')")
}

func TestPageKeepsAnEditOverAReload(t *testing.T) {
	t.Parallel()
	b := openTab(serve(t, Options{SandboxNodes: 1}), "#nodes=5&script=")
	b.see(".entrant", "pack")
	entries := evaluate[int](b, "return history.length")
	b.click("#script", "")
	for _, word := range []string{"not", "run"} { // the cursor stays in the editor
		b.press(word)
		b.wait("return location.hash.endsWith(%q)", word)
	}
	expectEqual(t, "entries for the back button", evaluate[int](b, "return history.length"), entries+1)
	b.do(chromedp.Reload())
	b.wait("return document.querySelector('#script')?.value === 'notrun'")
}
