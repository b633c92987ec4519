package e2e

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func TestHeadersAndPrefixStripping(t *testing.T) {
	c := &domainLab{testCluster: ownCluster(t, "headers", lab.Options{Nodes: 1}), roots: x509.NewCertPool()}
	c.createCluster(t)
	buildBehaveImages(t, c.testCluster)
	file := `services:
  web:
    image: ` + c.Registry() + `/behave:plain
    labels: ["miniswarm.domain.header.x-a=1, 2"]
    deploy:
      labels:
        miniswarm.domain: shop.test/app:8000
        miniswarm.domain.strip-prefix: true
        miniswarm.domain.header.Date:
`
	fails := func(want string, args ...string) {
		t.Helper()
		if out, err := c.tryMiniswarm(t, "vm1", args...); err == nil || !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%v: got %s %v, want an error with %q", args, out, err, want)
		}
	}
	serves := func(want string) {
		t.Helper()
		eventually(t, "the site responds with "+want, stepTimeout, func() error {
			resp, err := c.client(t, "vm1", notKept).client.Get("https://shop.test/app")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if got := fmt.Sprint(resp.StatusCode, resp.Header["X-A"], len(resp.Header["Date"])); got != want {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
	}
	for _, bad := range []struct{ old, new, line string }{
		{"x-a", "Upgrade", ":4:"}, {":8000", ":http", ":7:"}, {"header.Date", "headers.Date", ":9:"},
	} {
		fails(bad.line, "stack", "deploy", "-c", fileWith(t, strings.Replace(file, bad.old, bad.new, 1)), "s")
	}
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", fileWith(t, file), "s")
	c.roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	serves("200 [1, 2] 0")
	first := c.waitRunning(t, "s_web", 1)[0].id

	c.miniswarm(t, "vm1", "service", "update", "--domain-header", "X-A: b=c, d", "s_web")
	serves("200 [b=c, d] 0")
	c.miniswarm(t, "vm1", "service", "update", "--label-rm", "miniswarm.domain.header.x-a", "s_web")
	serves("200 [] 0")
	plan := c.miniswarm(t, "vm1", "service", "update", "--dry-run", "--domain-header", "Server:", "s_web")
	if !strings.Contains(plan, `+ Labels.miniswarm.domain.header.Server: ""`) {
		t.Errorf("the dry run omits the removed header: %s", plan)
	}
	c.miniswarm(t, "vm1", "service", "update", "--domain-header", "", "--domain-header", "X-A=e:f", "s_web")
	serves("200 [e:f] 1")
	fails("404", "service", "update", "--domain-strip-prefix=false", "--domain-header", "", "s_web")
	serves("404 [] 1")
	c.miniswarm(t, "vm1", "service", "rollback", "s_web")
	serves("200 [e:f] 1")
	if c.waitRunning(t, "s_web", 1)[0].id != first {
		t.Error("a change of the options has replaced the replica")
	}

	// Only "/" has this status, and only the check of a new replica names the port.
	fails("on port 8000 returned status 403", "service", "update", "--update-order", "start-first",
		"--env-add", "BEHAVIOR=-status 403", "s_web")
	serves("200 [e:f] 1")
}
