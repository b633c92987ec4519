package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

// servedEnv talks to a handler.
type servedEnv struct {
	Env
	cl  client.APIClient
	out strings.Builder
}

func newServedEnv(t *testing.T, daemon http.HandlerFunc) *servedEnv {
	ln, server := pipenet.Listen(), &http.Server{Handler: daemon}
	go func() { _ = server.Serve(ln) }()
	cl, err := client.NewClientWithOpts(client.WithHost("tcp://daemon.invalid:1"), client.WithDialContext(ln.Dial))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cl.Close(); server.Close() })
	return &servedEnv{cl: cl}
}

func (c *servedEnv) Client() client.APIClient  { return c.cl }
func (c *servedEnv) Out() *streams.Out         { return streams.NewOut(&c.out) }
func (c *servedEnv) Err() *streams.Out         { return c.Out() }
func (c *servedEnv) Describe(err error) string { return err.Error() }

func (c *servedEnv) Waiter() converge.Waiter {
	return converge.Waiter{Client: c.cl, Out: c.Out(), Err: c.Err()}
}

func TestHowADeploymentEnds(t *testing.T) {
	const (
		failed, succeeded, unknown = cluster.ReleaseFailed, cluster.ReleaseSucceeded, cluster.ReleaseInterrupted
		waits, noLeader, revoked   = cluster.ReleaseRollingOut, "no leader", "the key is refused"
		cause                      = "shop.test returns 500"
	)
	type states = []cluster.ReleaseState
	for name, c := range map[string]struct {
		responses     states // the last one is repeated
		limit         time.Duration
		rollsBack, ok bool
		reported      cluster.ReleaseState
		once          string
	}{
		"election":    {responses: states{waits, noLeader, succeeded}, ok: true, reported: succeeded, once: "Waiting"},
		"refused key": {responses: states{waits, revoked}, reported: unknown, once: "cannot tell"},
		"no quorum":   {responses: states{noLeader}, rollsBack: true, reported: unknown, once: "not be rolled back"},
		"Ctrl-C":      {responses: states{waits}, reported: unknown, once: "The deployment continues"},
		"timeout":     {responses: states{waits}, limit: 3 * time.Second, reported: failed, once: "after 3s: " + cause},
		"broken":      {responses: states{waits, failed}, reported: failed, once: cause},
		"no way back": {responses: states{waits, failed}, rollsBack: true, reported: failed, once: cause},
		"removed":     {responses: states{cluster.ReleaseSuperseded}, reported: succeeded, once: "removed stack"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var report api.ReleaseReport
			env := newServedEnv(t, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				var state cluster.ReleaseState = noLeader
				if strings.Contains(r.URL.Path, "/releases") {
					if r.Method != http.MethodGet {
						_ = json.NewDecoder(r.Body).Decode(&report)
						fmt.Fprint(w, `{"ID":"r","Number":2}`)
						return
					}
					state, c.responses = c.responses[0], c.responses[min(1, len(c.responses)-1):]
				}
				switch state {
				case revoked:
					apierror.Write(w, routes.Refusal(&cluster.Grant{Name: "ci"}, r))
				case noLeader:
					apierror.Write(w, apierror.Unavailable("no leader"))
				default:
					_ = json.NewEncoder(w).Encode(api.ReleaseOutcome{State: state, Reason: cause})
				}
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(70*time.Second, cancel).Stop()
			r := &release{rollsBack: c.rollsBack, limit: timeout.Limit(c.limit), written: true}
			err := r.limit.Run(ctx, func(ctx context.Context) error {
				return r.record(ctx, emptyDeployment(env), func(ctx context.Context) error {
					return r.awaitOutcome(ctx, r.waiter(ctx).Rollout(false, 1))
				})
			})
			got := fmt.Sprint(&env.out, err)
			if (err == nil) != c.ok || report.State != c.reported || strings.Count(got, c.once) != 1 {
				t.Errorf("%s: reported %s, and printed:\n%s", name, report.State, got)
			}
		})
	}
}

func emptyDeployment(env Env) *deployment {
	return &deployment{env: env, facts: facts{name: "shop", stack: &compose.Stack{}, specs: &compose.Specs{}}}
}
