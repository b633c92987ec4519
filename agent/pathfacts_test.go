package agent

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

func TestMeasuringIsBounded(t *testing.T) {
	dir := t.TempDir()
	file := dir + "/sub/file"
	if err := errors.Join(os.Mkdir(dir+"/sub", 0o755), os.WriteFile(file, []byte("data"), 0o644)); err != nil {
		t.Fatal(err)
	}
	measure := func(ctx context.Context) *api.PathFacts {
		return new(Agent).pathFacts(ctx, api.PathQuery{Paths: []string{dir}, Measure: []string{dir}})[dir]
	}
	if facts := measure(t.Context()); !facts.Small || facts.Bytes != 4 {
		t.Errorf("a small directory: %+v", facts)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if measure(ended).Small {
		t.Error("a directory that was not measured is small")
	}
	if err := os.Truncate(file, hostdata.LargeSize+1); err != nil {
		t.Fatal(err)
	}
	if measure(t.Context()).Small {
		t.Error("a large directory is small")
	}
}

func TestSQLiteFileIsKnownByItsHeader(t *testing.T) {
	for content, want := range map[string]bool{"SQLite format 3\x00pages": true, "SQLite format 3": false, "": false} {
		file := t.TempDir() + "/file"
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		if facts := new(Agent).pathFacts(t.Context(), api.PathQuery{Paths: []string{file}})[file]; facts.SQLite != want {
			t.Errorf("%q: %+v", content, facts)
		}
	}
}
