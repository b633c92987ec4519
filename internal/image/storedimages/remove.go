package storedimages

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file implements "image rm" for the cluster's image store, and protects an image's last copy from a demotion. An
// image is needed while it runs or can be rolled back to. Its holders are the managers that have all its blobs.

// minIDLength is how much of an id names an image.
const minIDLength = 4

// Remove returns the transaction that removes a name, or the image whose id begins with ref. An image goes with its
// last name. If it is needed, only the name goes, and the image expires later.
func Remove(snap *cluster.Snapshot, ref string, now time.Time) (*cluster.Txn, api.RemovedImage, error) {
	img, name := Find(snap, ref)
	if img == nil {
		var err error
		if img, err = findByID(snap, ref); err != nil {
			return nil, api.RemovedImage{}, err
		}
	}
	names, needed := currentNames(img), neededIDs(snap)[img.ID]
	why, step := whyNeeded(snap, img)
	if (len(names) > 1 || needed) && slices.Contains(names, name) {
		next := withFormer(img, func(n cluster.ImageName) bool { return n.Name == name })
		txn := &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.UpdateOf(next)}}
		removed := api.RemovedImage{Untagged: []string{name}}
		if needed {
			removed.Notes = []string{fmt.Sprintf("The name is free, but image %s stays while it is needed: %s.",
				shortID(img.ID), why)}
		}
		return txn, removed, nil
	}
	if needed {
		return nil, api.RemovedImage{}, apierror.Conflict("cannot remove image %s: %s; %s", ref, why, step)
	}
	txn := &cluster.Txn{Time: now, Guards: RemovalPreconditions(snap), Changes: []cluster.Change{cluster.RemoveSeen(img)}}
	return txn, api.RemovedImage{Untagged: names, Deleted: []string{img.ID}}, nil
}

// whyNeeded says what keeps an image that is needed, and how that ends.
func whyNeeded(snap *cluster.Snapshot, img *cluster.Image) (why, step string) {
	step = "remove the service or the stack first"
	if users := servicesByImage(snap)[img.ID]; len(users) > 0 {
		return "it is used by " + strings.Join(users, ", "), step
	}
	for t := range snap.Tasks() {
		switch {
		case cluster.Terminal(t.Status.State) || !slices.Contains(cluster.StoredImages(&t.Spec), img.ID):
		case t.OneOff != nil:
			return "it is used by one-off task " + t.FullName(),
				"wait for it to finish, or run 'miniswarm task stop " + t.ID + "'"
		case snap.Service(t.ServiceID) == nil:
			return "the tasks of a removed service are still stopping", "try again when they have stopped"
		}
	}
	return "a running task, a service's previous version or a stack's history needs it", step
}

func findByID(snap *cluster.Snapshot, ref string) (found *cluster.Image, err error) {
	hex := strings.TrimPrefix(ref, "sha256:")
	for img := range snap.Images() {
		if len(hex) < minIDLength || !strings.HasPrefix(img.ID, "sha256:"+hex) {
			continue
		}
		if found != nil {
			return nil, apierror.BadRequest("several image IDs begin with %s; use a longer prefix", hex)
		}
		found = img
	}
	if found == nil {
		return nil, apierror.New(http.StatusNotFound, "no such image: %s; 'miniswarm image ls' lists them", ref)
	}
	return found, nil
}

// CheckDemotion refuses to demote a manager that has the only reachable copy of an image: a worker deletes its
// copies. A manager that is gone may always be demoted, so that a quorum can be repaired.
func CheckDemotion(snap *cluster.Snapshot, n *cluster.Node, reachable func(nodeID string) bool) error {
	if !reachable(n.ID) {
		return nil
	}
	stays := func(id string) bool { return id != n.ID && isManager(snap.Node(id)) && reachable(id) }
	for img := range snap.Images() {
		if slices.Contains(img.Holders, n.ID) && !slices.ContainsFunc(img.Holders, stays) {
			return apierror.Conflict("cannot demote %s yet: no other reachable manager has image %s. "+
				"They fetch it if they are running and have enough space; "+
				"try again when 'miniswarm image ls' shows another copy",
				n.Name(), Title(img))
		}
	}
	return nil
}
