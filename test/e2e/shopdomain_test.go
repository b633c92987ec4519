package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// shopName is the domain of examples/shop unless its owner names another.
const shopName = "shop.internal"

// Every node serves the shop by its name, with a certificate that the cluster's root vouches for.
func (s *shop) byName(t *testing.T) {
	s.roots = x509.NewCertPool()
	eventually(t, "the cluster has a CA for private names", stepTimeout, func() (err error) {
		s.root, err = s.tryMiniswarm(t, "vm1", "domain", "ca")
		return err
	})
	if !s.roots.AppendCertsFromPEM([]byte(s.root)) {
		t.Fatalf("'domain ca' prints no certificate:\n%s", s.root)
	}
	for _, host := range s.managers {
		eventually(t, host+" serves https://"+shopName, stepTimeout, func() error {
			return fetchShop(t.Context(), s.addr(host, 443), s.roots, s.version)
		})
	}
	if os.Getenv("MINISWARM_TEST_ALL") != "" {
		// The browser follows the redirect from port 80.
		if page := s.openInChromium(t, shopName, "http://"+shopName+"/"); !strings.Contains(page, shopPage("1")) {
			t.Errorf("Chromium shows:\n%.2000s", page)
		}
	}
}

func fetchShop(ctx context.Context, addr string, roots *x509.CertPool, version string) error {
	client := http.Client{Timeout: stepTimeout, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+shopName+"/", nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), shopPage(version)) {
		return fmt.Errorf("it answers %s, %q, %v", resp.Status, body, err)
	}
	return nil
}

// shopPage returns part of a version's front page.
func shopPage(version string) string { return `"version":"` + version + `"` }

// openInChromium returns the page in a browser that trusts the cluster's root, and can find no other name.
func (s *shop) openInChromium(t *testing.T, name, url string) string {
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	home := t.TempDir()
	run := func(stdin string, argv ...string) string {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Env = []string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}
		cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", argv[0], err, &stderr)
		}
		return string(out)
	}
	trust := filepath.Join(home, ".pki", "nssdb")
	if err := os.MkdirAll(trust, 0o700); err != nil {
		t.Fatal(err)
	}
	run("", "certutil", "-N", "-d", "sql:"+trust, "--empty-password")
	run(s.root, "certutil", "-A", "-d", "sql:"+trust, "-n", "cluster", "-t", "C,,", "-a")
	ip, _, _ := net.SplitHostPort(s.addr("vm2", 443))
	return run("", "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
		"--disable-background-networking", "--host-resolver-rules=MAP "+name+" "+ip+", MAP * ~NOTFOUND",
		"--dump-dom", url)
}
