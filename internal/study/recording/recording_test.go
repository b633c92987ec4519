package recording

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/text/encoding/unicode"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
)

const (
	private     = "hunter2"
	privateSpec = `{
	"Name": "web", "Mode": {"Replicated": {"Replicas": 3}},
	"Labels": {"team": "shop", "proxy.basicAuth.users": "hunter2", "db": "postgres://me:hunter2@db"},
	"TaskTemplate": {
		"LogDriver": {"Options": {"splunk": "hunter2"}}, "Networks": [{"Target": "net"}],
		"ContainerSpec": {
			"Image": "web:1", "Env": ["PW=hunter2"], "Command": ["hunter2"], "Args": ["-p", "hunter2"],
			"Labels": {"API_KEY": "hunter2"}, "Healthcheck": {"Test": ["CMD-SHELL", "ping hunter2"]},
			"Mounts": [{"VolumeOptions": {"DriverConfig": {"Options": {"o": "password=hunter2"}}}}]
		}
	}}`
)

// sampleFrames returns the frames of a cluster that has a private value wherever one can be.
func sampleFrames(t testing.TB) ([]simulate.Frame, swarm.ServiceSpec) {
	w, key := simulate.New(simulate.Options{}), []byte(private)
	c := *w.Snapshot().Cluster()
	c.RootCAKey, c.MeshKey, c.UnlockKeys, c.Rotation = key, key, key, &cluster.RootRotation{RootCAKey: key}
	c.JoinTokens = swarm.JoinTokens{Worker: private, Manager: private}
	c.Spec.CAConfig = swarm.CAConfig{SigningCAKey: private, ExternalCAs: []*swarm.ExternalCA{{URL: private}}}
	secret, config, net := &cluster.Secret{}, &cluster.Config{}, &cluster.Network{}
	secret.ID, secret.Spec.Data, config.ID, config.Spec.Data = "secret", key, "config", key
	net.ID, net.Spec.Labels = "net", map[string]string{"token": private}
	s := &cluster.Service{RegistryAuth: private, PreviousRegistryAuth: private}
	if s.ID, s.PreviousSpec = "web", &s.Spec; json.Unmarshal([]byte(privateSpec), &s.Spec) != nil {
		t.Fatal("the spec is not JSON")
	}
	frames := []simulate.Frame{w.Frame()}
	for _, e := range []simulate.EventFunc{
		func(w *simulate.World) error {
			return errors.Join(w.Join(make([]simulate.Machine, 2)...), w.Commit(cluster.UpdateOf(&c),
				cluster.CreateOf(secret), cluster.CreateOf(config), cluster.CreateOf(net), cluster.CreateOf(s)))
		},
		func(w *simulate.World) error { return w.RemoveNodes(slices.Collect(w.Snapshot().Nodes())[0]) },
	} {
		f, err := w.Do(e)
		if err != nil {
			t.Fatal(err)
		}
		frames = slices.AppendSeq(append(frames, f), w.Until(w.Now().Add(time.Minute)))
	}
	return append(frames, w.Frame()), s.Spec
}

func encode(t testing.TB, key string, frames ...simulate.Frame) string {
	var b strings.Builder
	w := NewWriter(&b, []byte(key))
	for _, f := range frames {
		if err := w.Write(f); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

func decode(text string) (frames []simulate.Frame, _ error) {
	for f, err := range Read(strings.NewReader(text)) {
		if err != nil {
			return frames, err
		}
		frames = append(frames, f)
	}
	return frames, nil
}

func TestRecordingHasNothingPrivate(t *testing.T) {
	frames, _ := sampleFrames(t)
	w := simulate.FromFrame(frames[len(frames)-1], simulate.Options{})
	failed := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "mount smb://me:hunter2@nas: password=hunter2,ro"}
	for task := range w.Snapshot().Tasks() {
		if err := w.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &failed})); err != nil {
			t.Fatal(err)
		}
	}
	frames = slices.AppendSeq(frames, w.Until(w.Now()))
	last := frames[len(frames)-1].Snapshot
	before, _ := last.Digest()
	text := encode(t, private, frames...)
	for line := range strings.Lines(text) {
		if strings.Contains(line, private) || strings.Contains(line, base64.StdEncoding.EncodeToString([]byte(private))) {
			t.Fatalf("a private value is in %s", line)
		}
	}
	for _, kept := range []string{`"team":"shop"`, "PW=masked-", "web:1", "smb://***@nas: password=***,ro; restarts"} {
		if !strings.Contains(text, kept) {
			t.Errorf("the recording lacks %s", kept)
		}
	}
	if after, _ := last.Digest(); after != before {
		t.Error("masking has changed the cluster's own objects")
	}
	if first := encode(t, "", frames...); first == encode(t, "", frames...) {
		t.Error("two recordings have the same masks, so values could be guessed")
	}
}

func TestFramesAreReadAsWritten(t *testing.T) {
	want, _ := sampleFrames(t)
	text := encode(t, "", want...)
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = io.WriteString(z, text)
	_ = z.Close()
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	for name, form := range map[string]string{
		"plain": text, "gzip": zipped.String(), "UTF-16": utf16, "no last line end": strings.TrimSpace(text),
		"Windows": "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"),
	} {
		got, err := decode(form)
		if err != nil || len(got) != len(want) {
			t.Fatalf("%s: %d of %d frames, %v", name, len(got), len(want), err)
		}
		for i := range got {
			if !reflect.DeepEqual(got[i].Lines(), want[i].Lines()) || simulate.Moves(got[i].Snapshot, want[i].Snapshot) != nil {
				t.Errorf("%s: frame %d says %v, want %v", name, i, got[i].Lines(), want[i].Lines())
			}
		}
	}
	if got, err := decode(text[:len(text)-10]); !errors.Is(err, ErrCutOff) || len(got) != len(want)-1 {
		t.Errorf("cut off: %d of %d frames, %v", len(got), len(want), err)
	}
	for text, want := range map[string]string{
		"": "empty", "nodes: 3\n": "not a recording", "{}\n": "not a recording", `{"Frame":2}`: "newer miniswarm",
		`{"Decisions":[{"Placement":{"rejected":[{"filter":"new"}]}}]}`: "line 1: unknown scheduler filter",
	} {
		if _, err := decode(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestTheLimitCountsBytesWithoutCompression(t *testing.T) {
	frames, _ := sampleFrames(t)
	text := encode(t, "key", frames...)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	for limit, fits := range map[int]bool{len(text): true, len(text) - 2: false, strings.Index(text, "\n") + 1: false} {
		var last error
		for _, last = range ReadAtMost(bytes.NewReader(packed.Bytes()), int64(limit)) {
		}
		if fits != (last == nil) || last != nil && !strings.Contains(last.Error(), "it has more than") {
			t.Errorf("%d of %d bytes end with %v", limit, len(text), last)
		}
	}
}

func TestDifferentDecisionsAreShownInWords(t *testing.T) {
	d := orchestrator.Decision{Kind: orchestrator.ScaleUp, ServiceID: "s", Tasks: []string{"t"}, Reason: "scaled"}
	const want = "recorded: scale-up: scaled (service: s; tasks: t)\n  replayed: nothing"
	if err := differenceError([]orchestrator.Decision{d}, nil, false); !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestFollowConnectsAgainAndCanMaskSpecs(t *testing.T) {
	frames, spec := sampleFrames(t)
	synctest.Test(t, func(t *testing.T) {
		var failed []bool
		for f, err := range Follow(t.Context(), func(_ context.Context, _ string, h http.Header) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(encode(t, h.Get(HeaderKey), frames[len(frames)-1]))), nil
		}) {
			if err == nil && !reflect.DeepEqual(f.Mask(spec), f.Snapshot.Service("web").Spec) {
				t.Error("the same spec, masked by the client, differs from the cluster's")
			}
			if failed = append(failed, err != nil); len(failed) == 3 {
				break
			}
		}
		if !slices.Equal(failed, []bool{false, true, false}) {
			t.Errorf("errors: %v", failed)
		}
	})
}

func TestFollowKeepsTheLogIndexOfADeadManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := simulate.New(simulate.Options{}).Frame()
		terms := [][2]uint64{{7, 6}, {0, 8}, {0, 9}, {10, 10}}
		var got [][2]uint64
		for f, err := range Follow(t.Context(), func(context.Context, string, http.Header) (io.ReadCloser, error) {
			indexes := terms[len(got)]
			sent.Managers = []simulate.Manager{{NodeID: "a", Index: indexes[0]}, {NodeID: "b", Index: indexes[1]}}
			return io.NopCloser(strings.NewReader(encode(t, "", sent))), nil
		}) {
			if errors.Is(err, errStreamEnded) {
				continue
			} else if err != nil {
				t.Fatal(err)
			}
			if got = append(got, [2]uint64{f.Managers[0].Index, f.Managers[1].Index}); len(got) == len(terms) {
				break
			}
		}
		if want := [][2]uint64{{7, 6}, {7, 8}, {7, 9}, {10, 10}}; !slices.Equal(got, want) {
			t.Errorf("got the indexes %v, want %v", got, want)
		}
	})
}

// Whatever the reader accepts can be shown and written again.
func FuzzRead(f *testing.F) {
	frames, _ := sampleFrames(f)
	f.Add(encode(f, "key", frames[:3]...))
	f.Fuzz(func(t *testing.T, text string) {
		frames, _ := decode(text)
		var m simulate.Meter
		for _, f := range frames {
			f.Lines()
			m.Observe(f)
			m.Figures()
		}
		if again, err := decode(encode(t, "key", frames...)); len(again) != len(frames) {
			t.Errorf("%d of %d frames can be read again: %v", len(again), len(frames), err)
		}
	})
}
