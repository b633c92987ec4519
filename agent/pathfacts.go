package agent

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// The leader waits longer than these.
const (
	measureTimeout    = 10 * time.Second
	registeredTimeout = 2 * time.Second
)

// pathFacts describes the sources of bind mounts for a deployment.
func (a *Agent) pathFacts(ctx context.Context, q api.PathQuery) map[string]*api.PathFacts {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	all, registered := make(map[string]*api.PathFacts), a.registeredPaths(ctx)
	var measuring sync.WaitGroup // so that one huge directory does not use up the time of the others
	for path, kind := range pathKinds(a.withoutUnmounted(ctx, q.Paths)) {
		facts := &api.PathFacts{Kind: kind, Registered: registered[path], ID: projectfiles.FileID(path)}
		all[path] = facts
		info, err := os.Stat(path)
		if err == nil && info.Mode().IsRegular() {
			facts.SharedFile = isOnSharedFileSystem(path)
			facts.SQLite = info.Size() > 0 && projectfiles.HasSQLiteHeader(path) // reading may block in /proc
			facts.File, facts.Bytes, facts.Small = !facts.SharedFile, info.Size(), info.Size() <= hostdata.LargeSize
		}
		if err == nil && info.IsDir() && slices.Contains(q.Measure, path) {
			measuring.Go(func() { facts.Small = addSizes(ctx, path, &facts.Bytes) })
		}
		if slices.Contains(q.Digest, path) {
			facts.Digest = projectfiles.TreeDigest(path)
		}
	}
	for _, path := range q.Paths {
		if all[path] == nil && registered[path] { // it was deleted, or its disk is not mounted
			all[path] = &api.PathFacts{Registered: true}
		}
	}
	measuring.Wait()
	return all
}

func (a *Agent) registeredPaths(ctx context.Context) map[string]bool {
	if a.cfg.VolumeList == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, registeredTimeout)
	defer cancel()
	volumes, _ := a.cfg.VolumeList.NamedVolumes(ctx) // without them, a new service mounts a directory by its volume
	paths := make(map[string]bool)
	for _, v := range volumes {
		if v.Labels[hostdata.LabelRegistered] != "" {
			paths[v.Options["device"]] = true
		}
	}
	return paths
}

// addSizes adds the sizes of a directory's files to total. It gives up above [hostdata.LargeSize], and when ctx ends.
func addSizes(ctx context.Context, path string, total *int64) (isComplete bool) {
	dir, err := os.Open(path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) // a task has deleted it
	}
	defer dir.Close()
	for ctx.Err() == nil && *total <= hostdata.LargeSize {
		entries, err := dir.Readdir(1024)
		if err != nil {
			return errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist)
		}
		for _, entry := range entries {
			if !entry.IsDir() {
				*total += entry.Size()
			} else if !addSizes(ctx, filepath.Join(path, entry.Name()), total) {
				return false
			}
		}
	}
	return false
}
