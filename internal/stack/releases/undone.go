package releases

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Undone returns a warning if deploying spec would overwrite changes that other commands, such as 'service update',
// have made to the service since the previous deployment. id is that of the deployment's release, or "" if the request
// is not part of a deployment.
func Undone(snap *cluster.Snapshot, id string, svc *cluster.Service, spec swarm.ServiceSpec) []string {
	own, ok := snap.Object(cluster.KindRelease, id).(*cluster.Release)
	if !ok || sameSpec(svc.Spec, spec) {
		return nil
	}
	var last *cluster.Release
	s := Of(snap, own.Stack, time.Time{})
	for _, r := range s.history {
		if r != own && !r.Found {
			last = r
		}
	}
	if last == nil || last.State != cluster.ReleaseSucceeded && s.wentBack(svc, last) {
		return nil
	}
	deployed := specNamed(last.Services, spec.Name)
	if deployed == nil || sameSpec(*deployed, svc.Spec) {
		return nil
	}
	each := func(noun string, names []string) (parts []string) {
		for _, name := range names {
			parts = append(parts, noun+" "+name)
		}
		return parts
	}
	// Both lists word the service as it is now. What the files have adopted is only in the first.
	parts, replaced := changedParts(*deployed, svc.Spec, each), changedParts(spec, svc.Spec, each)
	if parts = slices.DeleteFunc(parts, func(p string) bool { return !slices.Contains(replaced, p) }); len(parts) == 0 {
		return nil
	}
	return []string{"service " + spec.Name + " loses changes made by other commands: " + strings.Join(parts, ", ") +
		"; to keep such a change, put it into the Compose file"}
}
