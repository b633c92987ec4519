package e2e

import (
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Files without a domain or a start period get true results too.
func TestReleasesOfPlainFiles(t *testing.T) {
	c := ownCluster(t, "plain", lab.Options{Nodes: 1})
	c.createCluster(t)
	buildBehaveImages(t, c)
	var stacks sync.WaitGroup
	nextPort := 20000
	for name, play := range map[string]func(*rolloutStack){
		"ingress": playBrokenPort, "host": playBrokenHostPort, "backend": playBrokenBackend,
		"failing": playFailingPort, "other": playOtherProtocols, "slow": playSlowHealth,
	} {
		port := nextPort
		nextPort += 10
		stacks.Go(func() {
			t.Run(name, func(t *testing.T) { play(newRolloutStack(t, c, rolloutBehavior{name: name}, port)) })
		})
	}
	stacks.Wait()
}

func (s *rolloutStack) expectDeploy(wantCode int, text string, flags ...string) {
	s.t.Helper()
	if code, out := s.deploy(flags...); code != wantCode || !strings.Contains(out, text) {
		s.t.Fatalf("got exit code %d, want %d and %q", code, wantCode, text)
	}
}

func playBrokenPort(s *rolloutStack) {
	s.services["web"] = rolloutService{version: "v1", does: "-ports 80", ports: []int{80}, startFirst: true}
	s.expectDeploy(0, "HTTP status")
	s.edit("web", "v2", behaving("-ports 80 -warmup 15s"))
	s.succeeds(s.deploy())
	s.edit("web", "v3", behaving("-ports 80 -status 500"))
	s.expectDeploy(1, "GET / on port 80 returned status 500")
	if err := s.checkPage(s.siteURL(), "200 v2"); err != nil {
		s.t.Error(err)
	}
	s.services["web"] = rolloutService{version: "v4", does: "-ports 8080 -status 500", ports: []int{8080},
		startFirst: true}
	s.expectDeploy(1, "GET / on port 8080 returned status 500")
}

func playBrokenHostPort(s *rolloutStack) {
	port := composeKeys{"published": s.firstPort, "target": 8000, "mode": "host", "app_protocol": "http"}
	s.services["web"] = rolloutService{version: "v1", ports: []int{8000}, keys: composeKeys{"ports": []any{port}}}
	s.expectDeploy(0, "HTTP status")
	s.succeeds(s.run("service", "update", "--label-rm", "io.miniswarm.expose", "host_web")) // as 0.8 has left it
	s.succeeds(s.deploy())
	s.expectNoExits("web")
	s.edit("web", "v2", behaving("-status 500"))
	s.expectDeploy(1, "GET / on port 8000 returned status 500", "--rollback-on-failure")
	if err := s.checkPage(s.siteURL(), "200 v1"); err != nil {
		s.t.Error(err)
	}
}

func playBrokenBackend(s *rolloutStack) {
	const broken = "broken a published port: http://backend_web:8080 returns 500 Internal Server Error, but worked before"
	s.services["app"] = rolloutService{version: "v1"}
	s.services["web"] = rolloutService{version: "v1", does: "-ports 8080 -backend app:8000", ports: []int{8080}}
	s.succeeds(s.deploy())
	s.edit("app", "v2", behaving("-status 500"))
	s.expectDeploy(1, broken, "--rollback-on-failure")
	s.expectRunning("app:v1 web:v1")
	s.expectDeploy(1, broken)
	s.edit("web", "v1", func(web *rolloutService) {
		web.keys = composeKeys{"deploy": composeKeys{"labels": composeKeys{"miniswarm.update.ready-timeout": "off"}}}
	})
	s.succeeds(s.deploy())
}

func playFailingPort(s *rolloutStack) {
	s.services["web"] = rolloutService{version: "v1", does: "-ports 80 -status 500", ports: []int{80}}
	s.expectDeploy(0, "open port only")
	s.edit("web", "v2", behaving("-ports 80 -status 500"))
	s.expectDeploy(0, "set the port's app_protocol")
}

func playOtherProtocols(s *rolloutStack) {
	const records = "-record -ports 80,8080,9000"
	s.services["web"] = rolloutService{version: "v1", does: records, keys: composeKeys{"ports": []composeKeys{
		{"published": s.firstPort, "target": 80},
		{"published": s.firstPort + 1, "target": 8080, "app_protocol": "mqtt"},
		{"published": s.firstPort + 2, "target": 9000},
	}}}
	s.expectDeploy(0, "open port only")
	s.edit("web", "v2", behaving(records))
	s.succeeds(s.deploy())
	_, log := s.run("service", "logs", "other_web")
	if n := strings.Count(log, `port 80 got "GET / `); n == 0 || n != strings.Count(log, " got ") {
		s.t.Error("want requests at port 80, and no other connection")
	}
}

func playSlowHealth(s *rolloutStack) {
	check := composeKeys{"test": []string{"CMD", "/behave", "http://127.0.0.1:8000/healthz"}, "interval": "2s"}
	keys := composeKeys{"healthcheck": check}
	if s.limit = afterReadyTimeout; os.Getenv("MINISWARM_TEST_ALL") != "1" { // the default takes five minutes
		keys["deploy"] = composeKeys{"labels": composeKeys{"miniswarm.update.ready-timeout": "40s"}}
	}
	s.services["web"] = rolloutService{version: "v1", keys: keys}
	s.succeeds(s.deploy())
	s.edit("web", "v2", behaving("-start 15s"))
	s.succeeds(s.deploy())
	s.edit("web", "v3", behaving("-unhealthy"))
	s.expectDeploy(1, "not healthy in time")
	s.edit("web", "v4", behaving("-start 15s")) // no good replica is left
	s.succeeds(s.deploy())
}
