package e2e

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/lab"
)

// Each service has one worker, for which 30 clients and the health check wait. That takes 3 s, and the check has 1 s.
func TestOverloadedReplicasStayAndDeadlockedOnesGo(t *testing.T) {
	c := ownCluster(t, "checktimeouts", lab.Options{Nodes: 1})
	c.createCluster(t)
	buildBehaveImages(t, c)
	services := map[string]composeKeys{
		"kept":  {"ports": []string{"8081:8000"}},
		"fresh": {"ports": []string{"8082:8000"}},
		"stuck": {"ports": []string{"8083:8000"}},
		"site":  {"deploy": composeKeys{"labels": composeKeys{"miniswarm.domain": "shop.test:8000"}}},
		// A CPU limit above the node's CPUs is only a ceiling.
		"inner": {"deploy": composeKeys{"resources": composeKeys{"limits": composeKeys{"cpus": "1000"}}}},
	}
	image := c.Registry() + "/behave:plain"
	for _, s := range services {
		s["image"], s["environment"] = image, composeKeys{"BEHAVIOR": "-serial -delay 100ms", "VERSION": "1"}
		s["healthcheck"] = composeKeys{"test": []string{"CMD", "/behave", "http://127.0.0.1:8000/healthz"},
			"interval": "1s", "timeout": "1s", "retries": 3, "start_period": "1m"}
	}
	services["front"] = composeKeys{"image": image, "ports": []string{"8084:8000"},
		"environment": composeKeys{"BEHAVIOR": "-backend inner:8000"}}
	file, _ := json.Marshal(composeKeys{"services": services}) // maps of plain values always have a form in JSON
	c.miniswarm(t, "vm1", "stack", "deploy", "-c", writeFile(t, "compose.yml", string(file)), "s")
	before := map[string][]replica{}
	for name := range services {
		before[name] = c.waitRunning(t, "s_"+name, 1)
	}

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	load := func(client *http.Client, url string) {
		for range 30 {
			clients.Go(func() {
				for retry.Sleep(ctx, 10*time.Millisecond) {
					req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
					if resp, err := client.Do(req); err == nil {
						_, _ = io.Copy(io.Discard, resp.Body)
						resp.Body.Close()
					}
				}
			})
		}
	}
	url := func(port int) string { return "http://" + c.addr("vm1", port) + "/" }
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.miniswarm(t, "vm1", "domain", "ca")))
	fresh := &http.Transport{DisableKeepAlives: true}
	load(&http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 30}}, url(8081))
	load(&http.Client{Transport: fresh}, url(8082))
	load(&http.Client{Transport: fresh}, url(8084))
	load(newDomainClient(t, "shop.test", c.addr("vm1", 443), roots, keptHTTP2).client, "https://shop.test/")
	resp, err := (&http.Client{Transport: fresh}).Get(url(8083) + "deadlock")
	must(t, err)
	resp.Body.Close()
	load(&http.Client{Transport: fresh, Timeout: 500 * time.Millisecond}, url(8083))

	overloaded := []string{"kept", "fresh", "site", "inner"}
	awaitHealth := func(what string, reached func(*container.Health) bool) {
		for _, name := range overloaded {
			eventually(t, name+" "+what, 2*stepTimeout, func() error {
				have, err := c.engine("vm1").ContainerInspect(t.Context(), before[name][0].id)
				if err != nil || !have.State.Running {
					t.Fatalf("%s was stopped (%v)", name, err)
				}
				if !reached(have.State.Health) {
					return fmt.Errorf("%d checks have failed", have.State.Health.FailingStreak)
				}
				return nil
			})
		}
	}
	awaitHealth("outlasts its retries", func(h *container.Health) bool { return h.FailingStreak >= 9 })
	have, err := c.engine("vm1").ContainerInspect(t.Context(), before["stuck"][0].id)
	if err == nil && have.State.Running {
		t.Errorf("the deadlocked replica runs after %d failed checks", have.State.Health.FailingStreak)
	}
	stop()
	awaitHealth("recovers", func(h *container.Health) bool { return h.Status == container.Healthy })
	for _, name := range overloaded {
		expectSameContainers(t, before[name], c.waitRunning(t, "s_"+name, 1))
	}
}
