package imagestore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// surveyInterval is how often the leader asks the managers for their blobs, and how long it waits for them.
const surveyInterval = 5 * time.Second

// Lead records who holds which image, and removes the records that have expired, until ctx ends. The leader runs it.
func (s *Store) Lead(ctx context.Context) {
	var clock wallclock.Watch
	for {
		var again <-chan time.Time
		if s.leases.anyPush() { // the record of an interrupted commit may still arrive
			again = time.After(surveyInterval)
		}
		if before := s.cfg.State.Snapshot(); before.Modified(cluster.KindImage) > 0 {
			held := s.askAll(ctx)
			_, err := s.cfg.State.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
				now := time.Now()
				return review(before, snap, held, now, clock.Observe(now)), nil
			})
			if err != nil {
				s.cfg.Logger.Debug("images not reviewed", "err", err)
			}
			if before.Len(cluster.KindImage) > 0 {
				again = time.After(surveyInterval)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.survey:
		case <-again:
		}
	}
}

// inventory has the sizes of a manager's blobs by digest. It is nil for a manager that has not answered.
type inventory map[string]int64

// surveyed answers the leader, and makes this manager tidy its disk.
func (s *Store) surveyed() (inventory, error) {
	defer s.tidy.Send()
	files, err := s.disk.list()
	if err != nil {
		return nil, err
	}
	sizes := inventory{}
	for digest, info := range files {
		sizes[digest] = info.Size()
	}
	return sizes, nil
}

// askAll returns the inventories of all managers, by node id.
func (s *Store) askAll(ctx context.Context) map[string]inventory {
	ctx, cancel := context.WithTimeout(ctx, surveyInterval)
	defer cancel()
	others := s.peers.others()
	answers := make([]inventory, len(others))
	var asking sync.WaitGroup
	for i, m := range others {
		asking.Go(func() {
			if s.peers.port(m).Post(ctx, pathSurvey, nil, &answers[i], silenceLimit) != nil {
				answers[i] = nil
			}
		})
	}
	asking.Wait()
	own, _ := s.surveyed() // Run reports the error
	held := map[string]inventory{s.cfg.NodeID: own}
	for i, m := range others {
		held[m.NodeID] = answers[i]
	}
	return held
}

// review returns the changes of the records. The inventories were taken after before, so they say nothing about an
// image that was pushed since.
func review(
	before, snap *cluster.Snapshot, held map[string]inventory, now time.Time, steady wallclock.Steady,
) *cluster.Txn {
	txn := &cluster.Txn{Time: now}
	expired := slices.DeleteFunc(storedimages.Expired(snap, now), func(img *cluster.Image) bool {
		return !steady.AllowsExpiry(storedimages.Grace(img))
	})
	if len(expired) > 0 {
		txn.Guards = storedimages.RemovalPreconditions(snap)
	}
	for img := range snap.Images() {
		if slices.Contains(expired, img) {
			txn.Changes = append(txn.Changes, cluster.RemoveSeen(img))
			continue
		}
		if old := before.Image(img.ID); old == nil || old.Push != img.Push {
			continue
		}
		next := *img
		if next.Holders = holders(img, held); !slices.Equal(next.Holders, img.Holders) {
			txn.Changes = append(txn.Changes, cluster.UpdateOf(&next))
		}
	}
	return txn
}

// holders returns the ordered ids of the managers that have an image. One that has not answered stays what it was.
func holders(img *cluster.Image, held map[string]inventory) (ids []string) {
	for id, sizes := range held {
		lacks := func(b cluster.Blob) bool { size, ok := sizes[b.Digest]; return !ok || size != b.Size }
		if sizes == nil && slices.Contains(img.Holders, id) || !slices.ContainsFunc(img.Blobs, lacks) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
