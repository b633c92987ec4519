package wholebackup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// export is the export of volumes of one node.
type export struct {
	volumes  []archive.Volume
	warnings []string
	link     *volumecopy.Link // nil if the request has failed
	err      error
}

// exports capture the same point in time. If one fails, the others continue.
type exports []*export

// startExports starts an export on each node of the volumes. The caller reads and closes them.
func (r *run) startExports(ctx context.Context, volumes []archive.Volume) exports {
	nodes := byNode(volumes)
	if len(nodes) == 1 {
		return exports{r.startExport(ctx, volumes, false)}
	}
	for attempt := 1; ; attempt++ {
		var all exports
		for _, onNode := range nodes {
			all = append(all, r.startExport(ctx, onNode, true))
		}
		for range volumecopy.ExportBarriers {
			all.each((*volumecopy.Link).AwaitBarrier)
			all.each((*volumecopy.Link).Continue)
		}
		if attempt == volumecopy.PauseAttempts || !slices.ContainsFunc(all, (*export).tooBusy) {
			return all
		}
		all.close()
	}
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
		return &export{volumes: volumes, err: errors.New("the volume has moved during the backup; run the command again")}
	}
	return &export{volumes: volumes, warnings: plan.Warnings, link: link, err: err}
}

func (e *export) tooBusy() bool { return volumecopy.CodeOf(e.err) == volumecopy.TooBusy }

// each runs a step of all exports that have not failed, concurrently.
func (all exports) each(step func(*volumecopy.Link) error) {
	var steps sync.WaitGroup
	for _, e := range all {
		if e.err == nil {
			steps.Go(func() { e.err = step(e.link) })
		}
	}
	steps.Wait()
}

func (all exports) close() {
	for _, e := range all {
		if e.link != nil {
			e.link.Close()
		}
	}
}

// readExport returns how many of the volumes it has written, and an error unless that is all.
func (r *run) readExport(e *export) (saved int, paused time.Duration, err error) {
	for _, text := range e.warnings {
		r.warn(text)
	}
	if e.err != nil {
		return 0, 0, e.err
	}
	pipe, data := io.Pipe()
	answered := make(chan struct{})
	var answer volumecopy.Answer
	var failure error
	go func() {
		defer close(answered)
		answer, failure = e.link.Await(data, nil)
		data.CloseWithError(failure)
	}()
	for in := bufio.NewReaderSize(pipe, 32<<10); saved < len(e.volumes); saved++ {
		if err = r.out.Volume(e.volumes[saved], in); err != nil {
			e.link.Abort(err)
			break
		}
	}
	pipe.Close()
	if <-answered; err == nil && failure != nil { // the data is whole, but its containers may still be paused
		r.warn(failure.Error())
	}
	return saved, answer.Result.Paused, err
}
