package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"time"

	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// commandLimit ends a command that would wait forever.
const commandLimit = 15 * time.Minute

// errNoResult is the error of a command that has neither succeeded nor seen its rollout fail.
var errNoResult = errors.New("no result")

// commandEnv is the deploy.Env of one command. Its output goes to the trace.
type commandEnv struct {
	w      *world
	client *client.Client
	out    *streams.Out
}

// command is the product's code for one command line.
type command func(context.Context, *commandEnv) error

// startSignalHandling starts the goroutines of os/signal, which never end, outside of any world. Docker's progress
// display would start them in one.
func startSignalHandling() {
	_, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	stop()
}

// execute runs a command whose Docker client sends all requests through a transport.
func (w *world) execute(ctx context.Context, through http.RoundTripper, run command) error {
	cl, err := client.NewClientWithOpts(
		client.WithHost("unix:///nowhere"), client.WithHTTPClient(&http.Client{Transport: through}))
	if err == nil { // the constructor has wrapped the transport for tracing, which only costs CPU time
		err = client.WithHTTPClient(&http.Client{Transport: through})(cl)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	daemonclient.KeepReasons(cl)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(commandLimit, cancel) // a deadline would act like --timeout, and fail the release
	err = run(ctx, &commandEnv{w: w, client: cl, out: streams.NewOut(traceWriter{w})})
	if !limit.Stop() {
		return fmt.Errorf("%w after %s", errNoResult, commandLimit)
	}
	return err
}

// deployCommand is "stack deploy --resolve-image never". A world has no registry.
func deployCommand(file string, opts deploy.Options) command {
	opts.ResolveImage, opts.OverridesPullPolicy = "never", true
	return func(ctx context.Context, env *commandEnv) error {
		return deploy.Run(ctx, env, opts, env.w.loader(file))
	}
}

// rollbackCommand is "stack rollback", to a release or with 0 to the last good one.
func rollbackCommand(to int) command {
	return func(ctx context.Context, env *commandEnv) error {
		return deploy.RollBack(ctx, env, deploy.RollbackOptions{Stack: stackName, To: to})
	}
}

func (w *world) loader(file string) deploy.Loader {
	return func(o compose.Options) (*compose.Stack, error) {
		o.Name, o.Dir, o.Files = stackName, w.dir, []compose.File{{Name: "compose.yaml", Text: []byte(file)}}
		return compose.Load(o)
	}
}

func (e *commandEnv) Client() client.APIClient  { return e.client }
func (e *commandEnv) Host() string              { return e.client.DaemonHost() }
func (e *commandEnv) Out() *streams.Out         { return e.out }
func (e *commandEnv) Err() *streams.Out         { return e.out }
func (e *commandEnv) Terminal() *streams.Out    { return e.out }
func (e *commandEnv) Describe(err error) string { return err.Error() }

func (e *commandEnv) Waiter() converge.Waiter {
	return converge.Waiter{Client: e.client, Out: e.out, Err: e.out, Terminal: e.out}
}

func (e *commandEnv) SetContent(
	ctx context.Context, kind, name string, req api.ContentRequest,
) (api.ContentResponse, error) {
	return daemonclient.SetContent(ctx, e.client, kind, name, req)
}

// Registries and dry runs are not simulated.

func (*commandEnv) ResolveImages(context.Context, map[string]string) map[string]string { return nil }

func (*commandEnv) RegistryLogin(string) (string, error) { return "", errors.ErrUnsupported }

func (*commandEnv) Rehearse(func() error) error { return nil }

func (*commandEnv) PrintPlan(context.Context, *api.BeginRequest, ...string) ([]api.ServiceRow, error) {
	return nil, errors.ErrUnsupported
}
