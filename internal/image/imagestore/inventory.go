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

// inventoryInterval is how often the leader requests each manager's list of blobs. It is also the requests' timeout.
const inventoryInterval = 5 * time.Second

// RunLeader is the leader's loop of the image store, and runs until ctx ends. It collects an inventory of blobs from
// every manager, records which managers have a complete copy of each image, and removes the records of expired images.
func (s *Store) RunLeader(ctx context.Context) {
	var clock wallclock.Watch
	for {
		var again <-chan time.Time
		if s.leases.anyPush() { // the record of an interrupted commit may still arrive
			again = time.After(inventoryInterval)
		}
		if before := s.cfg.State.Snapshot(); before.Modified(cluster.KindImage) > 0 {
			inventories := s.collectInventories(ctx)
			_, err := s.cfg.State.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
				now := time.Now()
				return updateRecords(before, snap, inventories, now, clock.Observe(now)), nil
			})
			if err != nil {
				s.cfg.Logger.Debug("images not reviewed", "err", err)
			}
			if before.Len(cluster.KindImage) > 0 {
				again = time.After(inventoryInterval)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.inventoryNow:
		case <-again:
		}
	}
}

// inventory maps the digest of each blob on a manager's disk to its size. It is nil if the manager did not respond.
type inventory map[string]int64

// reportInventory lists this manager's blobs for the leader. It also wakes reconcileLoop, which fetches missing blobs
// and deletes unreferenced ones.
func (s *Store) reportInventory() (inventory, error) {
	defer s.reconcileNow.Send()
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

// collectInventories returns the inventories of all managers, by node id.
func (s *Store) collectInventories(ctx context.Context) map[string]inventory {
	ctx, cancel := context.WithTimeout(ctx, inventoryInterval)
	defer cancel()
	others := s.peers.others()
	responses := make([]inventory, len(others))
	var requests sync.WaitGroup
	for i, m := range others {
		requests.Go(func() {
			if s.peers.port(m).Post(ctx, pathInventory, nil, &responses[i], idleTimeout) != nil {
				responses[i] = nil
			}
		})
	}
	requests.Wait()
	own, _ := s.reportInventory() // Run reports the error
	inventories := map[string]inventory{s.cfg.NodeID: own}
	for i, m := range others {
		inventories[m.NodeID] = responses[i]
	}
	return inventories
}

// updateRecords returns the transaction that removes expired images and updates the holders of the others. before is
// the state from just before the inventories were collected. An image that was pushed since then keeps its holders,
// because the inventories may predate its blobs.
func updateRecords(
	before, snap *cluster.Snapshot, inventories map[string]inventory, now time.Time, steady wallclock.Steady,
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
		if next.Holders = holders(img, inventories); !slices.Equal(next.Holders, img.Holders) {
			txn.Changes = append(txn.Changes, cluster.UpdateOf(&next))
		}
	}
	return txn
}

// holders returns the sorted ids of the managers that have every blob of an image. A holder that did not respond
// remains a holder.
func holders(img *cluster.Image, inventories map[string]inventory) (ids []string) {
	for id, sizes := range inventories {
		lacks := func(b cluster.Blob) bool { size, ok := sizes[b.Digest]; return !ok || size != b.Size }
		if sizes == nil && slices.Contains(img.Holders, id) || !slices.ContainsFunc(img.Blobs, lacks) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
