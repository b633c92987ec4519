//go:build browser

package ui

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

const waitLimit = time.Minute

var screenshots = flag.String("screenshots", "", "write pictures of every view to this folder")

// browser is the Chromium of all tests, because its start costs more than most of them. The first test starts it.
var browser context.Context

var startBrowser = sync.OnceValue(func() error { return chromedp.Do(browser) })

func TestMain(m *testing.M) {
	opts := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		// Even without a window, Chromium would load two pages for its address bar.
		chromedp.Flag("disable-features", "Translate,WebUIOmniboxPopup,WebUIOmniboxAimPopup"),
		chromedp.WSURLReadTimeout(waitLimit))
	ctx, endProcess := chromedp.NewExecAllocator(context.Background(), opts...)
	defer endProcess()
	ctx, closeBrowser := chromedp.NewContext(ctx)
	defer closeBrowser()
	browser = ctx
	m.Run()
}

// tab is the page in Chromium.
type tab struct {
	t   testing.TB
	ctx context.Context
}

// browse opens the page, at its highest speed.
func browse(s *site) *tab {
	s.t.Helper()
	b := openTab(s, "")
	b.see("#map", "node")
	b.fill("#speed", "16")
	return b
}

// openTab opens an address below that of a site. An exception or a request to another address fails the test.
func openTab(s *site, address string) *tab {
	t := s.t
	t.Helper()
	must(t, startBrowser())
	ctx, closeTab := chromedp.NewContext(browser, chromedp.WithListener(func(event any) {
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			t.Errorf("the page throws %+v", e.ExceptionDetails.Exception)
		case *network.EventLoadingFailed:
			if e.ErrorText == "net::ERR_NETWORK_CHANGED" {
				t.Error("Chromium gave up a request because this machine's addresses changed: start no lab beside it")
			}
		case *network.EventRequestWillBeSent:
			url := e.Request.URL
			if !strings.HasPrefix(url, s.url) && !strings.HasPrefix(url, "data:") && !strings.HasPrefix(url, "blob:") {
				t.Errorf("the page requests %s", url)
			}
		}
	}))
	t.Cleanup(closeTab)
	b := &tab{t, ctx}
	b.do(chromedp.EmulateViewport(1280, 760), chromedp.Navigate(s.url+address))
	return b
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	must(b.t, chromedp.Do(b.ctx, actions...))
}

// evaluate returns the value of a script after the page has been drawn.
func evaluate[T any](b *tab, script string) T {
	b.t.Helper()
	value, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](
		"new Promise(requestAnimationFrame).then(async () => {"+script+"})", chromedp.EvalAwaitPromise))
	must(b.t, err)
	return value
}

// wait runs a script until it returns true.
func (b *tab) wait(format string, args ...any) {
	b.t.Helper()
	script := fmt.Sprintf(format, args...)
	wait.For(b.t, script, func() bool { return evaluate[bool](b, script) },
		func() any { return evaluate[string](b, "return document.body.innerText") })
}

// findElement is a script that sets e to the first element with a selector and a text or label.
const findElement = `const e = [...document.querySelectorAll(%q)]
	.find(e => (e.ariaLabel ?? e.textContent).includes(%q));`

func (b *tab) see(selector, text string) {
	b.t.Helper()
	b.wait(findElement+"return !!e?.checkVisibility()", selector, text)
}

// click clicks an element as soon as nothing covers it.
func (b *tab) click(selector, text string) {
	b.t.Helper()
	b.wait(findElement+`
		if (!e || e.disabled) return false;
		e.scrollIntoView({block: 'nearest'});
		const box = e.getBoundingClientRect();
		if (!e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false;
		e.focus();
		e.click();
		return true`, selector, text)
}

// fill sets the value of an input or a select.
func (b *tab) fill(selector, value string) {
	b.t.Helper()
	b.wait(`const e = document.querySelector(%q);
		if (!e) return false;
		e.value = %q;
		return e.dispatchEvent(new Event('input')) && e.dispatchEvent(new Event('change'))`, selector, value)
}

func (b *tab) press(keys string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(keys))
}

// checkView checks that the view fits a narrow and a wide window, and that no text has become an element.
func (b *tab) checkView(name string) {
	b.t.Helper()
	for _, width := range []int64{400, 1280} {
		b.do(chromedp.EmulateViewport(width, 760))
		b.wait(`return document.getAnimations().length === 0 && document.images.length <= 1 &&
			[...document.querySelectorAll('html, main, #panel')].every(e => e.scrollWidth <= e.clientWidth)`)
		if *screenshots == "" {
			continue
		}
		for _, theme := range []string{"dark", "light"} {
			b.wait("document.documentElement.style.colorScheme = %q; return true", theme)
			picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
			must(b.t, err)
			file := fmt.Sprintf("%s-%d-%s.png", name, width, theme)
			must(b.t, os.WriteFile(filepath.Join(*screenshots, file), picture, 0o644))
		}
	}
}
