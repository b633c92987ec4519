//go:build browser

package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const prefixedPrometheus = `services:
  prometheus:
    image: %s/prom/prometheus:v2.53.3
    command:
      - --config.file=/dev/null
      - --storage.tsdb.path=/prometheus
      - --web.external-url=https://tools.test/prometheus/
      - --web.route-prefix=/
    deploy:
      labels:
        miniswarm.domain: tools.test/prometheus
        miniswarm.domain.strip-prefix: "true"
`

func TestPrometheusBelowAStrippedPrefix(t *testing.T) {
	if os.Getenv("PUBLIC_IMAGES") == "1" {
		t.Skip("the public image lacks the classic web UI")
	}
	// Chromium gives up its requests when another lab changes the machine's addresses.
	c := soleCluster(t, "prefix", lab.Options{Nodes: 1}, "witness")
	c.pushStandIns(t, "prom/prometheus:v2.53.3")
	c.createCluster(t)
	file := writeFile(t, "compose.yml", fmt.Sprintf(prefixedPrometheus, c.Registry()))
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", file, "tools")

	const address = "https://tools.test/prometheus"
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	site := newDomainClient(t, "tools.test", c.addr("vm1", 443), roots, notKept)
	eventually(t, "Prometheus is ready", stepTimeout, func() error {
		_, err := fetchBody(t.Context(), site.client, http.MethodGet, address+"/-/ready", nil)
		return err
	})

	tab := openStrictTab(t, site)
	if err := chromedp.Do(tab, chromedp.Navigate(address)); err != nil {
		t.Fatal(err)
	}
	// A script throws until its element exists.
	for _, script := range []string{
		`document.querySelector('textarea[name=expr]').value = 'vector(6006 * 7)'`,
		`document.querySelector('.execute_btn').click()`,
		`if (!document.querySelector('.console_table').innerText.includes('42042')) throw document.body.innerText`,
	} {
		eventually(t, script, stepTimeout, func() error {
			_, err := chromedp.Run(tab, chromedp.Evaluate[bool](script+"; true"))
			return err
		})
	}
}

// openStrictTab starts a Chromium that can resolve only one site. A failed request fails the test.
func openStrictTab(t *testing.T, site domainClient) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 4*stepTimeout)
	t.Cleanup(cancel)
	ctx, endProcess := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.DisableGPU, chromedp.NoSandbox, chromedp.IgnoreCertErrors, chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP "+site.name+" "+site.addr+", MAP * ~NOTFOUND"),
		chromedp.WSURLReadTimeout(stepTimeout))...)
	t.Cleanup(endProcess)
	tab, closeTab := chromedp.NewContext(ctx, chromedp.WithListener(func(event any) {
		switch e := event.(type) {
		case *network.EventLoadingFailed:
			t.Errorf("a request failed: %s", e.ErrorText)
		case *network.EventResponseReceived:
			if e.Response.Status >= http.StatusBadRequest {
				t.Errorf("%s: status %d", e.Response.URL, e.Response.Status)
			}
		}
	}))
	t.Cleanup(closeTab)
	return tab
}
