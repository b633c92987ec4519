package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/stack"
	"github.com/docker/cli/cli/flags"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"
)

//lint:file-ignore SA1019 Docker's own command is what ours is compared with.

// randomOrder matches what depends on the order in which services are created. With Docker that order is random.
var randomOrder = regexp.MustCompile(`(/services/)[^/]+/update.version=[0-9]+`)

// ownLabels matches the service labels that Docker does not write. A change of them replaces no task.
var ownLabels = regexp.MustCompile(`,"io\.miniswarm\.(expose|host-data|maybe-init)":"(\\.|[^"\\])*"`)

// recorder passes requests on to a daemon and remembers what they write.
type recorder struct {
	mu     sync.Mutex
	writes []string // METHOD path?query body, guarded by mu
}

func (rec *recorder) ServeHTTP(w http.ResponseWriter, r *http.Request, to http.Handler) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	onlyAsks := r.URL.Path == "/miniswarm/check" || strings.HasPrefix(r.URL.Path, "/miniswarm/plan/") ||
		strings.HasSuffix(r.URL.Path, "/missing")
	ofHistory := strings.HasPrefix(r.URL.Path, "/miniswarm/stacks/") // Docker has no releases
	if r.Method != http.MethodGet && r.Method != http.MethodHead && !onlyAsks && !ofHistory {
		var indented bytes.Buffer
		if json.Indent(&indented, ownLabels.ReplaceAll(body, nil), "", "  ") != nil {
			indented.Write(body)
		}
		rec.mu.Lock()
		uri := randomOrder.ReplaceAllString(r.URL.RequestURI(), "$1")
		rec.writes = append(rec.writes, r.Method+" "+uri+" "+r.Header.Get("X-Registry-Auth")+"\n"+indented.String())
		rec.mu.Unlock()
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	to.ServeHTTP(w, r)
}

// record serves a fresh fake daemon behind a recorder.
func record(t *testing.T) (host string, rec *recorder) {
	t.Helper()
	f := startFake(t, t.TempDir())
	f.member = true
	f.networks = append(
		f.networks, network.Summary{Name: "existing", ID: "network-existing", Scope: "swarm", Driver: "overlay"},
	)
	f.secrets = append(
		f.secrets,
		swarm.Secret{ID: "secret-given", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "given"}}},
	)
	f.configs = append(
		f.configs,
		swarm.Config{ID: "config-given", Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: "given"}}},
	)
	target, err := url.Parse("http://daemon")
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DialContext: dialSocket(f.socket)}
	rec = &recorder{}
	front := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { rec.ServeHTTP(w, r, proxy) }),
	)
	t.Cleanup(front.Close)
	return "tcp://" + strings.TrimPrefix(front.URL, "http://"), rec
}

func (rec *recorder) sorted() []string {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	out := slices.Clone(rec.writes)
	slices.Sort(out)
	return out
}

// "stack deploy" sends the same requests as Docker's for every file that both read alike.
func TestStackDeployWritesTheSameAsDocker(t *testing.T) {
	t.Setenv("FROM_ENV", "from the environment")
	t.Setenv("EMPTY", "")
	t.Setenv("D", "") // only Docker's loader fills in "D=" from the environment
	t.Setenv("PASSWORD_FILE", "../../cmd/miniswarm/testdata/corpus/files/key")
	t.Setenv("IMAGE", "registry.local/web:2")
	t.Setenv("HOME", t.TempDir())
	for _, c := range []struct{ name, files, more string }{
		{"minimal", "minimal.yml", ""},
		{"everything", "everything.yml", ""},
		{"keys that are ignored", "ignored.yml", ""},
		{"jobs", "jobs.yml", ""},
		{"external objects", "external.yml", ""},
		{"several files", "everything.yml override.yml", ""},
		{"blue and green", "../../../../examples/bluegreen/compose.yml", ""},
		{"secrets and configs", "../../../../examples/secrets/compose.yml", ""},
		{"the prime service", "../../../../examples/prime/compose.yml", ""},
		{"prune", "minimal.yml", "--prune"},
		{"images are not resolved", "minimal.yml", "--resolve-image=never"},
		{"with registry auth", "minimal.yml", "--with-registry-auth"},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := []string{"deploy", "--detach"}
			for _, file := range strings.Fields(c.files) {
				args = append(args, "-c", filepath.Join("testdata", "corpus", file))
			}
			args = append(append(args, strings.Fields(c.more)...), "shop")

			host, docker := record(t)
			for range 2 { // the second time updates
				dockerStack(t, host, args...)
			}
			host, ours := record(t)
			for range 2 {
				if code, out, errs := callAt(t, host, append([]string{"stack"}, args...)...); code != 0 {
					t.Fatalf("miniswarm stack deploy: code %d\n%s%s", code, out, errs)
				}
			}
			want, got := docker.sorted(), ours.sorted()
			if strings.Contains(c.files, " ") { // Docker sorts the mounts of merged files
				want, got = sortMounts(want), sortMounts(got)
			}
			if len(want) == 0 {
				t.Fatal("nothing was written")
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("Docker's requests (-) and ours (+):\n%s", diff)
			}
		})
	}
}

func sortMounts(writes []string) []string {
	for i, w := range writes {
		if mounts := gjson.Get(w, "TaskTemplate.ContainerSpec.Mounts"); mounts.Exists() {
			var all []string
			for _, m := range mounts.Array() {
				all = append(all, m.Raw)
			}
			slices.Sort(all)
			writes[i] = strings.Replace(w, mounts.Raw, strings.Join(all, ","), 1)
		}
	}
	return writes
}

// dockerStack runs Docker's own command.
func dockerStack(t *testing.T, host string, args ...string) {
	t.Helper()
	dc, err := command.NewDockerCli(command.WithCombinedStreams(io.Discard))
	if err != nil {
		t.Fatal(err)
	}
	opts := flags.NewClientOptions()
	opts.Hosts = []string{host}
	if err := dc.Initialize(opts); err != nil {
		t.Fatal(err)
	}
	cmd := stack.NewStackCommand(dc)
	cmd.SetArgs(args)
	cmd.SilenceUsage = true
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("docker stack deploy: %v", err)
	}
}

// Earlier releases read files with Docker's loader, which spells some values in another way.
func TestDeployingAfterDockerChangesNothing(t *testing.T) {
	for _, files := range []string{"spelling", "spelling spelling", "everything override"} {
		args := []string{"stack", "deploy", "--detach", "shop"}
		for _, file := range strings.Fields(files) {
			args = append(args, "-c", "testdata/corpus/"+file+".yml")
		}
		host, _ := record(t)
		dockerStack(t, host, args[1:]...)
		inspect := []string{"service", "inspect", "--format", "{{json .Spec}}", "shop_web"}
		_, before, _ := callAt(t, host, inspect...)
		code, _, errs := callAt(t, host, args...)
		_, after, _ := callAt(t, host, inspect...)
		if after = ownLabels.ReplaceAllString(after, ""); code != 0 || before == "" || after != before {
			t.Errorf("%s: code %d, %s\n%s", files, code, errs, cmp.Diff(before, after))
		}
	}
}

func TestKeysThatAnOldEngineLosesAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f.yml")
	text := "services:\n  web:\n    image: a\n    healthcheck: {start_interval: 1s}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for version, want := range map[string]bool{"1.41": true, "1.44": false} {
		t.Setenv("DOCKER_API_VERSION", version)
		host, _ := record(t)
		code, _, errs := callAt(t, host, "stack", "deploy", "--detach", "-c", file, "shop")
		if code != 0 || strings.Contains(errs, "f.yml:4: services.web.healthcheck.start_interval: ignored") != want {
			t.Errorf("API %s: code %d, %s", version, code, errs)
		}
	}
}
