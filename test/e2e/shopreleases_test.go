package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// edit changes a file of the owner's copy until the chapter ends.
func (s *shop) edit(t *testing.T, name string, change func(string) string) {
	before := readFile(t, filepath.Join(s.dir, name))
	if change(before) == before {
		t.Fatalf("the edit does not change %s", name)
	}
	s.write(t, name, change(before))
	t.Cleanup(func() { s.write(t, name, before) })
}

// visit asks for the front page by its name through every host, until the result is called. No request may fail.
func (s *shop) visit(t *testing.T) (finish func()) {
	var clients []domainClient
	for _, host := range s.managers {
		clients = append(clients, newDomainClient(t, shopName, s.addr(host, 443), s.roots, keptHTTP1))
	}
	return steadyRequests(t, clients, http.MethodGet)
}

// expectOutcomes checks the end of the history, the oldest release first.
func (s *shop) expectOutcomes(t *testing.T, want ...string) {
	t.Helper()
	out := s.miniswarm(t, "vm1", "stack", "history", "shop")
	table, _, _ := strings.Cut(strings.TrimSpace(out), "\n\n")
	rows := strings.Split(table, "\n")
	for i, row := range rows[len(rows)-len(want):] {
		if !strings.Contains(row, " "+want[i]+" ") {
			t.Errorf("the history does not end with %v:\n%s", want, out)
		}
	}
}

// Most Compose files have no health check. From here on, the site has none.
func (s *shop) withoutHealthCheck(t *testing.T) {
	file := readFile(t, filepath.Join(s.dir, "compose.yml"))
	check := "    healthcheck:\n      test: [CMD, python"
	s.write(t, "compose.yml", strings.Replace(file, check+between(file, check, "    deploy:"), "", 1))
	s.mustDeploy(t, s.version)
	if got := s.service(t, "shop_web").Spec.TaskTemplate.ContainerSpec.Healthcheck; got != nil {
		t.Fatalf("the site still has the health check %+v", got)
	}
	s.expectVersion(t, s.version, 2)
}

// The site waits for something, for longer than an update watches a replica that runs, and then gives up.
func (s *shop) neverListens(t *testing.T) {
	defer s.visit(t)()
	s.edit(t, "app/web.py", func(text string) string {
		return text + "import time\ntime.sleep(10)\nraise SystemExit(1)\n"
	})
	before := s.waitRunning(t, "shop_web", 2)
	out, err := s.deploy(t, "4", "--rollback-on-failure")
	if err == nil || !strings.Contains(out+err.Error(), "exited before it was ready: nothing listens on port 8000") {
		t.Errorf("the deployment does not fail with what it tried: %v\n%s", err, out)
	}
	s.expectVersion(t, s.version, 2)
	s.expectOutcomes(t, "failed", "succeeded")
	s.expectSurvivor(t, before)
}

// Without a rollback, the update stays paused, and its replica is tried again and again. It gets no request.
func (s *shop) respondsOnly500(t *testing.T) {
	defer s.visit(t)()
	s.edit(t, "app/web.py", func(text string) string {
		return text + "@app.middleware('http')\nasync def broken(request, call_next):\n    raise KeyError('SECRET_KEY')\n"
	})
	s.edit(t, "compose.yml", func(text string) string { // a test has no five minutes
		const domain = "        miniswarm.domain:"
		return strings.Replace(text, domain, "        miniswarm.update.ready-timeout: 20s\n"+domain, 1)
	})
	before := s.waitRunning(t, "shop_web", 2)
	const cause = "GET " + shopName + "/ on port 8000 returned status 500"
	out, err := s.deploy(t, "5")
	if err == nil || !strings.Contains(out+err.Error(), cause) || !strings.Contains(err.Error(), "SECRET_KEY") {
		t.Errorf("the deployment does not fail with the status and the traceback: %v\n%s", err, out)
	}
	eventually(t, "the restarted replica waits too", stepTimeout, func() error {
		if !slices.ContainsFunc(s.allTasks(t, "shop_web"), func(task swarm.Task) bool {
			return task.Status.State == swarm.TaskStateStarting && strings.Contains(task.Status.Err, cause)
		}) {
			return errors.New("no task waits")
		}
		return nil
	})
	s.waitForOrders(t)
	s.miniswarm(t, "vm1", "stack", "rollback", "shop")
	s.expectVersion(t, s.version, 2)
	s.expectOutcomes(t, "failed", "succeeded")
	s.expectSurvivor(t, before)
}

// expectSurvivor checks that one of the site's replicas has served all along.
func (s *shop) expectSurvivor(t *testing.T, before []replica) {
	t.Helper()
	now := s.waitRunning(t, "shop_web", 2)
	if !slices.ContainsFunc(before, func(r replica) bool { return slices.Contains(now, r) }) {
		t.Errorf("both replicas were replaced: %+v, and now %+v", before, now)
	}
}

// Two pipelines deploy. The first still waits for its migration when the second replaces that with its own, which
// completes. The first must not take that for its turn.
func (s *shop) twoAtOnce(t *testing.T) {
	slow := t.TempDir()
	if err := os.CopyFS(slow, os.DirFS(s.dir)); err != nil {
		t.Fatal(err)
	}
	hangs := []byte("import signal, sys, time\nsignal.signal(signal.SIGTERM, lambda *_: sys.exit(1))\ntime.sleep(600)\n")
	if err := os.WriteFile(filepath.Join(slow, "app/migrate.py"), hangs, 0o644); err != nil {
		t.Fatal(err)
	}
	first := make(chan error, 1)
	go func() {
		_, err := s.deployFrom(t, "vm1", slow, "6")
		first <- err
	}()
	eventually(t, "the first deployment migrates", releaseLimit, func() error {
		tasks := s.allTasks(t, "shop_migrate")
		if !slices.ContainsFunc(tasks, func(task swarm.Task) bool { return task.Status.State == swarm.TaskStateRunning }) {
			return fmt.Errorf("the migration's tasks: %+v", tasks)
		}
		return nil
	})
	s.mustDeploy(t, "7")
	history := strings.Fields(s.miniswarm(t, "vm1", "stack", "history", "--format", "{{.Release}}", "shop"))
	newer := "release " + history[len(history)-1]
	if err := <-first; err == nil || !strings.Contains(err.Error(), newer) {
		t.Errorf("the first deployment does not fail because of %s: %v", newer, err)
	}
	s.expectVersion(t, "7", 2)
	web, worker := s.waitRunning(t, "shop_web", 2), s.waitRunning(t, "shop_worker", 1)
	if !sameDigest(web[0].image, worker[0].image) {
		t.Errorf("the site runs %s, but the worker %s", web[0].image, worker[0].image)
	}
}

func sameDigest(a, b string) bool {
	return a[strings.LastIndex(a, ":"):] == b[strings.LastIndex(b, ":"):]
}
