package converge

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/filters"
)

func TestNoRollbackWhileAMigrationRuns(t *testing.T) {
	const refusal = "migration migrate is still running"
	for _, c := range []struct {
		lasts, limit time.Duration
		want         string
	}{
		{0, 0, "<nil>"},
		{time.Second, time.Minute, "<nil>"},
		{time.Minute, 0, refusal},
		{time.Minute, time.Second, refusal},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, d, _ := startRollout(t, map[string]timeline{"migrate": runsAfter(0)})
			d.rollouts = func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"migrate": {"State": "progressing", "Migrating": %t}}`, time.Since(d.began) < c.lasts)
			}
			deployment, cancel := context.WithTimeout(t.Context(), c.limit)
			defer cancel()
			err := r.w.AwaitMigrations(t.Context(), filters.NewArgs(filters.Arg("id", "migrate")), deployment.Done())
			if took := time.Since(d.began); !strings.Contains(fmt.Sprint(err), c.want) || took != min(c.lasts, c.limit) {
				t.Errorf("%+v: after %s: %v", c, took, err)
			}
		})
	}
}

func TestTheWaitForAnOverdueMigrationEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, d, _ := startRollout(t, map[string]timeline{"migrate": runsAfter(0)})
		d.rollouts = func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"migrate": {"State": "succeeded", "Migrating": true, "ExitOverdue": %t}}`,
				time.Since(d.began) >= time.Second)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := r.w.AwaitMigrations(ctx, filters.NewArgs(filters.Arg("id", "migrate")), nil)
		if took := time.Since(d.began); !strings.Contains(fmt.Sprint(err), "has not exited") || took != time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}
