//go:build browser

package ui

import "testing"

func TestPageShowsStacks(t *testing.T) {
	t.Parallel()
	b := browse(newFakeManager(t).serve(t, false))
	b.click("nav button", "Stacks")
	b.see("[data-release='2']", "service shop_web: "+markup)
	b.see("[data-release='3']", "rollback to 1")
	b.see(".stack", "Its history begins")
	b.see("[data-image]", "kept for a rollback")
	b.see("[data-image] .warn", "on 1 of 3 managers")
	b.checkView("stacks")
	b.click(".stack button", "web")
	b.see("#panel h2", "web")
}
