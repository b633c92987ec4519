package e2e

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// comparedRequest is a GET request for the services of testdata/echo/compose.yml. A result has the status, then the
// service and the URI that it received, the Location, and the header to show.
type comparedRequest struct {
	url  string // HTTPS, unless it starts with http://
	send string // a header line
	show string // the name of a response header
	want string
	// traefik is Traefik's result if it differs, and why is the reason.
	traefik, why string
}

// The built-in proxy and the real Traefik serve the same replicas with the same options.
func TestProxyAgreesWithTraefik(t *testing.T) {
	c := ownCluster(t, "compared", lab.Options{Nodes: 1})
	c.pushStandIns(t, "traefik:v3.7")
	c.createCluster(t)
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("${HUB}", c.Registry(), "${ECHO}", c.buildEcho(t),
		"${LOGINS}", writeFile(t, "logins", "ann:"+string(hash))).Replace(readFile(t, "testdata/echo/compose.yml"))
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", writeFile(t, "compose.yml", text), "both")

	// Traefik finds the services one by one, so the whole table is repeated.
	eventually(t, "all results are as stated", stepTimeout, func() error {
		var mismatches strings.Builder
		for _, r := range comparedRequests {
			if r.traefik == r.want || (r.traefik == "") != (r.why == "") {
				t.Fatalf("%s: a difference needs two results and a reason", r.url)
			}
			ours := r.result(c.addr("vm1", 80), c.addr("vm1", 443))
			theirs := r.result(c.addr("vm1", 8080), c.addr("vm1", 8443))
			if wantTheirs := cmp.Or(r.traefik, r.want); ours != r.want || theirs != wantTheirs {
				fmt.Fprintf(&mismatches, "\n%s %s %s\n\tminiswarm: %q, want %q\n\tTraefik:   %q, want %q",
					r.url, r.send, r.show, ours, r.want, theirs, wantTheirs)
			}
		}
		if mismatches.Len() > 0 {
			return fmt.Errorf("these are not:%s", &mismatches)
		}
		return nil
	})
}

// result writes the request itself, because Go's client would repair or refuse some URLs.
func (r comparedRequest) result(httpAddr, httpsAddr string) string {
	url, plain := strings.CutPrefix(r.url, "http://")
	host, path, _ := strings.Cut(url, "/")
	addr := httpsAddr
	if plain {
		addr = httpAddr
	}
	conn, err := net.DialTimeout("tcp", addr, stepTimeout)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(stepTimeout)); err != nil {
		return err.Error()
	}
	if !plain {
		name, _, _ := strings.Cut(host, ":")
		conn = tls.Client(conn, &tls.Config{ServerName: name, InsecureSkipVerify: true}) // Traefik's is self-signed
	}
	head := strings.TrimSpace(fmt.Sprintf("GET /%s HTTP/1.1\r\nHost: %s\r\n%s", path, host, r.send))
	if _, err := fmt.Fprint(conn, head, "\r\n\r\n"); err != nil {
		return err.Error()
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	parts := []string{fmt.Sprint(resp.StatusCode)}
	parts = append(parts, resp.Header.Values("Got-Request")...)
	parts = append(parts, resp.Header.Values("Location")...)
	for _, value := range resp.Header.Values(r.show) {
		parts = append(parts, "["+value+"]")
	}
	client, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	return strings.ReplaceAll(strings.Join(parts, " "), client, "CLIENT")
}

func (c *testCluster) buildEcho(t *testing.T) string {
	t.Helper()
	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM scratch\nCOPY echo /\nEXPOSE 8000\nENTRYPOINT [\"/echo\"]"))
	build := exec.CommandContext(t.Context(), "go", "build", "-o", dir, "./testdata/echo")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build echo: %v\n%s", err, out)
	}
	image, err := c.BuildImage(t.Context(), "vm1", dir, "echo:1")
	if err != nil {
		t.Fatal(err)
	}
	return image
}
