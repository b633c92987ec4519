package engineclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/jsonmessage"

	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// aliveTimeout limits the check whether the engine accepts connections. It includes a request to systemd.
const aliveTimeout = 3 * time.Second

// eventOverlap is how far back the event stream begins. The engine confirms the stream shortly before it subscribes
// to events, and events in between must not be lost. Handling an event twice has no effect.
const eventOverlap = 2 * time.Second

// Adapter is the [Engine] for a real Docker Engine. It is safe for concurrent use.
type Adapter struct {
	// base is for what needs no API version: connections and pings.
	base      *client.Client
	transport *http.Transport
	proxy     *httputil.ReverseProxy
	// negotiated is nil until an API version is agreed on, and again when the engine has changed. negotiating is full
	// during a negotiation. It is not a mutex, because callers with a time limit must not wait longer for an engine
	// that hangs.
	negotiated  atomic.Pointer[versionedClient]
	negotiating chan struct{}
	// These have an element for each request in progress. All tasks of a node may call at once. Pulls and stops can
	// take minutes, so they must hold up neither short calls nor each other.
	calls, pulls, stops chan struct{}

	imageChecks *imageChecks
}

// ValidAddress reports whether host is an address at which [Open] can reach an engine: unix, tcp or http.
func ValidAddress(host string) bool {
	at, err := client.ParseHostURL(host)
	return err == nil && slices.Contains([]string{"unix", "tcp", "http"}, at.Scheme)
}

// Open returns an adapter for the engine at host, such as unix:///var/run/docker.sock or tcp://10.0.0.1:2375. It
// does not connect, so the engine need not run yet.
func Open(host string) (*Adapter, error) {
	at, err := client.ParseHostURL(host)
	if err != nil {
		return nil, errors.New("the address must have the form unix:///path or tcp://host:port")
	}
	protocol := "tcp"
	if at.Scheme == "unix" {
		protocol = "unix"
	}
	var dialer Dialer
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, protocol, at.Host)
		},
		DisableCompression:  true,
		MaxIdleConnsPerHost: 6,
		IdleConnTimeout:     30 * time.Second,
	}
	base, err := client.NewClientWithOpts(client.WithHost(host),
		client.WithHTTPClient(&http.Client{Transport: transport}))
	if err != nil {
		return nil, fmt.Errorf("the address is not usable: %w", err)
	}
	files := openfiles.Own()
	return &Adapter{
		base: base, transport: transport, proxy: newProxy(base), negotiating: make(chan struct{}, 1),
		calls: make(chan struct{}, files.EngineCalls()),
		pulls: make(chan struct{}, files.Pulls()),
		stops: make(chan struct{}, files.Stops()),

		imageChecks: &imageChecks{},
	}, nil
}

// Close releases idle connections.
func (a *Adapter) Close() error { return a.base.Close() }

var _ Engine = (*Adapter)(nil)

// Alive implements Engine.
func (a *Adapter) Alive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	conn, err := a.base.Dialer()(ctx)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// Ping asks the engine for a response until ctx ends. It fails for an engine that hangs, whose socket still accepts
// connections.
func (a *Adapter) Ping(ctx context.Context) error {
	_, err := a.base.Ping(ctx)
	return err
}

// Info implements Engine.
func (a *Adapter) Info(ctx context.Context) (system.Info, error) {
	return call(ctx, a, func(cli *client.Client) (system.Info, error) {
		return cli.Info(ctx)
	})
}

// Image implements Engine.
func (a *Adapter) Image(ctx context.Context, ref string) (string, error) {
	im, err := call(ctx, a, func(cli *client.Client) (image.InspectResponse, error) {
		return cli.ImageInspect(ctx, ref)
	})
	if err == nil {
		a.imageChecks.note(ref, im)
	}
	return im.ID, err
}

// Pull implements Engine.
func (a *Adapter) Pull(ctx context.Context, ref, auth string, responded func()) error {
	release, err := acquire(ctx, a.pulls)
	if err != nil {
		return err
	}
	defer release()
	body, err := callNow(ctx, a, func(cli *client.Client) (io.ReadCloser, error) {
		return cli.ImagePull(ctx, ref, image.PullOptions{RegistryAuth: auth})
	})
	if err != nil {
		return err
	}
	defer body.Close()
	dec := json.NewDecoder(body)
	for first := true; ; first = false {
		var m jsonmessage.JSONMessage
		if err := dec.Decode(&m); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return a.classify(ctx, fmt.Errorf("pull %s: %w", ref, err))
		}
		if m.Error != nil {
			return fmt.Errorf("pull %s: %s", ref, m.Error.Message)
		}
		if first {
			responded()
		}
	}
}

// Create implements Engine.
func (a *Adapter) Create(ctx context.Context, c *Container) (string, error) {
	return call(ctx, a, func(cli *client.Client) (string, error) { return a.create(ctx, cli, c) })
}

func (a *Adapter) create(ctx context.Context, cli *client.Client, c *Container) (string, error) {
	config, host := c.Config, c.Host
	adaptTmpfsForEngine(&host, cli.ClientVersion())
	if err := checkMounts(host.Mounts, cli.ClientVersion()); err != nil {
		return "", err
	}
	if versions.GreaterThanOrEqualTo(cli.ClientVersion(), "1.44") {
		ofImage, err := a.imageChecks.of(ctx, cli, config.Image)
		if err != nil && !cerrdefs.IsNotFound(err) { // ContainerCreate reports that, in the words that clients know
			return "", err
		}
		config = healthcheck.WithEarlyChecks(config, ofImage)
	} else if config.Healthcheck != nil && config.Healthcheck.StartInterval != 0 {
		// Engines before 25 do not support it. Swarm drops it for them as well.
		h := *config.Healthcheck
		h.StartInterval = 0
		config.Healthcheck = &h
	}
	// Engines before 25 accept only one network when a container is created.
	atCreate, afterwards := c.Networks, []Connection(nil)
	if versions.LessThan(cli.ClientVersion(), "1.44") && len(atCreate) > 1 {
		atCreate, afterwards = atCreate[:1], atCreate[1:]
	}
	nets := &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{}}
	for _, n := range atCreate {
		nets.EndpointsConfig[n.Network] = n.Endpoint.Copy()
	}
	made, err := cli.ContainerCreate(ctx, &config, &host, nets, nil, c.Name)
	if err != nil {
		return "", err
	}
	for _, n := range afterwards {
		if err := cli.NetworkConnect(ctx, n.Network, made.ID, n.Endpoint.Copy()); err != nil {
			err = &engineError{text: engineText(err), err: err}
			err = fmt.Errorf("cannot connect the container to network %s in this node's Docker Engine: %w; "+
				"each new task creates missing cluster networks there; "+
				"if this repeats, run 'miniswarm doctor' on this node", n.Network, err)
			return "", errors.Join(err, a.classify(ctx, removeContainer(ctx, cli, made.ID)))
		}
	}
	return made.ID, nil
}

// checkMounts returns an error for mount options that an engine with an older API version would ignore without an
// error. For example, a service must not see a whole volume instead of a part of it.
func checkMounts(mounts []mount.Mount, version string) error {
	for _, m := range mounts {
		for _, q := range []struct {
			set         bool
			name, since string
		}{
			{m.BindOptions != nil && m.BindOptions.ReadOnlyForceRecursive, "bind-recursive=readonly", "1.44"},
			{m.VolumeOptions != nil && m.VolumeOptions.Subpath != "", "volume-subpath", "1.45"},
			{m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0, "a tmpfs option", "1.46"},
		} {
			if q.set && versions.LessThan(version, q.since) {
				return fmt.Errorf("mount %s: %s requires API v%s or later, the engine of this node has v%s; "+
					"upgrade its Docker Engine", m.Target, q.name, q.since, version)
			}
		}
	}
	return nil
}

// Start implements Engine.
func (a *Adapter) Start(ctx context.Context, id string) error {
	return a.do(ctx, func(cli *client.Client) error {
		return cli.ContainerStart(ctx, id, container.StartOptions{})
	})
}

// Inspect implements Engine.
func (a *Adapter) Inspect(ctx context.Context, id string) (container.InspectResponse, error) {
	c, err := call(ctx, a, func(cli *client.Client) (container.InspectResponse, error) {
		return cli.ContainerInspect(ctx, id)
	})
	if err == nil && isIncomplete(c) {
		err = errors.New("the engine's description of the container is incomplete; " +
			"if this repeats, read the engine's log: 'journalctl -u docker'")
	}
	return c, err
}

// isIncomplete reports whether a description lacks a part that the callers of Inspect use without a check.
func isIncomplete(c container.InspectResponse) bool {
	return c.ContainerJSONBase == nil || c.State == nil || c.Config == nil
}

// Stop implements Engine.
func (a *Adapter) Stop(ctx context.Context, id string, grace *time.Duration) error {
	var o container.StopOptions
	if grace != nil {
		seconds := int(grace.Seconds())
		o.Timeout = &seconds
	}
	release, err := acquire(ctx, a.stops)
	if err != nil {
		return err
	}
	defer release()
	_, err = callNow(ctx, a, func(cli *client.Client) (struct{}, error) {
		return struct{}{}, cli.ContainerStop(ctx, id, o)
	})
	return err
}

// Remove implements Engine.
func (a *Adapter) Remove(ctx context.Context, id string) error {
	return a.do(ctx, func(cli *client.Client) error { return removeContainer(ctx, cli, id) })
}

func removeContainer(ctx context.Context, cli *client.Client, id string) error {
	err := cli.ContainerRemove(ctx, id, container.RemoveOptions{Force: true, RemoveVolumes: true})
	if cerrdefs.IsNotFound(err) || isBeingRemoved(err) {
		return nil
	}
	return err
}

func isBeingRemoved(err error) bool {
	return cerrdefs.IsConflict(err) && strings.Contains(err.Error(), "already in progress")
}

// List implements Engine.
func (a *Adapter) List(ctx context.Context, label, value string) ([]container.Summary, error) {
	return call(ctx, a, func(cli *client.Client) ([]container.Summary, error) {
		return cli.ContainerList(ctx, container.ListOptions{All: true, Filters: labelFilter(label, value)})
	})
}

func labelFilter(label, value string) filters.Args {
	return filters.NewArgs(filters.Arg("label", label+"="+value))
}

// Logs implements Engine.
func (a *Adapter) Logs(ctx context.Context, id string, o container.LogsOptions) (io.ReadCloser, error) {
	return call(ctx, a, func(cli *client.Client) (io.ReadCloser, error) {
		return cli.ContainerLogs(ctx, id, o)
	})
}

// Events implements Engine.
func (a *Adapter) Events(ctx context.Context, label, value string, opened func(), each func(events.Message)) error {
	f := labelFilter(label, value)
	f.Add("type", string(events.ContainerEventType))
	return a.follow(ctx, f, opened, each)
}

// follow calls each for every event that passes a filter.
func (a *Adapter) follow(ctx context.Context, f filters.Args, opened func(), each func(events.Message)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	since := strconv.FormatInt(time.Now().Add(-eventOverlap).Unix(), 10)
	var messages <-chan events.Message
	var errs <-chan error
	err := a.do(ctx, func(cli *client.Client) error {
		// The client returns before it reports that the request has failed.
		accepted := false
		messages, errs = cli.Events(context.WithValue(ctx, acceptedKey{}, &accepted),
			events.ListOptions{Filters: f, Since: since})
		if !accepted {
			return <-errs
		}
		return nil
	})
	if err != nil {
		return err
	}
	opened()
	for {
		select {
		case m := <-messages:
			each(m)
		case err := <-errs:
			if errors.Is(err, io.EOF) {
				err = fmt.Errorf("read the engine's events: %w", io.ErrUnexpectedEOF)
			}
			return a.classify(ctx, err)
		}
	}
}

// Networks implements Engine.
func (a *Adapter) Networks(ctx context.Context, label, value string) ([]network.Inspect, error) {
	filter := labelFilter(label, value)
	if label == "" {
		filter = filters.NewArgs()
	} else if value == "" {
		filter = filters.NewArgs(filters.Arg("label", label))
	}
	return call(ctx, a, func(cli *client.Client) ([]network.Inspect, error) {
		return cli.NetworkList(ctx, network.ListOptions{Filters: filter})
	})
}

// CreateNetwork implements Engine.
func (a *Adapter) CreateNetwork(ctx context.Context, name string, o network.CreateOptions) (string, error) {
	made, err := call(ctx, a, func(cli *client.Client) (network.CreateResponse, error) {
		if err := ctx.Err(); err != nil {
			return network.CreateResponse{}, err
		}
		// The engine finishes a canceled request. The network would appear after a leaving node has removed the others.
		deadline, ok := ctx.Deadline()
		if !ok {
			deadline = time.Now().Add(CallTimeout)
		}
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
		defer cancel()
		return cli.NetworkCreate(ctx, name, o)
	})
	return made.ID, err
}

// RemoveNetwork implements Engine.
func (a *Adapter) RemoveNetwork(ctx context.Context, id string) error {
	err := a.do(ctx, func(cli *client.Client) error { return cli.NetworkRemove(ctx, id) })
	if err != nil && !cerrdefs.IsNotFound(err) {
		return err
	}
	return nil
}

// Started returns when the engine started, zero if it has no default bridge network. The API has no such time, but an
// engine makes that network anew at each start, after it has recorded the ends of old containers. It keeps the network
// only for containers that live-restore has kept running, and then its restart has stopped none.
func (a *Adapter) Started(ctx context.Context) (time.Time, error) {
	bridge, err := call(ctx, a, func(cli *client.Client) (network.Inspect, error) {
		return cli.NetworkInspect(ctx, network.NetworkBridge, network.InspectOptions{})
	})
	if err != nil && !cerrdefs.IsNotFound(err) {
		return time.Time{}, fmt.Errorf("find out when the Docker Engine started: %w", err)
	}
	return bridge.Created, nil
}
