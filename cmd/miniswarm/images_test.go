package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// fakeDockerScript notes its builds. The file "archive" is what it saves.
const fakeDockerScript = `#!/bin/sh
case "$1 $2" in
"image inspect") echo sha256:0 ;;
"image save") cat archive ;;
"image rm" | "image ls" | "image tag" | "system dial-stdio") ;;
*) echo "$*" >>builds; if [ -e broken ]; then echo Cannot connect to the Docker daemon at x; exit 1; fi ;;
esac
`

// project is a directory "shop" with a docker command, and a cluster that stores images. The fields are guarded by mu.
type project struct {
	*fakeDaemon
	address             string
	stored              []api.Image
	inRegistry, onNodes string
	asked               []string // of the registry
}

func newProject(t *testing.T, composeFile string) *project {
	p, dir := &project{fakeDaemon: startFake(t, t.TempDir())}, filepath.Join(t.TempDir(), "shop")
	p.member = true
	p.nodes = make([]swarm.Node, 1)
	p.nodes[0].Description.Platform = swarm.Platform{OS: "linux", Architecture: "x86_64"}
	if err := os.MkdirAll(filepath.Join(dir, "app"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	p.write(t, "docker", fakeDockerScript)
	p.write(t, "compose.yaml", composeFile)
	p.setSource(t, "1")
	server := httptest.NewServer(p.imageRoutes(p.routes()))
	t.Cleanup(server.Close)
	p.address = "tcp://" + server.Listener.Addr().String()
	return p
}

func (p *project) imageRoutes(others http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		response, status := p.response(r)
		body, _ := json.Marshal(response)
		p.mu.Unlock()
		if status == 0 {
			others.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(status)
		_, _ = w.Write(body)
	})
}

func (p *project) response(r *http.Request) (any, int) {
	_, image, isDistribution := strings.Cut(strings.TrimSuffix(r.URL.Path, "/json"), "/distribution/")
	switch {
	case r.URL.Path == api.Images.Path():
		return p.stored, http.StatusOK
	case strings.HasSuffix(r.URL.Path, "/missing"):
		return api.Blobs{}, http.StatusOK
	case strings.HasSuffix(r.URL.Path, "/commit"):
		var req api.CommitRequest
		_ = json.NewDecoder(r.Body).Decode(&req)
		response := api.CommitResponse{Image: api.Image{
			ID: req.Root.Digest, Names: req.Names, Pushed: time.Now(), Platforms: make([]swarm.Platform, 1),
		}}
		for _, name := range req.Names {
			response.Refs = append(response.Refs, cluster.KeptRef(name, req.Root.Digest))
		}
		p.stored = append(p.stored, response.Image)
		return response, http.StatusOK
	case r.URL.Query().Has("on-all-nodes") && r.URL.Query().Get("image") == p.onNodes:
		return nil, http.StatusOK
	case isDistribution && (image == p.inRegistry || strings.HasPrefix(image, cluster.ImageHost)):
		found := map[string]string{"digest": "sha256:" + strings.Repeat("a", 64)}
		return map[string]any{"Descriptor": found}, http.StatusOK
	case isDistribution:
		p.asked = append(p.asked, image)
	}
	return nil, 0
}

func (*project) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// setSource changes what the next build gives.
func (p *project) setSource(t *testing.T, source string) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, text := range map[string]string{
		"manifest.json": `[{"Config":"config"}]`, "config": fmt.Sprintf(`{"os":"%x"}`, sha256.Sum224([]byte(source))),
	} {
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
		_, _ = w.Write([]byte(text))
	}
	_ = w.Close()
	p.write(t, "archive", archive.String())
}

// deploy returns the output, and the builds that it has caused.
func (p *project) deploy(t *testing.T, wantCode int, flags ...string) (output string, builds []string) {
	t.Helper()
	p.write(t, "builds", "")
	code, out, errs := callAt(t, p.address, append([]string{"stack", "deploy", "--detach"}, flags...)...)
	if code != wantCode {
		t.Fatalf("exit code %d:\n%s%s", code, out, errs)
	}
	noted, _ := os.ReadFile("builds")
	return out + errs, slices.Collect(strings.Lines(string(noted)))
}

func (p *project) images() (images []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.services {
		images = append(images, s.Spec.TaskTemplate.ContainerSpec.Image)
	}
	return slices.Sorted(slices.Values(images))
}

func (p *project) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func TestDeployBuildsWhatHasNoName(t *testing.T) {
	p := newProject(t, "services: {web: {build: app}, worker: {build: app}}")
	if out, builds := p.deploy(t, 0, "--dry-run"); len(builds)+len(p.stored)+len(p.asked) > 0 ||
		!strings.Contains(out, "Would build shop_web:latest, shop_worker:latest from ./app for linux/amd64") {
		t.Errorf("a dry run has built %q, pushed %v, asked for %q, and says:\n%s", builds, p.stored, p.asked, out)
	}
	_, builds := p.deploy(t, 0)
	first := p.images()
	if len(builds) != 1 || !strings.HasPrefix(first[1], cluster.ImageHost+"/shop_worker:latest@sha256:") {
		t.Fatalf("built %q, deployed %q", builds, first)
	}
	if p.deploy(t, 0); !slices.Equal(p.images(), first) {
		t.Errorf("unchanged files give %q, not %q", p.images(), first)
	}
	p.setSource(t, "2")
	p.write(t, "broken", "")
	if out, _ := p.deploy(t, 1); !slices.Equal(p.images(), first) ||
		!strings.Contains(out, "compose.yaml:1: services.web.build: ") || !strings.Contains(out, "your Docker at x") {
		t.Errorf("a failed build has deployed %q, and says:\n%s", p.images(), out)
	}
	_ = os.Remove("broken")
	if p.deploy(t, 0); p.images()[0] == first[0] {
		t.Error("a changed source is not deployed")
	}
}

// buildersScript is a docker command whose tags are files, with the id of an image in them. The id 1 is what the build
// gives. The tag shop_web:latest has the id 2 before, and again afterwards if BUILDER is "overtaken".
const buildersScript = `#!/bin/sh
case "$1 $2" in
"image inspect") cat "tags/$6" ;;
"image save") echo "$3" >>builds; cat archive ;;
"image rm") shift 3; cd tags && rm "$@" ;;
build*)
	case "$BUILDER $*" in
	old*--load*) echo unknown flag: --load; exit 125 ;;
	container*--load*) ;;
	container* | elsewhere*) exit ;;
	esac
	for arg; do case $arg in --tag=*) printf 'sha256:%064d' 1 >"tags/${arg#--tag=}" ;; esac; done
	if [ "$BUILDER" = overtaken ]; then printf 'sha256:%064d' 2 >tags/shop_web:latest; fi ;;
esac
`

func TestDeployPushesTheImageThatItHasBuilt(t *testing.T) {
	for builder, code := range map[string]int{"default": 0, "old": 0, "container": 0, "overtaken": 0, "elsewhere": 1} {
		t.Run(builder, func(t *testing.T) {
			p := newProject(t, "services: {web: {build: app}}")
			t.Setenv("BUILDER", builder)
			if err := os.Mkdir("tags", 0o755); err != nil {
				t.Fatal(err)
			}
			p.write(t, "docker", buildersScript)
			p.write(t, "tags/shop_web:latest", fmt.Sprintf("sha256:%064d", 2))
			out, saved := p.deploy(t, code)
			if code == 0 && !slices.Equal(saved, []string{fmt.Sprintf("sha256:%064d\n", 1)}) ||
				code != 0 && (len(saved) > 0 || !strings.Contains(out, "choose another builder")) {
				t.Errorf("pushed %q:\n%s", saved, out)
			}
			if tags, _ := filepath.Glob("tags/*"); len(tags) != 1 {
				t.Errorf("Docker has the tags %q", tags)
			}
		})
	}
}

func TestDeployBuildsANamedImageOnlyIfItMust(t *testing.T) {
	const file = "services: {web: {build: app, image: 'app:1'}, worker: {image: 'app:1'}}"
	for _, c := range []struct {
		name    string
		prepare func(*project)
		flag    string
		says    string // if it is not built
	}{
		{"nowhere", func(*project) {}, "-d", ""},
		{"in its registry", func(p *project) { p.inRegistry = "app:1" }, "-d", "from its registry"},
		{"with --build", func(p *project) { p.inRegistry = "app:1" }, "--build", ""},
		{"on the nodes", func(p *project) { p.onNodes = "app:1" }, "-d", "which every node has"},
		{"stored", func(p *project) { p.stored = []api.Image{{Names: []string{"app:1"}}} }, "-d", "pushed to the cluster"},
		{"no source", func(*project) { _ = os.Remove("app") }, "-d", "the directory ./app does not exist"},
		{"not resolved", func(*project) {}, "--resolve-image=never", "--resolve-image never"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newProject(t, file)
			p.change(func() { c.prepare(p) })
			out, builds := p.deploy(t, 0, c.flag)
			isBuilt, images := c.says == "", p.images()
			if (len(builds) == 1) != isBuilt || images[0] != images[1] || !strings.Contains(out, c.says) ||
				strings.HasPrefix(images[0], cluster.ImageHost) != isBuilt {
				t.Errorf("built %q, deployed %q:\n%s", builds, images, out)
			}
		})
	}
	t.Run("its registry has gone", func(t *testing.T) {
		p := newProject(t, file)
		p.change(func() { p.inRegistry = "app:1" })
		p.deploy(t, 0)
		p.change(func() { p.inRegistry = "" })
		_, same := p.deploy(t, 0)
		p.write(t, "compose.yaml", strings.ReplaceAll(file, ":1", ":2"))
		if _, next := p.deploy(t, 0); len(same)+len(next) > 0 {
			t.Errorf("built %q and %q", same, next)
		}
	})
}

func TestPullPolicyDecidesWhetherToBuild(t *testing.T) {
	const file = "services: {web: {build: app, image: 'app:1', pull_policy: %s}}"
	for _, c := range []struct {
		policy, state string
		builds        int
	}{
		{"missing", "new", 0},
		{"never", "new", 1},
		{"never", "pushed", 0},
		{"build", "new", 1},
		{"build", "pushed", 1},
		{"build", "pulled", 1},
		{"never", "pulled", 0},
	} {
		t.Run(c.policy+" "+c.state, func(t *testing.T) {
			p := newProject(t, fmt.Sprintf(file, "always"))
			p.change(func() { p.inRegistry = "app:1" })
			switch c.state {
			case "pushed":
				p.change(func() { p.stored = []api.Image{{Names: []string{"app:1"}}} })
			case "pulled":
				p.deploy(t, 0)
			}
			p.write(t, "compose.yaml", fmt.Sprintf(file, c.policy))
			if out, builds := p.deploy(t, 0); len(builds) != c.builds {
				t.Errorf("built %q:\n%s", builds, out)
			}
		})
	}
}

func TestDeployBuildsForTheNodesThatMayRunAService(t *testing.T) {
	p := newProject(t, `
services:
  all: {build: {context: app, additional_contexts: {b: "service:base"}}}
  base: {image: base, build: ., deploy: {placement: {constraints: [node.platform.arch==armv7l]}}}`)
	p.change(func() {
		p.nodes = append(p.nodes, swarm.Node{}, p.nodes[0])
		p.nodes[2].Description.Platform.Architecture = "armv7l"
	})
	_, builds := p.deploy(t, 0)
	for i, b := range builds {
		builds[i] = strings.Join(strings.Fields(b)[1:3], " ")
	}
	slices.Sort(builds)
	if want := []string{
		"--platform=linux/amd64 --tag=base", "--platform=linux/amd64 --tag=shop_all:latest-linux-amd64",
		"--platform=linux/arm/v7 --tag=base", "--platform=linux/arm/v7 --tag=base:latest",
		"--platform=linux/arm/v7 --tag=shop_all:latest-linux-arm-v7",
	}; !slices.Equal(builds, want) {
		t.Errorf("got %q, want %q", builds, want)
	}
}

func TestDeployRefusesBuildsThatCannotWork(t *testing.T) {
	for services, want := range map[string]string{
		"a: {build: nowhere}":                                 "nowhere does not exist",
		"a: {build: app, image: x}, b: {build: ., image: x}":  "builds image x:latest with different settings",
		"a: {build: {additional_contexts: {a: 'service:a'}}}": "needs its own image",
	} {
		if out, builds := newProject(t, "services: {"+services+"}").deploy(t, 1); !strings.Contains(out, want) ||
			len(builds) > 0 {
			t.Errorf("%s: built %q:\n%s", services, builds, out)
		}
	}
}

func TestImageListSurvivesAnyPlatform(t *testing.T) {
	p := newProject(t, "")
	odd := swarm.Platform{OS: "a\nb", Architecture: strings.Repeat("c", 1<<20)}
	p.change(func() { p.stored = []api.Image{{Names: []string{"app:1"}, Platforms: []swarm.Platform{odd}}} })
	if _, out, _ := callAt(t, p.address, "image", "ls"); strings.Count(out, "\n") != 2 || len(out) > 400 {
		t.Errorf("image ls prints %d bytes:\n%.400s", len(out), out)
	}
}

func TestImagePushAndList(t *testing.T) {
	p := newProject(t, "")
	for _, step := range [][2]string{
		{"push docker.io/library/app", "app:latest ("},
		{"push app@sha256:" + strings.Repeat("a", 64), "'docker tag' gives an image a name"},
		{"push App", "write NAME[:TAG]"},
		{"ls --format {{.Name}}|{{.Copies}}", "app:latest|0/0\n"},
	} {
		_, out, errs := callAt(t, p.address, strings.Fields("image "+step[0])...)
		if !strings.Contains(out+errs, step[1]) {
			t.Errorf("image %s:\n%s%s", step[0], out, errs)
		}
	}
}

// intercept lets a function see each request first. It returns whether it has responded.
func (p *project) intercept(t *testing.T, handled func(http.ResponseWriter, *http.Request) bool) {
	others := p.imageRoutes(p.routes())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !handled(w, r) {
			others.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	p.address = "tcp://" + server.Listener.Addr().String()
}

func TestUnbuiltImageIsNamedOnce(t *testing.T) {
	p := newProject(t, "services: {web: {build: app, image: 'app:1'}, api: {build: gone, image: 'app:1'}}")
	p.change(func() { p.inRegistry = "app:1" })
	if out, _ := p.deploy(t, 0); strings.Count(out, "uses image") != 2 || strings.Count(out, "add --build") != 1 {
		t.Errorf("the first deployment:\n%s", out)
	}
	if out, _ := p.deploy(t, 0); strings.Contains(out, "uses image") {
		t.Errorf("the second deployment:\n%s", out)
	}
	if out, _ := p.deploy(t, 0, "--dry-run"); strings.Count(out, "uses image") != 2 {
		t.Errorf("a dry run:\n%s", out)
	}
}

func TestFailedDeploymentNamesWhatWasNotBuilt(t *testing.T) {
	p := newProject(t, "services: {web: {build: app, image: 'app:1'}}")
	p.change(func() { p.inRegistry = "app:1" })
	p.intercept(t, func(w http.ResponseWriter, r *http.Request) bool {
		refuses := strings.HasSuffix(r.URL.Path, "/services/create")
		if refuses {
			http.Error(w, "refused", http.StatusConflict)
		}
		return refuses
	})
	const advice = "No image was built for shop_web: to deploy a change of your files, add --build."
	for flag, want := range map[string]bool{"-d": true, "--build": false} {
		if out, _ := p.deploy(t, 1, flag); strings.Contains(out, advice) != want {
			t.Errorf("with %s:\n%s", flag, out)
		}
	}
}

func TestInterruptedBuildChangesNothing(t *testing.T) {
	p := newProject(t, "services: {web: {build: app}}")
	p.write(t, "broken", "") // Ctrl-C reaches docker too
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	p.intercept(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.Images.Path() { // the builds are being planned
			interrupt()
		}
		return false
	})
	code, _, errs := call(ctx, "--host", p.address, "stack", "deploy")
	if code != exitInterrupted || !strings.Contains(errs, "nothing in the stack was changed") ||
		strings.Contains(errs, "Stopped waiting") || len(p.images()) > 0 {
		t.Errorf("code %d, deployed %q:\n%s", code, p.images(), errs)
	}
}
