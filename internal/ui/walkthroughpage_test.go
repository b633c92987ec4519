//go:build browser

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/miniswarm/miniswarm/internal/study/walkthrough"
)

type screen struct{ width, height int64 }

var laptop, phone = screen{1366, 768}, screen{390, 844}

// checkLessonFits checks that a screen shows the lesson's answer and all nodes without scrolling the page.
func (b *tab) checkLessonFits(name string, screens ...screen) {
	b.t.Helper()
	for _, s := range screens {
		b.do(chromedp.EmulateViewport(s.width, s.height))
		b.wait("return innerWidth === %d && document.getAnimations().length === 0", s.width)
		if *screenshots != "" {
			picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
			must(b.t, err)
			must(b.t, os.WriteFile(filepath.Join(*screenshots, fmt.Sprintf("%s-%d.png", name, s.width)), picture, 0o644))
		}
		hidden := evaluate[string](b, `
			const box = selector => document.querySelector(selector).getBoundingClientRect();
			const end = innerHeight - box('footer').height;
			return [
				box('#lesson').top < 0 && 'the start of the lesson',
				box('#nodes').bottom > end && 'some nodes',
				document.documentElement.scrollWidth > innerWidth && 'the right edge',
			].filter(Boolean).join(', ')`)
		if hidden != "" {
			b.t.Errorf("%s at %v does not show %s", name, s, hidden)
		}
	}
	b.do(chromedp.EmulateViewport(laptop.width, laptop.height))
}

// seeStep waits until the text and the map show a step of a walkthrough.
func (b *tab) seeStep(step walkthrough.Step) {
	b.t.Helper()
	b.see("#lesson h2", step.Title)
	b.see("#lesson code", step.Source)
	running, placed := 0, 0
	for t := range step.Frame.Snapshot.Tasks() {
		if t.Wanted() && t.NodeID != "" {
			if placed++; t.Running() {
				running++
			}
		}
	}
	b.wait(`const count = selector => document.querySelectorAll(selector).length;
		return count('.node .task.running') === %d && count('.node .task:is(.running, .starting)') === %d &&
			count('.node:not([data-state=ready])') === %d`, running, placed, len(step.Frame.Silent))
	for node, note := range step.Notes {
		text := note.Title
		for _, item := range note.Items {
			text += item.Text
		}
		b.see(fmt.Sprintf("[data-hostname=%s] .note", node), text)
	}
}

func TestPageFollowsScaling(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 1})
	steps, err := walkthrough.All[0].Run()
	must(t, err)
	b := openTab(s, "")
	b.click("button", "Start the first lesson")
	for i, step := range steps {
		if i == 1 {
			b.click("#next", "")
		} else if i > 1 {
			b.press("\r") // the button keeps the focus
		}
		b.seeStep(step)
		b.wait("return location.hash === '#scale&step=%d'", i+1)
		b.checkLessonFits(fmt.Sprintf("scale-%02d", i+1), laptop, phone)
	}
	b.wait("return document.querySelector('#side nav').textContent === 'DetailsLessons'")
	b.press("j")
	b.seeStep(steps[len(steps)-2])
	b.click(".task", "prime.7")
	b.see("#states", "Desired state: running · observed state: starting")
	b.see("#walk", "node2 got 3, node3 got 3, node1 got 2")
	b.wait("return !document.querySelector('.ranking').textContent.includes('data-plane')")
	b.checkView("scale-why")

	b = openTab(s, fmt.Sprintf("#scale&step=%d", len(steps)+5))
	b.seeStep(steps[len(steps)-1])
	b.click("button", "Next lesson")
	b.see("#lesson", "A request finds a replica")

	openTab(s, "#Scale&step=8").seeStep(steps[7])
	openTab(s, "#scael&step=8").see("[role=alert]", `no lesson or open view "scael"`)
}

func TestPageFollowsARequest(t *testing.T) {
	t.Parallel()
	steps, err := walkthrough.All[1].Run()
	must(t, err)
	b := openTab(serve(t, Options{SandboxNodes: 1}), "#request")
	// seeWay waits until the arrows are those of a way, and each begins at its box.
	seeWay := func(entry string, way walkthrough.Way) {
		t.Helper()
		there := []string{"client"}
		if entry == walkthrough.Balancer {
			there = append(there, entry)
		}
		back := slices.Clone(there)
		slices.Reverse(back)
		var arrows []string
		add := func(kind string, hops []string) {
			for i := 1; i < len(hops); i++ {
				arrows = append(arrows, fmt.Sprintf("line %s %s>%s", kind, hops[i-1], hops[i]))
			}
		}
		if way.Task == "" {
			add("lost", slices.Concat(there, way.There))
			b.see("#request", "No reply")
		} else {
			add("there", slices.Concat(there, way.There))
			add("back", slices.Concat(way.Back, back))
			b.see("#request", way.Task+" answers")
		}
		b.wait(`const touches = (arrow, name, length) => {
				const box = document.querySelector('[data-sender="'+name+'"], [data-hostname="'+name+'"]')
					.getBoundingClientRect();
				const {x, y} = arrow.getPointAtLength(length).matrixTransform(arrow.getScreenCTM());
				return x > box.left && x < box.right && y > box.top - 1 && y < box.bottom + 1;
			};
			return [...document.querySelectorAll('#way .line')]
				.filter(e => touches(e, e.dataset.from, 0) && touches(e, e.dataset.to, e.getTotalLength()))
				.map(e => e.classList + ' ' + e.dataset.from + '>' + e.dataset.to).join() === %q`,
			strings.Join(arrows, ","))
	}
	for i, step := range steps {
		b.seeStep(step)
		isFirst := func(e walkthrough.Entry) bool { return e.Name == step.Entry }
		first := step.Entries[slices.IndexFunc(step.Entries, isFirst)]
		seeWay(first.Name, first.Ways[0])
		b.checkLessonFits(fmt.Sprintf("request-%d", i+1), laptop, phone)
		for _, entry := range step.Entries {
			ways := entry.Ways
			if entry.Name == first.Name { // it has had a request
				ways = slices.Concat(ways[1:], ways[:1])
			}
			for _, way := range ways {
				b.click(".choices button", entry.Name)
				seeWay(entry.Name, way)
			}
		}
		b.press("l")
	}
	b.click("button", "Continue in a sandbox")
	b.see("#panel", "Simulated machines")
	b.see("[data-state=down]", "node3")
	b.wait("return !document.querySelector('#way path, .note')")
}
