package imagestore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// This file is the managers' side of "image push": it receives blobs, replicates them to a majority of the managers,
// and commits the image's record. To hold blobs, a manager fetches those that it lacks, and leases them so that garbage
// collection keeps them (leases.go). An image's holders are the managers that have all its blobs.

const (
	// parallelFetches is how many blobs of a push a manager fetches at a time.
	parallelFetches = 3
	// restWait is how long a commit waits for the other managers when a majority has the image.
	restWait = 200 * time.Millisecond
	// stateTimeout limits a read or a change of the cluster's state.
	stateTimeout = 20 * time.Second
	maxPushID    = 64
	maxPushNames = 1000
)

// checkPush refuses a request of a push before any byte is written.
func (s *Store) checkPush(push string, blobs ...cluster.Blob) error {
	if push == "" || len(push) > maxPushID {
		return apierror.BadRequest("the id of a push must have 1 to %d characters", maxPushID)
	}
	return checkBlobs(blobs...)
}

// Missing returns the blobs that this manager lacks, if it has disk space for them. It keeps the others for the push.
func (s *Store) Missing(push string, blobs []cluster.Blob) ([]cluster.Blob, error) {
	if err := s.checkPush(push, blobs...); err != nil {
		return nil, err
	}
	defer s.leases.use(push, blobs...)()
	missing, size, seen := []cluster.Blob{}, int64(0), map[string]bool{}
	for _, b := range blobs {
		if !seen[b.Digest] && !s.disk.has(b) {
			missing, size, seen[b.Digest] = append(missing, b), size+b.Size, true
		}
	}
	if len(missing) == 0 {
		return missing, nil
	}
	return missing, s.withManagerName(s.disk.checkFreeSpace(size))
}

// Upload stores a blob for a push.
func (s *Store) Upload(push string, b cluster.Blob, content io.Reader) error {
	if err := s.checkPush(push, b); err != nil {
		return err
	}
	defer s.leases.use(push, b)()
	if err := s.disk.store(b, content); err != nil {
		return s.withManagerName(fmt.Errorf("cannot store blob %s: %w", b.Digest, err))
	}
	s.reconcileNow.Send() // starts the timer that removes the blob if no commit follows
	select {
	case s.early <- holdRequest{Push: push, Blobs: []cluster.Blob{b}, From: s.cfg.NodeID}:
	default:
	}
	return nil
}

func (s *Store) withManagerName(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("manager %s: %w", s.peers.name(s.cfg.NodeID), err)
}

// hold serves a holdRequest.
func (s *Store) hold(ctx context.Context, req holdRequest) error {
	if err := checkBlobs(req.Blobs...); err != nil {
		return err
	}
	defer s.leases.use(req.Push, req.Blobs...)()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelFetches)
	var lacking int64
	for _, b := range req.Blobs {
		if !s.disk.has(b) {
			lacking += b.Size
			g.Go(func() error {
				defer s.reconcileNow.Send() // as in Upload
				return s.fetcher.ensure(ctx, b, req.From)
			})
		}
	}
	err := g.Wait()
	if apierror.NoRoomForImage.Caused(err) { // tell the size of all, not that of the blob which failed first
		return cmp.Or(s.disk.checkFreeSpace(lacking), err)
	}
	return err
}

// Commit records an image when a majority of the managers has its blobs. Only the leader can do that.
func (s *Store) Commit(ctx context.Context, push string, req api.CommitRequest) (api.CommitResponse, error) {
	return s.CommitIf(ctx, push, req, func(_ *cluster.Snapshot, _ *cluster.Image, names []string) ([]string, error) {
		return names, nil
	})
}

// Blobs returns all parts of the image with that manifest or index.
func (s *Store) Blobs(ctx context.Context, root cluster.Blob) ([]cluster.Blob, error) {
	img, err := readImage(root, func(b cluster.Blob) ([]byte, error) { return s.fetcher.read(ctx, b) })
	return img.Blobs, err
}

// CommitIf is Commit, if admit does not refuse the record. admit may change it, and returns the names that it gets.
func (s *Store) CommitIf(
	ctx context.Context, push string, req api.CommitRequest,
	admit func(*cluster.Snapshot, *cluster.Image, []string) ([]string, error),
) (response api.CommitResponse, err error) {
	if err := s.checkPush(push, req.Root); err != nil {
		return response, err
	}
	if len(req.Names) > maxPushNames {
		return response, apierror.BadRequest("a push has at most %d names, not %d", maxPushNames, len(req.Names))
	}
	names := make([]string, len(req.Names))
	for i, typed := range req.Names {
		if names[i], err = storedimages.Name(typed); err != nil {
			return response, err
		}
		response.Refs = append(response.Refs, cluster.KeptRef(names[i], req.Root.Digest))
	}
	img, err := readImage(req.Root, func(b cluster.Blob) ([]byte, error) { return s.fetcher.read(ctx, b) })
	if err := cmp.Or(err, checkPlatforms(img.Platforms)); err != nil {
		return response, err
	}
	var failures, displaced []string
	img.Push, img.ForDeployment = push, req.ForDeployment
	img.RegistryDigests = slices.DeleteFunc(req.RegistryDigests, func(d string) bool {
		return d == img.ID || digest.Digest(d).Validate() != nil
	})
	if img.Holders, failures, err = s.replicate(ctx, holdRequest{push, img.Blobs, s.cfg.NodeID}); err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	defer s.inventoryNow.Send() // also if the outcome is unknown
	_, err = s.cfg.State.Update(ctx, func(snap *cluster.Snapshot) (txn *cluster.Txn, _ error) {
		record := withKnownHolders(snap, img)
		admitted, err := admit(snap, &record, names)
		if err != nil {
			return nil, err
		}
		txn, displaced = storedimages.Record(snap, record, admitted, time.Now())
		return txn, nil
	})
	if err != nil {
		return response, err
	}
	for _, failure := range failures {
		response.Notes = append(response.Notes, "A manager has no copy yet, and fetches one when it can: "+failure+".")
	}
	response.Notes = append(response.Notes, displaced...)
	response.Notes = append(response.Notes, storedimages.EngineNotes(s.cfg.State.Snapshot(), img.Blobs)...)
	for _, shown := range storedimages.List(s.cfg.State.Snapshot()) {
		if shown.ID == img.ID {
			response.Image = shown
		}
	}
	return response, nil
}

// withKnownHolders adds the holders of an earlier push: a manager that does not respond has not lost its copy.
func withKnownHolders(snap *cluster.Snapshot, img cluster.Image) cluster.Image {
	if old := snap.Image(img.ID); old != nil {
		img.Holders = slices.Compact(slices.Sorted(slices.Values(slices.Concat(img.Holders, old.Holders))))
		img.PushedBy = old.PushedBy
	}
	return img
}

// replicate asks all managers to hold blobs, and returns the ordered ids of those that do. It fails unless these are a
// majority. failures has the names of those that could not, each with the cause.
func (s *Store) replicate(ctx context.Context, req holdRequest) (holders, failures []string, err error) {
	type result struct {
		protocol.Member
		err error
	}
	members := s.cfg.State.Members()
	results := make(chan result, len(members))
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	voters := 0
	for _, m := range members {
		if !m.Learner {
			voters++
		}
		requests.Go(func() {
			if m.NodeID == s.cfg.NodeID {
				results <- result{m, s.hold(ctx, req)}
			} else {
				results <- result{m, s.peers.hold(ctx, m, req)}
			}
		})
	}
	needed, have := voters/2+1, 0
	var cause error
	for range members {
		switch r := <-results; {
		case r.err == nil:
			holders = append(holders, r.NodeID)
			if !r.Learner {
				if have++; have == needed {
					defer time.AfterFunc(restWait, cancel).Stop()
				}
			}
		case ctx.Err() == nil:
			failures = append(failures, fmt.Sprintf("%s: %v", s.peers.name(r.NodeID), r.err))
			if cause == nil || apierror.NoRoomForImage.Caused(r.err) {
				cause = r.err
			}
		}
	}
	slices.Sort(holders)
	slices.Sort(failures)
	switch {
	case have >= needed:
		return holders, failures, nil
	case cause == nil:
		return nil, nil, fmt.Errorf("the image was not stored: %w", context.Cause(ctx))
	}
	refusal := apierror.Of(cause) // for its status and advice
	refusal.Message = fmt.Sprintf("the image was not stored: %d of %d managers must have it, but it reached %d; %s",
		needed, voters, have, strings.Join(failures, "; "))
	return nil, nil, refusal
}

// Remove removes a name or an image; see [storedimages.Remove]. Only the leader can do that.
func (s *Store) Remove(ctx context.Context, ref string) (removed api.RemovedImage, err error) {
	defer s.inventoryNow.Send()
	_, err = s.cfg.State.Update(ctx, func(snap *cluster.Snapshot) (txn *cluster.Txn, err error) {
		txn, removed, err = storedimages.Remove(snap, ref, time.Now())
		return txn, err
	})
	return removed, err
}
