package fullbackup

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net/url"
	"slices"
	"strconv"
	"sync"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file exports volumes from several nodes as of one point in time. Each export stops after every stage (a
// barrier), and continues only when the others have finished that stage too. So all nodes have paused their writing
// containers before any node reads its last changes. [volumecopy.Stage] lists the stages.

// export is the export of volumes of one node.
type export struct {
	volumes  []archive.Volume
	warnings []string
	link     *volumecopy.Link   // nil if the request has failed
	barrier  volumecopy.Barrier // where it waits; zero unless it is synchronized
	err      error
	saved    int // how many of the volumes are written
	result   volumecopy.Result
}

// exports capture the same point in time. If one fails, the others continue.
type exports []*export

// startExports starts an export on each node of the volumes. The caller reads and closes them.
func (r *run) startExports(ctx context.Context, volumes []archive.Volume) exports {
	nodes := byNode(volumes)
	if len(nodes) == 1 {
		return exports{r.startExport(ctx, volumes, false)}
	}
	var all exports
	for _, onNode := range nodes {
		all = append(all, r.startExport(ctx, onNode, true))
	}
	all.synchronize()
	return all
}

func (r *run) startExport(ctx context.Context, volumes []archive.Volume, synchronized bool) *export {
	plan, link, err := daemonclient.OpenArchive(ctx, r.cl, api.ExportVolume, url.Values{
		"node":         {volumes[0].NodeID},
		"with":         names(volumes[1:]),
		"max-pause":    {cmp.Or(r.MaxPause, volumecopy.DefaultMaxPause).String()},
		"synchronized": {strconv.FormatBool(synchronized)},
	}, volumes[0].Name)
	if err == nil && plan.Outdated {
		link.Close()
		err = volumecopy.Refuse(volumecopy.Failed, "the volume has moved during the backup; run the command again")
		return &export{volumes: volumes, err: err}
	}
	return &export{volumes: volumes, warnings: plan.Warnings, link: link, err: err}
}

// synchronize returns when each export has failed, or waits to send its archives.
func (all exports) synchronize() {
	all.advance(0, false)
	for attempt := 1; ; attempt++ {
		for stage := volumecopy.StageCopied; stage < volumecopy.StageCaptured; stage++ {
			all.advance(stage, false)
		}
		busy := slices.ContainsFunc(all, func(e *export) bool { return e.barrier.TooBusy })
		if !busy || attempt == volumecopy.PauseAttempts {
			return
		}
		all.advance(volumecopy.StageCaptured, true)
	}
}

// advance brings the exports that wait at a stage to their next barrier.
func (all exports) advance(from volumecopy.Stage, retry bool) {
	var running sync.WaitGroup
	for _, e := range all {
		if e.barrier.Stage != from {
			continue
		}
		running.Go(func() {
			if e.release(retry); e.err == nil {
				e.barrier, e.err = e.link.NextBarrier()
			}
		})
	}
	running.Wait()
}

// release lets an export continue if it waits at a barrier.
func (e *export) release(retry bool) {
	if e.barrier.Stage != 0 {
		e.barrier, e.err = volumecopy.Barrier{}, e.link.Continue(retry)
	}
}

func (all exports) close() {
	for _, e := range all {
		if e.link != nil {
			e.link.Close()
		}
	}
}

// readExport writes the volumes, or sets e.err.
func (r *run) readExport(e *export) {
	for _, text := range e.warnings {
		r.warn(text)
	}
	if e.release(false); e.err != nil {
		return
	}
	pipe, data := io.Pipe()
	responded := make(chan struct{})
	var response volumecopy.Response
	var failure error
	go func() {
		defer close(responded)
		response, failure = e.link.Await(data, nil)
		data.CloseWithError(failure)
	}()
	for in := bufio.NewReaderSize(pipe, 32<<10); e.saved < len(e.volumes); e.saved++ {
		if e.err = r.out.Volume(e.volumes[e.saved], in); e.err != nil {
			e.link.Abort(e.err)
			break
		}
	}
	pipe.Close()
	if <-responded; e.err == nil && failure != nil { // the data is complete, but containers may still be paused
		r.warn(failure.Error())
	}
	e.result = response.Result
}
