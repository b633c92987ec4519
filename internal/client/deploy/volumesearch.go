package deploy

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file finds out which nodes have a stack's external volumes, for externalvolumes.go. A node's report is the list
// of local volumes that it sends to the leader. Other volumes are found only by querying the node's Docker Engine.

const (
	// volumeQueryTimeout limits the query of one node's engine.
	volumeQueryTimeout = 15 * time.Second
	// A node gets reportPolls times reportInterval to report a volume that was just created.
	reportPolls, reportInterval = 10, 250 * time.Millisecond
)

type volumeState int

const (
	volumeUnknown volumeState = iota
	volumeAbsent
	volumeReported   // the scheduler knows of it, even if the node is down
	volumeUnreported // only the engine does: it is NFS, a plugin's, or very new
)

// volumePlace is a volume's name on one node.
type volumePlace struct {
	node   api.NodeSources
	volume string
	state  volumeState
	// hasOptions is set for an unreported volume that mounts a device, such as NFS, or has another driver.
	hasOptions bool
	// tooOld is set if the node or the leader cannot query the engine.
	tooOld bool
}

// volumeSearch finds volumes in the nodes' reports, and else in their engines.
type volumeSearch struct {
	env Env
	// awaited has the volumes whose report it has waited for.
	awaited map[string]bool
	// first runs one query alone, so that a deploy key, which may not query engines, is refused only once.
	first      sync.Once
	restricted bool
}

func newVolumeSearch(env Env) *volumeSearch {
	return &volumeSearch{env: env, awaited: map[string]bool{}}
}

func hasStatus(err error, status int) bool {
	refusal, ok := errors.AsType[*daemonclient.RefusalError](err)
	return ok && refusal.Status == status
}

// find records for each volume and node whether the volume exists there. Unless all are needed, one reported volume
// ends the search.
func (s *volumeSearch) find(ctx context.Context, places []volumePlace, all bool) error {
	if err := s.readReports(ctx, places); err != nil {
		return err
	}
	if hasState(places, volumeReported) && !all {
		return nil
	}
	var g errgroup.Group
	g.SetLimit(daemonclient.ParallelRequests(s.env.Host()))
	for i := range places {
		if p := &places[i]; p.state != volumeReported {
			g.Go(func() error { s.queryEngine(ctx, p); return nil })
		}
	}
	_ = g.Wait() // no function returns an error
	return ctx.Err()
}

func hasState(places []volumePlace, state volumeState) bool {
	return slices.ContainsFunc(places, func(p volumePlace) bool { return p.state == state })
}

// awaitReport gives a node time to report a new volume. Until then, its replica may be placed on another node.
func (s *volumeSearch) awaitReport(ctx context.Context, places []volumePlace) error {
	has := func(state volumeState) bool { return hasState(places, state) }
	if !has(volumeUnreported) || s.awaited[places[0].volume] {
		return ctx.Err()
	}
	s.awaited[places[0].volume] = true
	for i := 0; i < reportPolls && has(volumeAbsent) && !has(volumeReported) && retry.Sleep(ctx, reportInterval); i++ {
		if err := s.readReports(ctx, places); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *volumeSearch) readReports(ctx context.Context, places []volumePlace) error {
	var names []string
	for _, p := range places {
		names = append(names, p.volume)
	}
	response, err := daemonclient.BindSources(ctx, s.env.Client(), api.SourcesRequest{Volumes: slices.Compact(names)})
	reported := make(map[string][]string)
	for _, n := range response.Nodes {
		reported[n.ID] = n.Volumes
	}
	for i, p := range places {
		if slices.Contains(reported[p.node.ID], p.volume) {
			places[i].state = volumeReported
		}
	}
	return err
}

// queryEngine leaves the state unknown if the node does not respond.
func (s *volumeSearch) queryEngine(ctx context.Context, p *volumePlace) {
	if p.tooOld = p.node.Old; p.tooOld || p.node.Silent {
		return
	}
	query := sync.OnceValues(func() (volumecopy.Info, error) {
		ctx, cancel := context.WithTimeout(ctx, volumeQueryTimeout)
		defer cancel()
		return daemonclient.Read[volumecopy.Info](ctx, s.env.Client(), api.VolumeContents, nil, p.node.ID, p.volume)
	})
	s.first.Do(func() {
		_, err := query()
		s.restricted = hasStatus(err, http.StatusForbidden)
	})
	if s.restricted { // a deploy key can add only its stack's local volumes, and nodes report those
		p.state = volumeAbsent
		return
	}
	switch info, err := query(); {
	case err != nil:
		p.tooOld = hasStatus(err, http.StatusNotFound)
	case info.Exists:
		p.state, p.hasOptions = volumeUnreported, info.Elsewhere
	default:
		p.state = volumeAbsent
	}
}
