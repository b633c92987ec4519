package volumereport

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file measures the sizes of a node's volumes in the background. Each change of the node's report is a write to
// the Raft log, so only large changes are reported, at growing intervals.

const (
	// Volumes are measured soon after an event, and then ever more rarely.
	minMeasurePause, maxMeasurePause = 2 * time.Second, 5 * time.Minute
	// costFactor makes the pause after a measurement this many times as long as the measurement.
	costFactor = 100
	// The time between two reports of sizes doubles from minQuiet to maxQuiet.
	minQuiet, maxQuiet = 2 * time.Second, 15 * time.Minute
	// minDifference is the least change of a size that is reported.
	minDifference = 1 << 20
	// libraryRest follows the measurement of what may be a media library, so that its disks can sleep.
	libraryRest = 12 * time.Hour
)

// measureForever measures the volumes in the background until ctx ends.
func (t *Tracker) measureForever(ctx context.Context) error {
	for pause := minMeasurePause; ; pause = min(2*pause, maxMeasurePause) {
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-t.sizesDue:
			pause = minMeasurePause
			retry.Sleep(ctx, pause)
		}
		began := time.Now()
		t.measure(ctx, t.background, nil)
		took := time.Since(began)
		if t.reportSizes(time.Now()) {
			t.changed()
		}
		if !retry.Sleep(ctx, costFactor*took) || ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// measure measures the volumes with these names, or all for none, until ctx ends. It returns those that are done.
func (t *Tracker) measure(ctx context.Context, m meter, names []string) map[string]bool {
	type job struct {
		volume *volume.Volume
		took   time.Duration
	}
	var jobs []job
	t.mu.Lock()
	for name, e := range t.volumes {
		isDue := len(names) == 0 && !time.Now().Before(e.restsUntil)
		if e.engine != nil && (isDue || slices.Contains(names, name)) {
			jobs = append(jobs, job{e.engine, e.took})
		}
	}
	t.mu.Unlock()
	// One volume with millions of files must not use up the time of the others.
	slices.SortFunc(jobs, func(a, b job) int { return cmp.Compare(a.took, b.took) })
	done := map[string]bool{}
	for _, j := range jobs {
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		size := within(ctx, m, cluster.UnknownSize, func() int64 { return diskUsage(ctx, j.volume) })
		done[j.volume.Name] = size != cluster.UnknownSize
		t.mu.Lock()
		if e := t.volumes[j.volume.Name]; e != nil {
			if size > hostdata.LargeSize && j.volume.Options["device"] != "" {
				e.restsUntil = began.Add(libraryRest)
			}
			if e.took = time.Since(began); size != cluster.UnknownSize {
				e.size, e.empty = size, size == 0 && !e.idleSince.IsZero() && !began.Before(e.idleSince)
			}
		}
		t.mu.Unlock()
	}
	return done
}

// reportSizes takes the latest sizes into the report if that is worth a write to the log.
func (t *Tracker) reportSizes(now time.Time) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	urgent := false
	for _, e := range t.volumes {
		changed = changed || differsMuch(e.reported, e.next())
		urgent = urgent || e.reported == 0 && e.next() != 0
	}
	if !changed || now.Sub(t.reported) < t.quiet && !urgent {
		return false
	}
	for _, e := range t.volumes {
		e.reported = e.next()
	}
	t.reported, t.quiet = now, min(max(2*t.quiet, minQuiet), maxQuiet)
	return true
}

// differsMuch reports whether a size has changed by a quarter, or has become known.
func differsMuch(reported, size int64) bool {
	if reported <= 0 || size == 0 {
		return size != reported
	}
	return max(size-reported, reported-size) >= max(reported/4, minDifference)
}

// directory returns where a volume's files are. The engine mounts a volume with options only while it is in use.
func directory(v *volume.Volume) (dir string, mustBeMounted bool) {
	options := strings.Split(v.Options["o"], ",")
	if slices.Contains(options, "bind") || slices.Contains(options, "rbind") {
		return v.Options["device"], false
	}
	return v.Mountpoint, v.Options["device"] != ""
}

// meter looks at one volume at a time. A disk that hangs so costs one goroutine, and blocks no caller.
type meter chan struct{}

func newMeter() meter { return make(meter, 1) }

// within returns the result of work, or unknown if ctx ends first.
func within[T any](ctx context.Context, m meter, unknown T, work func() T) T {
	select {
	case m <- struct{}{}:
	case <-ctx.Done():
		return unknown
	}
	done := make(chan T, 1)
	go func() { // ends when the file system responds
		defer func() { <-m }()
		done <- work()
	}()
	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		return unknown
	}
}
