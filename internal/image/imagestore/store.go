// Package imagestore is the cluster's image store. It replicates blobs on the managers' disks, one file per blob, named
// after its digest. The Raft log holds only the records, [cluster.Image], which package storedimages manages.
//
// A push uploads blobs to one manager, from which the others fetch each complete one. At its commit the leader asks
// every manager to hold all blobs, and writes the record when a majority does. Until a manager sees the record, a lease
// keeps it from removing the blobs.
//
// Blobs travel between managers in one way only: the manager that lacks one fetches it. While there are images, the
// leader requests each manager's inventory every few seconds, and records the holders of each image (inventory.go). The
// request also makes that manager fetch missing blobs and delete unreferenced ones (reconcile.go). A cluster without
// images has no directory and no timer.
package imagestore

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// State is the part of the replicated store that this package uses.
type State interface {
	Snapshot() *cluster.Snapshot
	Read(ctx context.Context) (*cluster.Snapshot, error)
	Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
	Members() []protocol.Member
}

// Config configures a Store.
type Config struct {
	// Dir is created with the first blob.
	Dir    string
	NodeID string
	State  State
	// Transport returns the way to the cluster port of another manager.
	Transport func(nodeID string) http.RoundTripper
	Logger    *slog.Logger
}

// Store is one manager's part of the image store. Its methods may be called concurrently.
type Store struct {
	cfg      Config
	disk     *disk
	leases   *leases
	peers    peers
	fetcher  *fetcher
	suspects sync.Map // digests of blobs that a reader has found wrong

	reconcileNow pacing.Signal    // wakes Run
	inventoryNow pacing.Signal    // wakes RunLeader
	early        chan holdRequest // for Run: uploads that the other managers should fetch before the commit
}

// earlyBuffer bounds the uploads that wait to be announced. The commit makes up for one that is left out.
const earlyBuffer = 64

// Open returns the store in a directory, and removes the files that a crash has left half written.
func Open(cfg Config) *Store {
	s := &Store{
		cfg: cfg, disk: &disk{dir: cfg.Dir, free: freeSpace}, peers: peers{cfg},
		reconcileNow: pacing.NewSignal(), inventoryNow: pacing.NewSignal(), early: make(chan holdRequest, earlyBuffer),
	}
	s.fetcher = &fetcher{disk: s.disk, peers: s.peers, running: map[string]chan struct{}{}}
	s.disk.removePartial()
	found, _ := s.disk.list() // Run reports the error
	s.leases = newLeases(found)
	return s
}

// Lacking returns how many images are not complete in a store's directory once the arriving digests are there.
func Lacking(dir string, snap *cluster.Snapshot, arriving map[string]bool) (n int) {
	d := disk{dir: dir}
	for img := range snap.Images() {
		if slices.ContainsFunc(img.Blobs, func(b cluster.Blob) bool { return !arriving[b.Digest] && !d.has(b) }) {
			n++
		}
	}
	return n
}

// Unrecorded returns how many files in a store's directory belong to no image. The store removes them an hour after it
// is opened.
func Unrecorded(dir string, snap *cluster.Snapshot) (n int) {
	files, _ := (&disk{dir: dir}).list() // what cannot be listed is not removed
	wanted := storedimages.Blobs(snap)
	for digest := range files {
		if _, ok := wanted[digest]; !ok {
			n++
		}
	}
	return n
}

// Delete removes the files of a store that is not open, and its directory if nothing else is in it. The directory may
// be a link or a mount point that gives the images a disk of their own; that stays.
func Delete(dir string) error {
	d := disk{dir: dir}
	d.removePartial()
	files, err := d.list()
	for digest := range files {
		err = cmp.Or(err, ignoreMissing(os.Remove(d.path(digest))))
	}
	_ = unix.Rmdir(dir) // fails for what should stay
	return err
}
