// Package objects finds the cluster's objects by their names and ids, and converts them to the form in which clients of
// Docker's API get them.
package objects

import (
	"net/http"
	"strings"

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
			apierror.BadRequest("%s %s is ambiguous (%d matches found)", k, ref, len(found)))
	}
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
