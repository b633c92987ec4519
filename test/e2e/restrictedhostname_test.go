package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The engine may answer the host name of a container on the same node with its address on the ingress network.
func TestARestrictedServiceIsReachedByItsHostName(t *testing.T) {
	c := ownCluster(t, "hostname", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", writeFile(t, "compose.yml", fmt.Sprintf(`services:
  api:
    image: %[1]s:1
    hostname: api
    deploy:
      update_config: {monitor: 1ms}
      labels: {miniswarm.domain: "api.test:8000", miniswarm.domain.allow: 203.0.113.0/24}
  web:
    image: %[1]s:1
    ports: ["8080:8000"]
    depends_on: [api]
    healthcheck: # so it must reach api before it is a backend
      test: [CMD, /witness, get, "http://api:8000"]
      interval: 1s
      retries: 1000
    deploy: {update_config: {monitor: 1ms}}
  stranger:
    image: %[1]s:1
    ports: ["8081:8000"]
    networks: [other]
    deploy: {update_config: {monitor: 1ms}}
networks:
  other:
`, c.witness)), "--detach", "shop")
	api := c.waitRunning(t, "shop_api", 1)[0]
	web, stranger := c.waitRunning(t, "shop_web", 1)[0], c.waitRunning(t, "shop_stranger", 1)[0]
	direct := taskAddr(t, c, api, "ingress")
	found, err := c.lookup(t.Context(), web, "api")
	t.Logf("api is %v (%v), and %s on the ingress network", found, err, direct)
	ask := func(from replica, host string) error {
		_, err := c.execIn(t.Context(), from, "get", "http://"+host+":8000")
		return err
	}
	for _, host := range []string{"api", direct} {
		eventually(t, "web reaches "+host, stepTimeout, func() error { return ask(web, host) })
	}
	if _, err := c.execIn(t.Context(), stranger, "get", "http://"+c.addr("vm1", 8080)); err != nil {
		t.Errorf("the published port: %v", err)
	}
	if ask(stranger, taskAddr(t, c, web, "ingress")) == nil {
		t.Error("a container without a shared network has reached a replica directly")
	}
	if ask(stranger, direct) == nil {
		t.Error("a container without a shared network has gone around the guard")
	}
}
