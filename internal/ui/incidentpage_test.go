//go:build browser

package ui

import "testing"

func TestPageServesInAnIncident(t *testing.T) {
	t.Parallel()
	_, s := serveIncident(t)
	b := browse(s)
	b.see("#problems li", "is down")
	b.see("#problems li", markup+": the CPUs are saturated")
	b.see(".used.full", "3.9 of 4 CPU used")
	b.see(".used", "CPU usage unknown")
	b.see("#load", "on 3 of 5 nodes")
	b.see("#notify", "Failure notifications are on")
	b.checkView("incident")

	b.click("#problems button", "web")
	b.see("#verdict", "hit their CPU limit")
	b.see("#autoscale", "At its maximum")
	b.see(".chart figcaption", "limit 2 cores")
	b.see("#charts", "web scaled from 8 to 12")
	b.see("#charts", "The last sample is 1 s old.")
	b.wait(`return document.querySelector('.chart .value').getAttribute('d').match(/M/g).length === 2 &&
		document.querySelector('.chart .scale').getAttribute('d') !== ''`)
	b.checkView("service-charts")
	b.wait(`const chart = document.querySelector('.chart svg'), box = chart.getBoundingClientRect();
		return chart.dispatchEvent(new PointerEvent('pointermove', {clientX: box.left + box.width * 110 / 300}))`)
	b.see(".chart figcaption", "CPU unknown") // in the gap

	b.click(".task", "db.1")
	b.see("#logs", "GET "+markup)
	b.fill("#log-search", "<IMG src=x onerror=alert(")
	b.see("#logs mark", "<img src=x onerror=alert(")
	b.see("#log-count", "1 of the last 2 lines")
	b.see(".chart", "Memory")
	b.checkView("replica")

	b.click(".name", "node2")
	b.see(".chart", "Free disk 40 GiB")
	b.see(".volume", "moving to node4")
	b.checkView("node-charts")

	b.click("nav button", "Volumes")
	b.see(".place", "used by db")
	b.see(".place", "node5 (down)")
	b.see("[data-state=spare]", markup)
	b.see("[data-state=outdated]", "moved to node2 3 hours ago")
	b.checkView("volumes")
	b.fill("#slider", "0")
	b.see("#panel", "No node reports a named volume.")
}
