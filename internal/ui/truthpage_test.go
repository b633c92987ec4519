//go:build browser

package ui

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// These tests check that what is on screen is so. Those that need no live cluster also run on the static site.

func siteTellsTheTruth(t *testing.T, dir string) {
	b := openTab(serveFiles(t, dir, nil), "#request")
	b.checkPreviews()
	b.checkGapInARecording()
	b.checkAddressOfALesson()
	b.checkAddressOfAnEditor()
}

func TestPagePreviewsTheResult(t *testing.T) {
	t.Parallel()
	openTab(serve(t, Options{SandboxNodes: 1}), "#request").checkPreviews()
}

func TestPageMarksAGapInARecording(t *testing.T) {
	t.Parallel()
	browse(serve(t, Options{SandboxNodes: 1})).checkGapInARecording()
}

func TestPageKeepsALessonInItsAddress(t *testing.T) {
	t.Parallel()
	browse(serve(t, Options{SandboxNodes: 1})).checkAddressOfALesson()
}

func TestPageKeepsAnEditorInItsAddress(t *testing.T) {
	t.Parallel()
	browse(serve(t, Options{SandboxNodes: 1})).checkAddressOfAnEditor()
}

func (b *tab) goTo(fragment string) {
	b.t.Helper()
	b.wait("location.hash = %q; return true", fragment)
}

// picture saves what a laptop and a small phone show, if pictures are wanted.
func (b *tab) picture(name string) {
	if *screenshots == "" {
		return
	}
	for suffix, s := range map[string]screen{"-1280.png": {1280, 800}, "-390.png": {390, 720}} {
		b.do(chromedp.EmulateViewport(s.width, s.height))
		b.wait("scrollTo(0, 0); return innerWidth === %d && document.getAnimations().length === 0", s.width)
		picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		must(b.t, err)
		must(b.t, os.WriteFile(filepath.Join(*screenshots, name+suffix), picture, 0o644))
	}
	b.do(chromedp.EmulateViewport(1280, 760))
}

func (b *tab) checkPreviews() {
	b.goTo("request&step=2")
	b.see("#request", "client → node4")
	b.click(".name", "node2")
	b.click("#panel button", "fails")
	b.see("[data-state=down]", "node2")
	b.wait("return !document.querySelector('#way path, .note, #request, .choices')")
	b.picture("preview-request")
	b.click(".notice button", "Close")
	b.see("#request", "client → node4")

	b.goTo("scale&step=3")
	b.see("[data-state=silent]", "node1")
	b.click(".name", "node3")
	b.click("#panel button", "fails")
	b.see("#preview", "no majority")
	b.see("[data-state=silent]", "node1")
	b.see("[data-state=silent]", "node3")
	b.picture("preview-majority")

	b.click("button", "Apply in a sandbox")
	b.see("#health", "no leader")
	b.goTo("nodes=3")
	b.see("#health", "All replicas running")
	b.click("button", "+ Service")
	b.fill("[name=label]", "zone==c")
	b.click("button", "Preview")
	b.see("#preview .problem", "you may mean zone=c")
}

func (b *tab) checkGapInARecording() {
	s := serve(b.t, Options{SandboxNodes: 1})
	sandbox := s.source(kindSandbox)
	back := sandbox.at(maxSteps).frame()
	back.Before, back.Changes, back.Decisions = back.Snapshot, nil, nil
	gap := back
	gap.Managers = nil
	sandbox.add(gap)
	sandbox.add(back)
	b.wait(`const chosen = new DataTransfer(), chooser = document.getElementById('file');
		chosen.items.add(new File([Uint8Array.from(atob(%q), c => c.charCodeAt(0))], 'monday.rec'));
		chooser.files = chosen.files;
		return chooser.dispatchEvent(new Event('change'))`, base64.StdEncoding.EncodeToString(s.record()))
	b.see(".leaders", "leader: node1no leader reachableleader: node1")
}

func (b *tab) checkAddressOfALesson() {
	l := runLessons(b.t)[0]
	b.goTo(l.ID)
	b.click(".choices button", l.Parts[0].Answer)
	b.click("#lesson button", "Next question")
	b.see("#lesson", "question 2 of")
	b.click("nav button", "Details")
	b.click("button", "Copy this moment to a sandbox")
	b.see("#panel", "Simulated machines")
	b.wait("history.back(); return true")
	b.see("#lesson", "question 2 of")
	b.click(".choices button", l.Parts[1].Answer)
	b.wait("return location.hash.includes('&answer=')")
	b.do(chromedp.Reload())
	b.see("#lesson h2", l.Parts[1].Question)
	b.see(".explanation", "Correct.")

	b.goTo("scale&step=abc")
	b.see("#lesson", "Step 1 of")
	b.goTo("request&step=7")
	b.see("#request", "load balancer")
	b.picture("request-7")
	b.click("button", "Continue in a sandbox")
	b.see("#exercise", "Let the only manager fail again")
}

func (b *tab) checkAddressOfAnEditor() {
	b.goTo("challenge=zone&seed=1")
	b.see("#strategy", "Challenge")
	b.fill("#source", kindSandbox)
	b.wait("return !document.querySelector('#strategy') && !!document.querySelector('.node')")
	b.fill("#source", challengeID)
	b.see("#strategy", "Challenge")

	b.goTo("nodes=4")
	b.see(".toolbar", "4 nodes")
	b.click("button", "+ Service")
	b.click("button", "Preview")
	b.doItToTheEnd()
	b.click("nav button", "Lessons")
	b.click("button", "try them in a sandbox")
	b.see("#strategy", "Custom strategy")
	b.see(".chip", "shop3/3")
	b.fill("#script", "unfinished")
	b.click(".chip", "shop")
	b.click("button", "is scaled")
	b.doItToTheEnd()
	b.wait("history.back(); return true")
	b.see(".chip", "shop3/3")
	b.wait("history.forward(); return true")
	b.see(".chip", "shop4/4")
	b.do(chromedp.Reload())
	b.see(".chip", "shop4/4")
	b.wait("return document.querySelector('#script').value === 'unfinished'")

	b.fill("#script", lastNodeFirst)
	b.click("#run", "Run")
	b.see("#strategy", "The map shows your strategy")
	b.see(".chip", "shop4/4")
	b.fill("#script", "unfinished")
	b.wait("return location.hash.endsWith('unfinished')")
	b.do(chromedp.Reload())
	b.see("#strategy", "The map shows the script that ran last")
	b.see(".chip", "shop4/4")
	b.wait("return document.querySelector('#script').value === 'unfinished'")
}

// seeCutOff waits until the header says that the page is not live.
func (b *tab) seeCutOff() {
	b.t.Helper()
	b.see("#health.bad", "not connected")
	b.wait("return !document.querySelector('#end').textContent.includes('Live')")
}

func (b *tab) seeLive() {
	b.t.Helper()
	b.see("#health.good", "All replicas running")
	b.see("#end", "● Live")
	b.wait("return !document.querySelector('[role=alert]')")
}

func TestPageNoticesAHungManager(t *testing.T) {
	t.Parallel()
	manager := newFakeManager(t)
	s := manager.serve(t, true)
	b := browse(s)
	b.seeLive()
	manager.hung.Lock()
	resume := sync.OnceFunc(manager.hung.Unlock)
	defer resume()
	b.seeCutOff()
	b.see(".leaders .bad", "no leader reachable")
	b.picture("hung")
	_, err := try[string](s, "sources/live/apply"+atEnd, form{"kind": "drain", "node": "node5"})
	expectError(t, err, "nothing was changed")
	resume()
	b.seeLive()
	b.see(".leaders", "leader: node1no leader reachableleader: node1")
}

func TestPageNoticesAHungTunnel(t *testing.T) {
	t.Parallel()
	s := newFakeManager(t).serve(t, false)
	target, err := url.Parse(s.url)
	must(t, err)
	var hung sync.RWMutex
	var dropsMaps atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target.Host})
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {} // the page has left
	proxy.ModifyResponse = func(*http.Response) error {
		hung.RLock()
		defer hung.RUnlock()
		return nil
	}
	tunnel := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dropsMaps.Load() && strings.HasSuffix(r.URL.Path, "/map") {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(tunnel.Close)
	b := browse(&site{t: t, url: tunnel.URL + target.Path})
	b.seeLive()
	hung.Lock()
	resume := sync.OnceFunc(hung.Unlock)
	defer resume()
	b.seeCutOff()
	resume()
	b.seeLive()

	dropsMaps.Store(true)
	b.click(".name", "node1")
	b.see("[role=alert]", "not responding")
	dropsMaps.Store(false)
	b.seeLive()
	b.see("#panel h2", "node1")
}

func TestPageConfirmsWhatWouldHappenNow(t *testing.T) {
	t.Parallel()
	manager := newFakeManager(t)
	s := manager.serve(t, true)
	b := browse(s)
	b.click(".name", "node5")
	b.click("#panel button", "is drained")
	b.see("#preview .answer", "would move")
	changeAt(t, manager.cluster, maxSteps, form{"kind": "drain", "node": "node4"})
	b.see("[data-state=drained]", "node4") // the open preview follows the cluster
	b.click("button", "Apply…")
	b.see("dialog", "node5 is drained")

	changeAt(t, manager.cluster, maxSteps, form{"kind": "drain", "node": "node2"})
	b.see("[data-state=drained]", "node2")
	index := manager.cluster.latest().Index()
	b.click("dialog button", "Change the cluster")
	b.see("dialog", "the cluster has changed")
	b.see("dialog", "would find no node")
	expectEqual(t, "the log index after an outdated confirmation", manager.cluster.latest().Index(), index)
	b.picture("confirm-again")
	b.click("dialog button", "Cancel")

	b.click("button", "Apply in a sandbox")
	b.see(".events", "drain")
	openTab(s, "").see("#end", "● Live")
}
