// Package objects finds the cluster's objects by their names and ids, and converts them to the form in which clients of
// Docker's API get them.
package objects

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Find returns the object that ref names: its id, its name or the unique beginning of its id. Errors have Docker's
// texts.
func Find[T cluster.Object](snap *cluster.Snapshot, k cluster.Kind, ref string) (T, error) {
	var none T
	switch found := snap.Matches(k, ref); len(found) {
	case 0:
		return none, apierror.NotFound.Mark(apierror.New(http.StatusNotFound, "%s %s not found", k, ref))
	case 1:
		return found[0].(T), nil
	default:
		return none, apierror.Ambiguous.Mark(
			apierror.BadRequest("%s %s is ambiguous (%d matches found)%s", k, ref, len(found), nodeCandidates(found)))
	}
}

// maxCandidates is how many nodes the error about an ambiguous name lists.
const maxCandidates = 5

// nodeCandidates tells nodes apart whose names are the same. It returns "" for other objects.
func nodeCandidates(found []cluster.Object) string {
	var items []string
	for _, o := range found[:min(len(found), maxCandidates)] {
		n, ok := o.(*cluster.Node)
		if !ok {
			return ""
		}
		items = append(items, fmt.Sprintf("%s is %s", n.ID, n.Status.State))
	}
	return ": " + strings.Join(items, ", ")
}

// FindLiveNode is [Find] for what only a node that runs can do. A new machine often has the name of a lost one.
func FindLiveNode(snap *cluster.Snapshot, ref string) (*cluster.Node, error) {
	return findNodeIn(snap, ref, swarm.NodeStateReady)
}

// FindDeadNode is [Find] for the removal of a node. Among nodes of one name, it takes the one that does not run.
func FindDeadNode(snap *cluster.Snapshot, ref string) (*cluster.Node, error) {
	return findNodeIn(snap, ref, swarm.NodeStateDown, swarm.NodeStateUnknown, swarm.NodeStateDisconnected)
}

// findNodeIn returns the only node of that name in one of the states, and otherwise what [Find] returns. The beginning
// of an id is no name: it may match by accident.
func findNodeIn(snap *cluster.Snapshot, ref string, states ...swarm.NodeState) (*cluster.Node, error) {
	found := slices.DeleteFunc(snap.Matches(cluster.KindNode, ref), func(o cluster.Object) bool {
		n := o.(*cluster.Node)
		return n.Description.Hostname != ref || !slices.Contains(states, n.Status.State)
	})
	if len(found) == 1 {
		return found[0].(*cluster.Node), nil
	}
	return Find[*cluster.Node](snap, cluster.KindNode, ref)
}

// FindTask returns the task that ref names: its id, its full name (service.slot.id) or the unique beginning of its id.
func FindTask(snap *cluster.Snapshot, ref string) (*cluster.Task, error) {
	if dot := strings.LastIndexByte(ref, '.'); dot >= 0 {
		if t := snap.Task(ref[dot+1:]); t != nil && t.FullName() == ref {
			return t, nil
		}
	}
	return Find[*cluster.Task](snap, cluster.KindTask, ref)
}
