//go:build browser

package ui

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// buildSite returns the directory of a new site.
func buildSite(t testing.TB) string {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "go", "-C", "../../packaging", "run", "./site", "-manual=false", "-out", dir)
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
	return dir
}

// bytesToLoad returns the size of the files that the page loads, which are all but the licenses.
func bytesToLoad(t testing.TB, dir string) (size float64) {
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, file := range files {
		info, err := file.Info()
		must(t, err)
		if filepath.Ext(file.Name()) != ".txt" {
			size += float64(info.Size())
		}
	}
	return size
}

// serveFiles serves a directory below a sub-path, as a server that neither compresses nor knows WebAssembly. replaced
// has other contents for some files. A request for anything else fails the test.
func serveFiles(t testing.TB, dir string, replaced map[string]string) *site {
	const path = "/some/where/"
	files := http.StripPrefix(path, http.FileServer(http.Dir(dir)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, below := strings.CutPrefix(r.URL.Path, path)
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil || !below {
			t.Errorf("the site requests %s", r.URL)
		}
		if strings.Contains(name, ".wasm") {
			w.Header().Set("Content-Type", "application/octet-stream")
		}
		if content, ok := replaced[name]; ok {
			http.ServeContent(w, r, name, time.Time{}, strings.NewReader(content))
		} else {
			files.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return &site{t: t, url: server.URL + path}
}

func TestPageAsASite(t *testing.T) {
	dir := buildSite(t)
	if size := bytesToLoad(t, dir); size > 8e6 {
		t.Errorf("a visitor loads %.2f MB; the site may have 8 MB", size/1e6)
	}
	for name, test := range map[string]func(*testing.T, string){
		"lessons": siteAgreesWithTheBinary, "link": siteKeepsASandboxInItsAddress, "recording": siteOpensDroppedFiles,
		"failures": siteSaysWhyItCannotRun, "strategy": siteRunsAStrategy, "truth": siteTellsTheTruth,
	} {
		t.Run(name, func(t *testing.T) { test(t, dir) })
	}
}

func siteAgreesWithTheBinary(t *testing.T, dir string) {
	binary, b := serve(t, Options{SandboxNodes: 5}), browse(serveFiles(t, dir, nil))
	b.see("#about", "Notices")
	b.checkView("site")
	compare := func(path, query, field string) {
		got := evaluate[string](b, fmt.Sprintf(`const {get} = await import(new URL('api.js', location));
			const answer = await get(%q, Object.fromEntries(new URLSearchParams(%q)));
			return JSON.stringify(answer[%q])`, path, query, field))
		want := call[map[string]json.RawMessage](binary, path+"?"+query, nil)[field]
		expectEqual(t, path+" on the site", canonical(t, []byte(got)), canonical(t, want))
	}
	for _, l := range binary.lessons {
		content := "parts"
		if l.Number == 0 {
			content = "steps"
		}
		compare("lessons/"+l.ID, "", content)
		compare("sources/"+l.ID+"/timeline", "after=-1&revision=-1", "steps")
	}
	b.click(".notice button", "First lesson")
	b.click("#lesson nav button", "Routing mesh")
	b.see(".note", "Port 80 leads to")
	b.wait("location.hash = 'request&step=2'; return true")
	b.see("#request", "client → node4")
	b.wait("return document.querySelectorAll('#way .line').length === 4")
	b.wait("location.hash = '1-spread'; return true")
	b.click(".choices button", runLessons(t)[0].Parts[0].Answer)
	b.see(".explanation", "Correct.")
	b.checkView("site-lesson")
}

// canonical returns JSON as Go writes it, with a line for each value.
func canonical(t *testing.T, text []byte) string {
	var value any
	must(t, json.Unmarshal(text, &value))
	text, err := json.MarshalIndent(value, "", "")
	must(t, err)
	return string(text)
}

func siteKeepsASandboxInItsAddress(t *testing.T, dir string) {
	s := serveFiles(t, dir, nil)
	b := browse(s)
	b.click(".name", "node5")
	b.click("#panel button", "fails")
	b.click("button", "Apply")
	b.see("#health", "1 node down")
	b.see("footer button", "Play")
	b.click("button", "Copy link")
	b.see("#shared", "It contains this sandbox")
	b.checkView("site-link")
	link, _ := strings.CutPrefix(evaluate[string](b, "return document.querySelector('#shared input').value"), s.url)

	b.wait("history.back(); return true")
	b.see("#health", "All replicas running")
	b.wait("history.forward(); return true")
	b.see("#health", "1 node down")

	for _, other := range []*site{s, serve(t, Options{SandboxNodes: 1})} {
		b = openTab(other, link)
		b.see("[data-state=down]", "node5")
		b.wait("location.hash += '&step=0'; return true")
		b.see("#health", "No services")
	}
	b = openTab(s, "#"+linkWith(fmt.Sprintf(`[{"after":1,"form":{"kind":%q}}]`, markup)))
	b.see("[role=alert]", markup)
	b.see("#map", "node5")
	b.checkView("site-bad-link")
}

func siteOpensDroppedFiles(t *testing.T, dir string) {
	b := browse(serveFiles(t, dir, nil))
	drop := func(name string, content io.Reader) {
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
		_, err := io.Copy(w, content)
		must(t, err)
		must(t, w.Close())
		b.wait(`const dataTransfer = new DataTransfer();
			dataTransfer.items.add(new File([Uint8Array.from(atob(%q), c => c.charCodeAt(0))], %q));
			const drop = new DragEvent('drop', {dataTransfer, bubbles: true, cancelable: true});
			return !document.body.dispatchEvent(drop)`,
			base64.StdEncoding.EncodeToString(packed.Bytes()), name)
	}
	drop(markup, strings.NewReader("hello"))
	b.see("[role=alert]", markup+": this is not a recording")
	drop("monday.rec", bytes.NewReader(serve(t, Options{SandboxNodes: 5}).record()))
	b.see("#health", "No services")
	b.click("#end", "To the end")
	b.click(".task", "web.2")
	b.see("#panel .answer", "web.2 went to node2")
}

func siteSaysWhyItCannotRun(t *testing.T, dir string) {
	b := openTab(serveFiles(t, dir, map[string]string{"worker.js": ""}), "")
	b.see("#loading", "Loading")
	b.checkView("site-loading")

	b = openTab(serveFiles(t, dir, map[string]string{"engine.wasm.gz": "<html>"}), "")
	b.see("#failure", "engine.wasm.gz cannot be loaded")
	b.checkView("site-failed")

	// The worker is under the page's policy, although the server sends none.
	elsewhere := serveFiles(t, dir, nil).url + "forbidden"
	b = openTab(serveFiles(t, dir, map[string]string{"worker.js": fmt.Sprintf(`
		addEventListener('securitypolicyviolation', e => postMessage({failure: e.effectiveDirective}));
		fetch(%q).catch(() => {})`, elsewhere)}), "")
	b.see("#failure", "connect-src")

	script, err := os.ReadFile(filepath.Join(dir, "start.js"))
	must(t, err)
	b = openTab(serveFiles(t, dir, map[string]string{
		"start.js": "delete window.WebAssembly;" + string(script), "worker.js": "",
	}), "")
	b.see("#failure", "This browser cannot run the web UI")
}

// BenchmarkSite measures the size of the site, the time until a new visitor sees the first lesson, the time from
// "Run" to a challenge's result, and the longest task of the main thread while 100 nodes are shown and one fails.
// Browsers only report tasks of 50 ms and more.
func BenchmarkSite(bench *testing.B) {
	dir := buildSite(bench)
	var firstLesson, result, longest, longestAtStart float64
	all, err := listLessons()
	must(bench, err)
	openTab(serve(bench, Options{SandboxNodes: 1}), "").see("#map", "node") // a visitor's browser runs already
	for bench.Loop() {
		s := serveFiles(bench, dir, nil) // another port, so nothing is cached
		b := openTab(s, "#"+all[0].ID)
		firstLesson += evaluate[float64](b, `
			while (!document.querySelector('#lesson h2') || !document.querySelector('.node')) {
				await new Promise(requestAnimationFrame);
			}
			return performance.now()`)

		b.do(chromedp.Navigate("data:,"), chromedp.Navigate(s.url+"#challenge=zone"))
		b.see(".entrant", "pack")
		result += evaluate[float64](b, `
			const began = performance.now();
			document.getElementById('run').click();
			while (!document.querySelector('#strategy [role=status] p')) await new Promise(requestAnimationFrame);
			return performance.now() - began`)

		b.do(chromedp.Navigate("data:,"), chromedp.Navigate(s.url+"#nodes=100"))
		b.wait(`window.longest = 0;
			new PerformanceObserver(tasks => longest = Math.max(longest, ...tasks.getEntries().map(t => t.duration)))
				.observe({type: 'longtask', buffered: true});
			return true`)
		b.see(".name", "node100")
		const takeLongest = "await new Promise(r => setTimeout(r, 200)); return [longest, longest = 0][0]"
		longestAtStart = max(longestAtStart, evaluate[float64](b, takeLongest))
		b.click(".name", "node10")
		b.click("#panel button", "fails")
		b.click("button", "Apply")
		b.see("#health", "1 node down")
		b.see("footer button", "Play")
		longest = max(longest, evaluate[float64](b, takeLongest))
		b.do(chromedp.Navigate("data:,"))
	}
	bench.ReportMetric(0, "ns/op")
	bench.ReportMetric(bytesToLoad(bench, dir)/1e6, "MB-to-load")
	bench.ReportMetric(firstLesson/float64(bench.N), "ms-to-first-lesson")
	bench.ReportMetric(result/float64(bench.N), "ms-to-challenge-result")
	bench.ReportMetric(longestAtStart, "ms-longest-task-opening")
	bench.ReportMetric(longest, "ms-longest-task-playing")
}
