//go:build browser

package ui

import "testing"

func TestPageShowsTrafficAndChangesItWithASlider(t *testing.T) {
	t.Parallel()
	s := serve(t, Options{SandboxNodes: 6})
	b := browse(s)
	b.click("button", "Generate load")
	b.see("#preview", "would serve")
	b.click("button", "Apply")
	b.see("#verdict", "Diagnosis: idle")
	b.see("footer button", "Play")
	b.see(".task.loaded", "% busy")
	b.see(".chart", "Responses/s")

	// Three positions in one gesture are one change.
	b.wait(`const e = document.querySelector('#traffic input');
		for (const position of [20, 27, 25]) {
			e.value = position;
			e.dispatchEvent(new Event('input'));
			e.dispatchEvent(new Event('change'));
		}
		return true`)
	b.see(".flow", "10,000users")
	b.see(".flow", "nodes-full")
	b.see("footer button", "Play")
	b.see(".task.full", "100% busy")
	b.checkView("traffic")
	changes := 0
	for _, f := range s.source(kindSandbox).at(maxSteps).frames {
		changes += len(f.Notes)
	}
	expectEqual(t, "changes of the load", changes, 2)
}
