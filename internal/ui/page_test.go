//go:build browser

package ui

import (
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func TestPageExplainsAndChangesASandbox(t *testing.T) {
	t.Parallel()
	b := browse(serve(t, Options{SandboxNodes: 5}))
	b.see("#panel", "19 tasks running, 5 nodes up")
	b.checkView("map")

	b.click(".task", "db.2")
	b.see("#panel h2", "Why is db.2 on node5")
	b.see(".callout", "What would have changed it")
	b.see(".ranking .bad", "node.labels.zone")
	b.see(".ranking .tag", "second")
	b.see("[data-result=excluded]", "node3")
	b.checkView("why")

	b.click(".name", "node1")
	b.see("#panel", "are available")
	b.checkView("node")
	b.wait(`new MutationObserver(changes => window.flown ??= changes[0].addedNodes[0].dataset.name)
		.observe(document.getElementById('moves'), {childList: true}); return true`)
	b.click("#panel button", "fails")
	b.wait("return !!window.flown && !document.querySelector('#moves *')")
	b.see("#preview", "would move")
	b.see("[data-state=down] .task", "web.1, leaves")
	b.see("[data-state=ready] .task", "web.1, arrives")
	b.see("#health", "All replicas running")
	b.checkView("whatif")

	b.click("button", "Apply")
	b.see("#health", "1 node down")
	b.see("footer button", "Play")
	b.see(".leaders", "leader: node1no leaderleader: node2")
	b.see("#managers", "behind")
	b.checkView("timeline")

	b.fill("#slider", "0")
	b.see("#health", "No services")
	b.click("button", "Step forward")
	b.see(".chip", "web0/8")
}

func TestPageShowsWhyAnUpdateFails(t *testing.T) {
	t.Parallel()
	b := browse(serve(t, Options{SandboxNodes: 3}))
	b.click(".chip", "web")
	b.click("button", "gets a new image")
	b.fill("[name=image]", "web:2")
	b.fill("[name=behavior]", "unhealthy")
	b.click("button", "Preview")
	b.see("#preview", "would not recover")
	b.click("button", "Apply")
	b.see("#end", "+1 min")
	b.fill("#panel [type=search]", "web:2")
	b.see(".events", "web:2")
	b.click(".chip", "paused")
	b.see("#panel .problem", "unhealthy")
	b.see("#panel", "0 of 4 are up to date")
	b.see(".task", "old version")
	b.see("#panel td", " (old)")
	b.see("#panel td", " (new)")
	b.checkView("service")
	const step = "document.getElementById('slider').valueAsNumber"
	end := evaluate[int](b, "return "+step)
	b.click("#end", "+1 min")
	b.wait("return %s > %d", step, end+1) // the click shows one step, and the others are played
}

// This test runs alone, because only one window has the focus.
func TestPageWorksByKeyboard(t *testing.T) {
	b := browse(serve(t, Options{SandboxNodes: 5}))
	for range 20 {
		if !evaluate[bool](b, "return document.activeElement.matches('.name')") {
			b.press(kb.Tab)
		}
	}
	b.press(kb.ArrowDown + kb.ArrowRight + kb.Enter)
	b.see("#panel h2", "Why is web.2 on node2?")
	b.see(":focus", "web.2")
	b.press("j")
	b.see("#health", "3 replicas missing")
	b.press("k")
	b.see("#health", "All replicas running")
	b.press("/" + kb.Backspace) // unlike a keyboard, chromedp types the character of a key that the page has handled
	b.press("API.3" + kb.Enter)
	b.see("#panel h2", "Why is api.3")
	b.press(kb.Escape)
	b.see("#panel h2", "19 tasks")
}

func TestPageKeepsTextAsText(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 3})
	s.change(form{"kind": "label", "node": "node1", "label": "note=" + markup})
	b := browse(s)
	b.fill("#group-by", "note")
	b.see("#nodes h3", markup)
	b.click("button", "+ Service")
	b.fill("[name=label]", markup)
	b.fill("[name=constraint]", "node.labels.note==other")
	b.fill("[name=replicas]", markup)
	b.click("button", "Preview")
	b.see("[role=alert]", markup)
	b.checkView("form")
	b.fill("[name=replicas]", "2")
	b.click("button", "Preview")
	b.click("button", "Apply")
	b.see(".events", markup)
	b.click(".chip", "shop")
	b.see("dd", markup)
	b.click(".unplaced .task", "shop.1")
	b.see(".ranking", markup)
	b.checkView("waiting")
}

func TestPageTeachesAllLessons(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 1})
	b := browse(s)
	b.click("nav button", "Lessons")
	b.checkView("lessons")
	b.click(".lesson-link", "Four replicas")
	for n, l := range runLessons(t) {
		for i, part := range l.Parts {
			if n+i > 0 {
				b.click("#lesson button", "Next")
			}
			b.see("#lesson h2", part.Question)
			b.see(".position", fmt.Sprintf("Step %d of %[1]d", part.AskAt))
			choice, reply := slices.Index(part.Choices, part.Answer), "Correct."
			if i == 0 {
				choice, reply = (choice+1)%len(part.Choices), "The answer is: "+part.Answer
			}
			b.click(".choices button", part.Choices[choice])
			if i > 0 { // to play them all would take long
				b.see(".choices [aria-pressed=true]", "")
				b.wait("[...document.querySelectorAll('#lesson button')].find(e => /Skip/.test(e.textContent))?.click();" +
					"return true")
			}
			b.see(".explanation", reply)
			if i == 1 {
				b.see("#panel :is(h2, h3)", "")
				b.checkView("lesson" + l.ID)
			}
			b.checkLessonFits(fmt.Sprintf("%s-%d", l.ID, i+1), phone)
		}
	}
	b.click("button", "Continue in a sandbox")
	b.see("#panel", "Simulated machines")
	b.see(".chip", "api20/20") // as the last lesson ends
}

func TestPageOpensARecording(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 5})
	b := browse(s)
	b.wait(`const chosen = new DataTransfer(), chooser = document.getElementById('file');
		chosen.items.add(new File([Uint8Array.from(atob(%q), c => c.charCodeAt(0))], 'monday.rec'));
		chooser.files = chosen.files;
		return chooser.dispatchEvent(new Event('change'))`, base64.StdEncoding.EncodeToString(s.record()))
	b.see("#health", "No services")
	b.click("#end", "To the end")
	b.click(".task", "web.2")
	b.see("#panel .answer", "web.2 went to node2")
	b.click(".chip", "web")
	b.click("button", "is scaled")
	b.see("#preview .answer", "1 replica would start.")
	b.see("#preview", "A recording cannot be changed")
	b.checkView("recording")
	b.click("button", "Apply in a sandbox")
	b.see(".events", "web.9")
	b.see(".chip", "web9/9")
}

func TestPageChangesALiveClusterAfterAConfirmation(t *testing.T) {
	t.Parallel()
	manager := newFakeManager(t)
	b := browse(manager.serve(t, true))
	b.see(".used", "3 of 8 GiB used")
	b.click(".chip", "db")
	b.see("#logs", "db.1 | GET "+markup)
	b.checkView("live")

	index := manager.cluster.latest().Index()
	b.click(".name", "node5")
	b.click("#panel button", "is drained")
	b.click("button", "Apply…")
	b.see("dialog", "node5 is drained")
	b.checkView("confirm")
	b.click("dialog button", "Cancel")
	b.click("button", "Apply…")
	expectEqual(t, "the log index before the confirmation", manager.cluster.latest().Index(), index)
	b.click("dialog button", "Change the cluster")
	b.see(".events", "drain")
	b.see("[data-state=drained]:not(:has(.task))", "node5")
	b.see("#end", "● Live")

	b = browse(manager.serve(t, false))
	b.click(".name", "node5")
	b.click("#panel button", "is activated")
	b.see("#preview:not(:has(.primary))", "--allow-changes")
}

func TestPageShowsLargeClusters(t *testing.T) {
	t.Parallel()
	b := browse(serveThousandTasks(t))
	b.wait("return document.querySelectorAll('.node .task').length === 1000")
	b.checkView("100-nodes")

	b = browse(serve(t, Options{SandboxNodes: 10_000}))
	b.checkView("10000-nodes")
	b.fill("#group-by", "zone")
	b.click(".group", "zone=b")
	b.click(".group", "node2 – node599")
	b.click(".task", "web.2,")
	b.see("#panel h2", "Why is web.2 on node2?")
	b.fill("#panel input", "node9999")
	b.see(".ranking", "node9999")
}

func serveThousandTasks(t testing.TB) *site {
	s := serve(t, Options{SandboxNodes: 100})
	s.change(form{"kind": "deploy", "name": "shop", "image": "shop:1", "replicas": "620"})
	return s
}

// BenchmarkPageFrames plays the failures of six nodes among 1,000 tasks and counts the frames that Chromium draws. Its
// peer is an empty page with one moving square, for the same time: what that drops is due to the machine.
func BenchmarkPageFrames(bench *testing.B) {
	s := serveThousandTasks(bench)
	first := s.source(kindSandbox).at(maxSteps).number
	for n := range 6 {
		s.change(form{"kind": "fail", "node": fmt.Sprint("node", 10+n)})
	}
	b := browse(s)
	var page, peer frameCount
	for bench.Loop() {
		b.fill("#speed", "1")
		b.click("nav button", "Timeline")
		b.fill("#slider", fmt.Sprint(first))
		b.see("#health", "All replicas running")
		b.click("footer button", "Play")
		b.see("footer button", "Pause") // the player may be drawn a frame after the map
		page.measure(b, "const button = document.querySelector('[aria-label=Pause]')", "button.ariaLabel === 'Pause'")
	}
	b.do(chromedp.Navigate("data:text/html,<div style='width:12px;height:12px;background:blue'></div>"))
	peer.measure(b, fmt.Sprintf("const move = document.querySelector('div').animate({translate: '900px'}, %f)",
		page.milliseconds), "move.playState === 'running'")
	page.report(bench, "")
	peer.report(bench, "empty-")
}

type frameCount struct{ frames, dropped, milliseconds float64 }

// measure runs a script, and then counts frames while a condition holds.
func (c *frameCount) measure(b *tab, script, condition string) {
	for _, gap := range evaluate[[]float64](b, script+`;
		const times = [];
		while (`+condition+`) times.push(await new Promise(requestAnimationFrame));
		return times.slice(1).map((time, i) => time - times[i])`) {
		c.frames, c.milliseconds = c.frames+1, c.milliseconds+gap
		c.dropped += float64(max(0, int(gap*60/1000+0.5)-1))
	}
}

func (c *frameCount) report(bench *testing.B, prefix string) {
	bench.ReportMetric(1000*c.frames/c.milliseconds, prefix+"frames/s")
	bench.ReportMetric(c.frames, prefix+"frames")
	bench.ReportMetric(c.dropped, prefix+"dropped")
}
