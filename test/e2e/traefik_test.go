package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// traefikService and traefikBackend are Traefik's basic example.
const (
	traefikService = `services:
  traefik:
    image: ${HUB}/traefik:v3.7
    container_name: traefik
    command:
      - --api.insecure=true
      - --providers.docker=true
      - --providers.docker.exposedbydefault=false
      - --entryPoints.web.address=:80
    ports: ["80:80", "8080:8080"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
`
	traefikBackend = `  NAME:
    image: ${WHOAMI}
    container_name: simple-NAME
    labels:
      - traefik.enable=true
      - traefik.http.routers.NAME.rule=Host("NAME.test")
      - traefik.http.routers.NAME.entrypoints=web
`
)

func TestTraefik(t *testing.T) {
	c := ownCluster(t, "traefik", lab.Options{Nodes: 3})
	c.pushStandIns(t, "traefik:v3.7")
	c.createCluster(t)
	dir := filepath.Dir(writeFile(t, "Dockerfile", "FROM "+c.witness+":1\nEXPOSE 8000"))
	whoami, err := c.BuildImage(t.Context(), "vm1", dir, "whoami:1")
	if err != nil {
		t.Fatal(err)
	}
	deploy := func(stack, text string) string {
		text = strings.NewReplacer("${HUB}", c.Registry(), "${WHOAMI}", whoami).Replace(text)
		out := c.printed(t, "stack", "deploy", "-c", writeFile(t, "compose.yml", text), stack)
		t.Log(out)
		return out
	}
	backend := func(name string) string { return strings.ReplaceAll(traefikBackend, "NAME", name) }

	expectNone(t, deploy("edge", traefikService+backend("one")+backend("two")), "Traefik sees")
	c.waitProxied(t, "one.test", "two.test")
	first := c.waitRunning(t, "edge_traefik", 1)[0].host
	c.miniswarm(t, "vm1", "node", "update", "--availability", "drain", first)
	for _, service := range []string{"edge_traefik", "edge_one", "edge_two"} {
		c.waitRunningElsewhere(t, service, 1, first)
	}
	c.waitProxied(t, "one.test", "two.test")
	c.miniswarm(t, "vm1", "node", "update", "--availability", "active", first)

	// A backend in another stack, and never on the manager. The edits are taken from the hint.
	const onWorker = "    deploy:\n      placement: {constraints: [node.role == worker]}\n"
	out := deploy("blog", "services:\n"+backend("blog")+onWorker)
	advised := func(pattern string) []string {
		match := regexp.MustCompile(pattern).FindStringSubmatch(out)
		if match == nil {
			t.Fatalf("the advice lacks %s", pattern)
		}
		return match[1:]
	}
	create := advised(`'miniswarm (network create .* (\w+))'`)
	c.miniswarm(t, "vm1", strings.Fields(create[0])...)
	networks := fmt.Sprintf("    networks: [default, %[1]s]\nnetworks: {%[1]s: {external: true}}\n", create[1])
	proxy := strings.NewReplacer(advised(`replace each (\S+) with (\S+)\.`)...).Replace(traefikService)
	deploy("edge", proxy+"    deploy: {placement: {"+advised(`(constraints: \[.*\])`)[0]+"}}\n"+networks)
	blog := strings.Replace(backend("blog"), "    labels:", onWorker+"      labels:", 1)
	for _, label := range advised(`\n +(traefik\.\S+)\n +(traefik\.\S+)\n`) {
		blog += "      - " + strings.Replace(label, "PORT", "8000", 1) + "\n"
	}
	expectNone(t, deploy("blog", "services:\n"+blog+networks), "Traefik sees", "port label")
	c.waitProxied(t, "blog.test")
}

// waitProxied waits until port 80 of every node responds with 200 for each domain.
func (c *testCluster) waitProxied(t *testing.T, domains ...string) {
	t.Helper()
	transport := &http.Transport{DisableKeepAlives: true}
	for _, host := range []string{"vm1", "vm2", "vm3"} {
		for _, domain := range domains {
			eventually(t, host+" serves "+domain, stepTimeout, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), stepTimeout/4)
				defer cancel()
				req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.addr(host, 80), nil)
				if err != nil {
					return err
				}
				req.Host = domain
				resp, err := transport.RoundTrip(req)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				if resp.StatusCode != http.StatusOK {
					return fmt.Errorf("status %s", resp.Status)
				}
				return nil
			})
		}
	}
}
