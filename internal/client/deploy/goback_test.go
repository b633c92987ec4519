package deploy

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

func TestOnlyARealDeploymentUndoesARestore(t *testing.T) {
	for _, c := range []struct{ planned, dryRun, want bool }{
		{planned: true, want: true},
		{planned: true, dryRun: true},
		{},
	} {
		var undone atomic.Bool
		d := emptyDeployment(newServedEnv(t, func(_ http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, api.UndoRestoreCompose.URL(nil, "shop")) {
				undone.Store(true)
			}
		}))
		d.DryRun = c.dryRun
		if err := d.undoRestore(t.Context(), takeover.Plan{UndoesRestore: c.planned}); err != nil {
			t.Fatal(err)
		}
		if undone.Load() != c.want {
			t.Errorf("%+v: undone is %t", c, undone.Load())
		}
	}
}
