package e2e

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
)

// rolloutService is a service that runs testdata/behave. What is not set keeps miniswarm's default.
type rolloutService struct {
	version string // the version of the release that has last changed it
	does    string // the program's flags

	domain string // first label and port, such as "www:8000"
	ports  []int  // published in this order, from the stack's first port on

	replicas              int
	startFirst, rollsBack bool
	fileCheck, imageCheck bool
	built                 bool
	restart               string
	dependsOn, migratedBy string
	keys                  composeKeys // added to the others, or in their place
}

type composeKeys map[string]any

func checkOf(url string) composeKeys {
	return composeKeys{"healthcheck": composeKeys{
		"test": []string{"CMD", "/behave", url}, "interval": "5s", "timeout": "2s",
	}}
}

type rolloutServices map[string]rolloutService

// rolloutStack is the stack of one behavior. Its visitors go to the service "web".
type rolloutStack struct {
	*testCluster
	t         *testing.T
	name, dir string
	firstPort int
	limit     time.Duration // of a command
	services  rolloutServices
	access    *appAccess
}

func buildBehaveImages(t *testing.T, c *testCluster) {
	dir := t.TempDir()
	if err := goBuild(filepath.Join(dir, "behave"), "./testdata/behave", "0"); err != nil {
		t.Fatal(err)
	}
	for tag, check := range map[string]string{
		"plain":   "",
		"checked": `HEALTHCHECK --interval=5s CMD ["/behave", "http://127.0.0.1:8000/healthz"]`,
	} {
		text := "FROM scratch\nCOPY behave /\nENV GOMAXPROCS=1\nENTRYPOINT [\"/behave\"]\n" + check
		if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		ref, err := c.BuildImage(t.Context(), "vm1", dir, "behave:"+tag)
		if err == nil {
			err = c.Preload(t.Context(), ref)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// edit changes a service of the project, or adds one.
func (s *rolloutStack) edit(name, version string, change func(*rolloutService)) {
	service := s.services[name]
	service.version = version
	change(&service)
	s.services[name] = service
}

func (s *rolloutStack) writeProject() {
	services := map[string]any{}
	for name, service := range s.services {
		services[name] = s.composeService(service)
	}
	text, _ := json.Marshal(map[string]any{"services": services}) // maps of plain values always have a form in JSON
	s.write("compose.yml", string(text))
}

func (s *rolloutStack) write(file, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func (s *rolloutStack) composeService(v rolloutService) composeKeys {
	deploy, update := composeKeys{"replicas": max(v.replicas, 1)}, composeKeys{}
	service := composeKeys{"deploy": deploy}
	image := s.Registry() + "/behave:plain"
	if v.imageCheck {
		image = s.Registry() + "/behave:checked"
	}
	if v.built {
		service["build"] = "."
		s.write("Dockerfile", fmt.Sprintf("FROM %s\nENV VERSION=%s BEHAVIOR=%q\n", image, v.version, v.does))
	} else {
		service["image"], service["environment"] = image, composeKeys{"VERSION": v.version, "BEHAVIOR": v.does}
	}
	if v.fileCheck {
		service["healthcheck"] = composeKeys{"test": []string{"CMD", "/behave", "http://127.0.0.1:8000/healthz"},
			"interval": "5s", "start_period": "1m"} // as in docs/guide.md
	}
	if label, port, ok := strings.Cut(v.domain, ":"); ok {
		deploy["labels"] = composeKeys{"miniswarm.domain": s.hostname(label) + ":" + port}
	}
	var ports []string
	for i, port := range v.ports {
		ports = append(ports, fmt.Sprintf("%d:%d", s.firstPort+i, port))
		service["ports"] = ports
	}
	if v.startFirst {
		update["order"] = "start-first"
	}
	if v.rollsBack {
		update["failure_action"] = "rollback"
	}
	if len(update) > 0 {
		deploy["update_config"] = update
	}
	if v.restart != "" {
		service["restart"] = v.restart
	}
	if v.dependsOn != "" {
		service["depends_on"] = []string{v.dependsOn}
	}
	if v.migratedBy != "" {
		service["depends_on"] = composeKeys{v.migratedBy: composeKeys{"condition": "service_completed_successfully"}}
	}
	maps.Copy(service, v.keys)
	return service
}

func (s *rolloutStack) hostname(label string) string { return label + "." + s.name + ".internal" }

// run runs miniswarm in the project's directory, and returns its exit code and all that it has printed.
func (s *rolloutStack) run(args ...string) (code int, out string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), s.limit)
	defer cancel()
	began := time.Now()
	argv := []string{"sh", "-ec", `cd "$0"; DOCKER_BUILDKIT=0 exec "$@" 2>&1`, s.dir, s.binary}
	out, err := s.Output(ctx, "vm1", append(argv, args...)...)
	exit, exited := errors.AsType[*exec.ExitError](err)
	if exited {
		code = exit.ExitCode()
	} else if err != nil {
		code = -1
	}
	s.t.Logf("$ miniswarm %s (%.0f s, exit code %d)\n%s",
		strings.Join(args, " "), time.Since(began).Seconds(), code, out)
	if ctx.Err() != nil {
		s.t.Fatalf("the command has no result after %s", s.limit)
	}
	if err != nil && !exited {
		s.t.Fatal(err)
	}
	return code, out
}

func (s *rolloutStack) deploy(flags ...string) (code int, out string) {
	s.writeProject()
	return s.run(slices.Concat([]string{"stack", "deploy"}, flags, []string{s.name})...)
}

// succeeds and fails check a command that prepares a behavior.
func (s *rolloutStack) succeeds(code int, _ string) {
	s.t.Helper()
	if code != 0 {
		s.t.Fatalf("got exit code %d, want 0", code)
	}
}

func (s *rolloutStack) fails(code int, _ string) {
	s.t.Helper()
	if code != 1 {
		s.t.Fatalf("got exit code %d, want 1", code)
	}
}

// until polls once a second, because many stacks wait at the same time.
func (s *rolloutStack) until(what string, limit time.Duration, check func() error) {
	s.t.Helper()
	eventually(s.t, what, limit, func() error {
		err := check()
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

// awaitOutcome waits until the newest release has one of the outcomes, and returns it.
func (s *rolloutStack) awaitOutcome(outcomes ...string) (newest string) {
	s.t.Helper()
	s.until(fmt.Sprint("the release is one of ", outcomes), s.limit, func() error {
		out := strings.TrimSpace(s.miniswarm(s.t, "vm1", "stack", "history", s.name, "--format", "{{.Outcome}}"))
		if newest = out[strings.LastIndex(out, "\n")+1:]; !slices.Contains(outcomes, newest) {
			return fmt.Errorf("it is %q", newest)
		}
		return nil
	})
	return newest
}

// awaitExits waits until so many tasks of a service have ended.
func (s *rolloutStack) awaitExits(service string, n int) {
	s.until(service+" has exited", s.limit, func() error {
		out := s.miniswarm(s.t, "vm1", "service", "ps", s.name+"_"+service, "--format", "{{.CurrentState}}")
		if strings.Count(out, "Complete")+strings.Count(out, "Failed") < n {
			return errors.New(out)
		}
		return nil
	})
}

func (s *rolloutStack) expectNoExits(service string) {
	out := s.miniswarm(s.t, "vm1", "service", "ps", s.name+"_"+service, "--format", "{{.DesiredState}}")
	if strings.Contains(out, "Shutdown") {
		s.t.Errorf("a replica of %s was replaced", service)
	}
}

// expectRunning does not wait, so it notices an old version that is still stopping.
func (s *rolloutStack) expectRunning(want string) {
	if got, err := s.running(); got != want {
		s.t.Errorf("the containers are %q, want %q: %v", got, want, err)
	}
}

// setStatus changes what a running service responds, as a maintenance switch or the end of an outage does.
func (s *rolloutStack) setStatus(service string, status int) {
	replicas := s.replicas(s.t, s.name+"_"+service)
	if len(replicas) == 0 {
		s.t.Fatalf("no replica of %s runs", service)
	}
	for _, r := range replicas {
		url := fmt.Sprint("http://127.0.0.1:8000/status/", status)
		if _, err := s.Output(s.t.Context(), r.host, "docker", "exec", r.id, "/behave", url); err != nil {
			s.t.Fatal(err)
		}
	}
}

// running asks the engines for the stack's containers, and returns a sorted list such as "db:v1 web:v2 web:v2".
func (s *rolloutStack) running() (string, error) {
	var all []string
	for _, h := range s.hosts {
		engine := s.engine(h.Name)
		list, err := engine.ContainerList(s.t.Context(),
			container.ListOptions{Filters: filters.NewArgs(filters.Arg("name", "^/?"+s.name+"_"))})
		if err != nil {
			return "", err
		}
		for _, one := range list {
			details, err := engine.ContainerInspect(s.t.Context(), one.ID)
			if err != nil {
				return "", err
			}
			version := between(strings.Join(details.Config.Env, "\n")+"\n", "VERSION=", "\n")
			all = append(all, strings.TrimPrefix(one.Labels[serviceLabel], s.name+"_")+":"+version)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " "), nil
}

// siteURL returns the domain of "web", or else its last published port.
func (s *rolloutStack) siteURL() string {
	web := s.services["web"]
	label, _, hasDomain := strings.Cut(web.domain, ":")
	if !hasDomain {
		return fmt.Sprintf("http://node:%d/", s.firstPort+len(web.ports)-1)
	}
	s.access.roots = x509.NewCertPool()
	s.until("the cluster has a CA", stepTimeout, func() error {
		root, err := s.tryMiniswarm(s.t, "vm1", "domain", "ca")
		s.access.roots.AppendCertsFromPEM([]byte(root))
		return err
	})
	return "https://" + s.hostname(label) + "/"
}

// browse loads a page as a new browser does. It fails unless it gets one of the pages, such as "200 v1".
func (s *rolloutStack) browse(ctx context.Context, url string, turn int, pages ...string) error {
	browser := s.access.forVisitor(turn).httpClient()
	defer browser.CloseIdleConnections()
	browser.Jar, _ = cookiejar.New(nil) // it cannot fail
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := browser.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 100))
	if page := fmt.Sprintf("%d %s", resp.StatusCode, body); !slices.Contains(pages, page) {
		return cmp.Or(err, errors.New(page))
	}
	return err
}

// checkPage loads a page twice through each node.
func (s *rolloutStack) checkPage(url, page string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), stepTimeout)
	defer cancel()
	for turn := range 2 * len(s.hosts) {
		if err := s.browse(ctx, url, turn, page); err != nil {
			return err
		}
	}
	return nil
}

func newRolloutStack(t *testing.T, c *testCluster, b rolloutBehavior, firstPort int) *rolloutStack {
	s := &rolloutStack{testCluster: c, t: t, name: b.name, dir: t.TempDir(), firstPort: firstPort,
		limit: beforeReadyTimeout, services: rolloutServices{}, access: new(appAccess)}
	if b.mayStillStart {
		s.limit = afterReadyTimeout
	}
	for _, h := range c.hosts {
		s.access.nodes = append(s.access.nodes, h.Addr)
	}
	maps.Copy(s.services, b.others)
	s.services["web"] = b.web
	for name := range s.services {
		s.edit(name, "v1", func(*rolloutService) {})
	}
	return s
}
