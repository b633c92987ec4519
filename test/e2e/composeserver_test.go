package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// serverDir has the projects on vm1. A lab's hosts share most directories, but each has its own /etc.
const serverDir = "/etc/projects"

// composeServer is a server with the projects of testdata/server: Traefik and three sites on one external network.
type composeServer struct {
	*testCluster
	writers map[string]*recordWriter // by site
	// typed has all commands and edited files, for the comparison with the manual.
	typed strings.Builder
}

// TestComposeServer follows docs/compose-server.md while clients write to every site.
func TestComposeServer(t *testing.T) {
	s := newComposeServer(t)
	s.startClients(t)
	s.step(t, "init", nil, func() { s.initFirstManager(t) })
	s.takeOver(t, "files")
	s.takeOver(t, "notes")
	s.takeOver(t, "traefik")
	s.takeOver(t, "registry")
	s.goBack(t, "notes")
	s.step(t, "reboot", serverSites, func() {
		for _, action := range []hostAction{s.StopDaemon, s.StopEngine, s.Fail, s.Start} {
			inject(t, action, "vm1")
		}
		s.waitReconnected(t, "vm1")
	})

	s.managers = []string{"vm1", "vm2", "vm3"}
	s.step(t, "join", nil, func() { s.joinOtherManagers(t) })
	s.takeOver(t, "notes")
	for _, site := range serverSites {
		s.release(t, site)
	}

	s.switchToOverlay(t)
	s.step(t, "drain", serverSites, func() {
		s.shell(t, ".", "miniswarm node update --availability drain --move-volumes --wait vm1")
		eventually(t, "vm1 runs no container", stepTimeout, func() error {
			_, err := s.Output(t.Context(), "vm1", "sh", "-ec", `ids=$(docker ps --quiet); test -z "$ids"`)
			return err
		})
	})
	s.switchToDomains(t)
	s.expectFollowed(t, "docs/compose-server.md")
}

func newComposeServer(t *testing.T) *composeServer {
	s := &composeServer{testCluster: ownCluster(t, "server", lab.Options{Nodes: 3})}
	s.managers, s.workers = []string{"vm1"}, nil
	s.pushStandIns(t, "traefik:v3.7", "nginx:1.26", "python:3.13-slim", "postgres:17", "registry:2")
	projects, err := filepath.Abs("testdata/server")
	if err != nil {
		t.Fatal(err)
	}
	s.runScript(t, "vm1", fmt.Sprintf(`cp -r %q %s; cd %[2]s
sed -i 's,image: ,&%s/,' */compose.yml
install -d -o 101 -g 101 files/data
docker network create proxy
for project in *; do %s --project-directory $project up --detach; done`,
		projects, serverDir, s.Registry(), composeProgram))
	return s
}

// shell runs a script in a project's directory, and returns all that it has printed.
func (s *composeServer) shell(t *testing.T, project, script string) string {
	t.Helper()
	fmt.Fprintln(&s.typed, script)
	out := s.runScript(t, "vm1", fmt.Sprintf("exec 2>&1; cd %s/%s; PATH=%q:$PATH\n%s",
		serverDir, project, filepath.Dir(s.binary), strings.ReplaceAll(script, "docker compose", composeProgram)))
	t.Logf("%s$ %s\n%s", project, script, out)
	return out
}

// sitesOf returns the sites that a change of a project may interrupt.
func sitesOf(project string) []string {
	if project == "traefik" {
		return serverSites
	}
	return []string{project}
}

func (s *composeServer) takeOver(t *testing.T, project string) {
	s.step(t, "dry run of "+project, nil, func() { s.shell(t, project, "miniswarm stack deploy --take-over --dry-run") })
	s.step(t, "takeover of "+project, sitesOf(project), func() {
		s.shell(t, project, "miniswarm stack deploy --take-over")
		if running := strings.TrimSpace(s.shell(t, project, "docker compose ps --quiet")); running != "" {
			t.Fatalf("Compose still runs %s", running)
		}
	})
}

func (s *composeServer) goBack(t *testing.T, project string) {
	s.step(t, "going back with "+project, sitesOf(project), func() {
		s.shell(t, project, "miniswarm stack rm --wait "+project+"\ndocker compose start")
	})
}

func (s *composeServer) release(t *testing.T, site string) {
	s.step(t, "release of "+site, sitesOf(site), func() {
		s.shell(t, site, "echo RELEASE=2 >.env; miniswarm stack deploy")
		expectParts(t, s.miniswarm(t, "vm1", "service", "exec", site+"_web", "env"), "RELEASE=2")
	})
}

// switchToOverlay puts Traefik on both networks, so that the sites can change one at a time.
func (s *composeServer) switchToOverlay(t *testing.T) {
	const (
		dockerProvider = "      - --providers.docker.exposedByDefault=false\n"
		swarmProvider  = `      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.network=edge
      - --providers.swarm.refreshSeconds=2
`
		onManager    = "\n    deploy:\n      placement: {constraints: [node.role == manager]}"
		bridge       = "  proxy: {external: true}\n"
		overlay      = "  proxy: {name: edge, external: true}\n"
		labels       = "    labels:\n"
		deployLabels = "    deploy:\n      labels:\n      - traefik.swarm.lbswarm=true\n"
	)
	s.step(t, "new network", nil, func() { s.shell(t, ".", "miniswarm network create --driver overlay edge") })
	s.deployEdited(t, "traefik",
		dockerProvider, dockerProvider+swarmProvider,
		"[proxy]", "[proxy, edge]"+onManager,
		bridge, bridge+"  edge: {external: true}\n")
	s.deployEdited(t, "files",
		bridge, overlay,
		labels, deployLabels+"      - traefik.http.services.files.loadbalancer.server.port=80\n")
	s.deployEdited(t, "notes",
		bridge, overlay,
		labels, deployLabels,
		"      - traefik.docker.network=proxy\n", "")
	s.deployEdited(t, "registry",
		"name: proxy", "name: edge",
		labels, deployLabels+"      - traefik.http.services.registry.loadbalancer.server.port=5000\n")
	s.deployEdited(t, "traefik",
		dockerProvider, "",
		"[proxy, edge]", "[edge]",
		bridge, "")
}

func (s *composeServer) switchToDomains(t *testing.T) {
	for site, port := range map[string]int{"files": 80, "notes": 8000, "registry": 5000} {
		s.shell(t, site, fmt.Sprintf(`cat >compose.override.yml <<END
services:
  web:
    deploy:
      labels:
        miniswarm.domain: %s.internal:%d
END`, site, port))
	}
	s.step(t, "domain beside Traefik", nil, func() {
		refusal := s.shell(t, "files", "! miniswarm stack deploy")
		expectParts(t, refusal, "service traefik_traefik publishes", "If it is a reverse proxy")
		expectNone(t, refusal, "service update")
	})
	s.step(t, "domains", serverSites, func() {
		s.shell(t, ".", "miniswarm stack rm --wait traefik")
		for _, site := range serverSites {
			s.shell(t, site, "miniswarm stack deploy")
		}
	})
}

// deployEdited deploys a project after replacing texts in its Compose file.
func (s *composeServer) deployEdited(t *testing.T, project string, oldAndNew ...string) {
	file := filepath.Join(serverDir, project, "compose.yml")
	text := strings.TrimSpace(s.runScript(t, "vm1", "cat "+file)) + "\n"
	for i := 0; i < len(oldAndNew); i += 2 {
		expectParts(t, text, oldAndNew[i])
	}
	text = strings.NewReplacer(oldAndNew...).Replace(text)
	s.typed.WriteString(text)
	s.runScript(t, "vm1", fmt.Sprintf("cp %q %s", writeFile(t, "compose.yml", text), file))
	s.step(t, "new networks of "+project, sitesOf(project), func() { s.shell(t, project, "miniswarm stack deploy") })
}

// expectFollowed checks that the test has used every line in the code blocks of a page.
func (s *composeServer) expectFollowed(t *testing.T, page string) {
	blocks := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(readFile(t, "../../"+page), -1)
	if len(blocks) == 0 {
		t.Fatalf("%s has no code blocks", page)
	}
	for _, block := range blocks {
		for line := range strings.Lines(block[1]) {
			code, _, _ := strings.Cut(line, "#")
			if !strings.Contains(s.typed.String(), strings.TrimSpace(code)+"\n") {
				t.Errorf("%s has a line that the test does not use: %s", page, line)
			}
		}
	}
}
