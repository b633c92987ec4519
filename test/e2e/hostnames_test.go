package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Peers get the virtual IP for every name of a service, also on the node of its replica. The replica itself gets
// its address on the stack's network.
func TestHostNamesLeadToLastingAddresses(t *testing.T) {
	c := ownCluster(t, "hostnames", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	c.managers, c.workers = []string{"vm1"}, nil
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", writeFile(t, "compose.yml", fmt.Sprintf(`services:
  app:
    image: %[1]s:1
    hostname: backend
    container_name: box
    networks: {default: {aliases: [api]}}
    ports: ["8080:8000"]
    deploy: {update_config: {monitor: 1ms, order: start-first}}
  member:
    image: %[1]s:1
    hostname: "member{{.Task.Slot}}"
    deploy: {update_config: {monitor: 1ms}}
  web:
    image: %[1]s:1
    ports: ["8081:8000"]
    read_only: true
    user: "1000"
    extra_hosts: ["printer:203.0.113.9"]
    depends_on: [app]
    deploy: {mode: global, update_config: {monitor: 1ms}}
`, c.witness)), "shop")
	app, member := c.waitRunning(t, "shop_app", 1)[0], c.waitRunning(t, "shop_member", 1)[0]
	clients := c.waitRunning(t, "shop_web", 2)
	_, vip := c.addresses(t, "shop_app", "shop_default")
	engine, err := c.engine("vm1").ServerVersion(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	finds := func(r replica, name, want string) {
		t.Helper()
		if got, err := c.lookup(t.Context(), r, name); !slices.Equal(got, []string{want}) {
			t.Errorf("in %s on %s, %s is %v, want %s (%v)", r.name, r.host, name, got, want, err)
		}
	}
	finds(app, "backend", taskAddr(t, c, app, "shop_default"))
	for _, r := range clients {
		for _, name := range []string{"app", "backend", "backend.shop_default", "box", "api"} {
			finds(r, name, vip)
		}
		finds(r, r.id[:12], taskAddr(t, c, r, "shop_default"))
		finds(r, "printer", "203.0.113.9")
		if r.host == app.host && versions.GreaterThanOrEqualTo(engine.APIVersion, "1.48") {
			finds(r, app.id[:12], taskAddr(t, c, app, "shop_default")) // the engine responds, and both are on ingress
		}
		if r.host == member.host {
			finds(r, "member1", taskAddr(t, c, member, "shop_default"))
		}
	}

	c.miniswarm(t, "vm1", "service", "update", "--force", "shop_app")
	for _, r := range clients {
		finds(r, "backend", vip)
		if out, err := c.execIn(t.Context(), r, "get", "http://"+vip+":8000"); err != nil {
			t.Errorf("after a release, %s does not reach %s: %v: %s", r.name, vip, err, out)
		}
	}
}
