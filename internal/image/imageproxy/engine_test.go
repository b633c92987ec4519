package imageproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	registrytypes "github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/system"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	fake "github.com/miniswarm/miniswarm/internal/testkit/fakemanagers"
)

// What real engines do with the registry is tested in package imageclean.

// puller is an engine whose pulls a test performs.
type puller struct {
	engineclient.Engine
	engineclient.ImageStore
	pull  func(ctx context.Context, ref, auth string) error
	names []string
	info  system.Info
}

func (p *puller) Info(context.Context) (system.Info, error) { return p.info, nil }

func (p *puller) Pull(ctx context.Context, ref, auth string, _ func()) error {
	return p.pull(ctx, ref, auth)
}

func (p *puller) Tag(_ context.Context, _, name string) error {
	p.names = append(p.names, name)
	return nil
}

func (p *puller) RemoveName(context.Context, string) error { return nil }

func setUp(t *testing.T) (*Engine, *puller, *fake.Managers) {
	p, m := &puller{}, fake.Start()
	t.Cleanup(m.Close)
	return New(p, p, m.Fetcher(), slog.New(slog.DiscardHandler)), p, m
}

// request sends a request for a path below the repository of ref, and reads the response.
func request(ctx context.Context, method, ref, auth, path string) (status int, err error) {
	repository, _, _ := strings.Cut(ref, "@")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+strings.Replace(repository, "/", "/v2/", 1)+path, nil)
	if err != nil {
		return 0, err
	}
	if login, _ := registrytypes.DecodeAuthConfig(auth); login.Password != "" {
		req.SetBasicAuth(login.Username, login.Password)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

func TestRegistryIsReadOnlyAndForTheEngineOnly(t *testing.T) {
	e, p, m := setUp(t)
	id, layers := m.AddImage("layer")
	wrong, _ := registrytypes.EncodeAuthConfig(registrytypes.AuthConfig{Username: user, Password: "guess"})
	p.pull = func(ctx context.Context, ref, auth string) error {
		if !Temporary(ref) || auth == wrong {
			t.Errorf("the engine pulls %s with %s", ref, auth)
		}
		for _, c := range []struct {
			method, auth, path string
			want               int
		}{
			{"GET", auth, "/manifests/" + id, http.StatusOK},
			{"GET", auth, "/blobs/" + layers[0], http.StatusOK},
			{"GET", "", "/manifests/" + id, http.StatusUnauthorized},
			{"GET", wrong, "/blobs/" + layers[0], http.StatusUnauthorized},
			{"PUT", auth, "/manifests/" + id, http.StatusMethodNotAllowed},
			{"GET", auth, "/tags/list", http.StatusNotFound},
		} {
			if got, err := request(ctx, c.method, ref, c.auth, c.path); got != c.want || err != nil {
				t.Errorf("%s %s: got %d, %v, want %d", c.method, c.path, got, err, c.want)
			}
		}
		return nil
	}
	if err := e.Pull(t.Context(), cluster.KeptRef("team/web:1", id), wrong, nil); err != nil {
		t.Fatal(err)
	}
	if want := "[miniswarm.internal/team/web:" + id[len("sha256:"):] + "]"; fmt.Sprint(p.names) != want {
		t.Errorf("the image has the names %v, want %s", p.names, want)
	}
	if e.registry.port != nil {
		t.Error("the port is still open")
	}
}

func TestAnOldEngineIsNamedForZstdLayers(t *testing.T) {
	e, p, m := setUp(t)
	for _, c := range []struct {
		version, layer string
		named          bool
	}{
		{"20.10.24", ocispec.MediaTypeImageLayerZstd, true},
		{"20.10.24", ocispec.MediaTypeImageLayerGzip, false},
		{"26.1.5", ocispec.MediaTypeImageLayerZstd, false},
	} {
		id := m.Add(fmt.Appendf(nil, `{"layers": [{"mediaType": %q}]}`, c.layer))
		p.info.ServerVersion = c.version
		p.pull = func(ctx context.Context, ref, auth string) error {
			_, err := request(ctx, "GET", ref, auth, "/manifests/"+id)
			return errors.Join(err, errors.New("invalid tar header"))
		}
		err := e.Pull(t.Context(), cluster.KeptRef("web:1", id), "", nil)
		if err == nil || strings.Contains(err.Error(), "cannot unpack the image's zstd layers") != c.named {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPortStaysUntilTheLastPullHasEnded(t *testing.T) {
	e, p, m := setUp(t)
	id, layers := m.AddImage("layer")
	ref := cluster.KeptRef("web:1", id)
	p.pull = func(ctx context.Context, _, _ string) error {
		var ended, auth string
		p.pull = func(_ context.Context, r, a string) error {
			ended, auth = r, a
			return context.Canceled
		}
		_ = e.Pull(ctx, ref, "", nil)
		if status, err := request(ctx, "GET", ended, auth, "/blobs/"+layers[0]); status != http.StatusOK {
			t.Errorf("a download that the other pull began got %d, %v", status, err)
		}
		return nil
	}
	if err := e.Pull(t.Context(), ref, "", nil); err != nil {
		t.Fatal(err)
	}
}

func TestFailedPullNamesItsCause(t *testing.T) {
	for name, c := range map[string]struct {
		fault fake.Fault
		is    error
		says  string
	}{
		"missing":     {fake.Lacks, blobfetch.ErrMissing, "'miniswarm image push web:1'"},
		"unreachable": {fake.Refuses, blobfetch.ErrUnreachable, "manager b: connection refused"},
		"damaged":     {fake.Damages, blobfetch.ErrDamaged, "'miniswarm image push web:1'"},
	} {
		t.Run(name, func(t *testing.T) {
			e, p, m := setUp(t)
			e.damagePause = 0
			id, layers := m.AddImage("layer")
			m.Fail(c.fault, c.fault, c.fault)
			p.pull = func(ctx context.Context, ref, auth string) error {
				_, _ = request(ctx, "GET", ref, auth, "/manifests/"+id)
				_, _ = request(ctx, "GET", ref, auth, "/blobs/"+layers[0])
				return errors.New("the engine's words")
			}
			err := e.Pull(t.Context(), cluster.KeptRef("web:1", id), "", nil)
			if !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestEngineWithAnotherLoopback(t *testing.T) {
	e, p, m := setUp(t)
	id, _ := m.AddImage("layer")
	p.pull = func(context.Context, string, string) error { return errors.New("connection refused") }
	err := e.Pull(t.Context(), cluster.KeptRef("web:1", id), "", nil)
	if err == nil || !strings.Contains(err.Error(), "one network namespace") {
		t.Errorf("got %v", err)
	}
}

func TestEngineNeverPullsFromTheClustersHostName(t *testing.T) {
	e, p, _ := setUp(t)
	var pulled []string
	p.pull = func(_ context.Context, ref, auth string) error {
		pulled = append(pulled, ref+" "+auth)
		return nil
	}
	if err := e.Pull(t.Context(), cluster.ImageHost+"/web:1", "login", nil); err == nil {
		t.Error("an image without a digest was pulled")
	}
	if err := e.Pull(t.Context(), "nginx:1", "login", nil); err != nil || fmt.Sprint(pulled) != "[nginx:1 login]" {
		t.Errorf("the engine pulled %v, error %v", pulled, err)
	}
}

func TestMediaType(t *testing.T) {
	const dockers = "application/vnd.docker.distribution.manifest.list.v2+json"
	for content, want := range map[string]string{
		`{"mediaType": "` + dockers + `", "manifests": []}`: dockers,
		`{"manifests": []}`: ocispec.MediaTypeImageIndex,
		`{"layers": []}`:    ocispec.MediaTypeImageManifest,
	} {
		if got := mediaType([]byte(content)); got != want {
			t.Errorf("%s: got %s", content, got)
		}
	}
}
