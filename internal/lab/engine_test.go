package lab

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWhichImageStore(t *testing.T) {
	fresh, upgraded := t.TempDir(), t.TempDir()
	if err := os.MkdirAll(filepath.Join(upgraded, "image", "overlay2", "repositories.json"), 0o755); err != nil {
		t.Fatal(err)
	}
	const newest = "Docker version 28.5.2+dfsg1, build 89c5e8f"
	for _, c := range []struct {
		name, version, root string
		args                []string
		containerd          bool
	}{
		{"new", newest, fresh, []string{"--live-restore"}, true},
		{"newer", "Docker version 29.0.0, build d105562", fresh, nil, true},
		{"old", "Docker version 26.1.5+dfsg1, build 411e817", fresh, nil, false},
		{"broken", "", fresh, nil, false},
		{"upgraded", newest, upgraded, nil, false},
		{"remapped", newest, fresh, []string{"--userns-remap=default"}, false},
		{"chosen", newest, fresh, []string{"--feature", "containerd-snapshotter=false"}, false},
	} {
		if got := usesContainerdStore(c.version, c.root, c.args); got != c.containerd {
			t.Errorf("%s: containerd store = %t, want %t", c.name, got, c.containerd)
		}
	}
}
