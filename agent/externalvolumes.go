package agent

import (
	"context"

	cerrdefs "github.com/containerd/errdefs"
)

// hasVolume asks the engine for a volume of any driver. known is unset if the engine has not responded.
func (a *Agent) hasVolume(ctx context.Context, name string) (has, known bool) {
	volumes := a.worker.runtime.Volumes
	if volumes == nil {
		return false, false
	}
	_, err := volumes.InspectVolume(ctx, name)
	return err == nil, err == nil || cerrdefs.IsNotFound(err)
}

// watchExternalVolumes keeps the leader informed of the external volumes that this node lacks, until ctx ends.
func (a *Agent) watchExternalVolumes(ctx context.Context) error {
	return a.external.run(ctx, func(name string) bool {
		has, known := a.hasVolume(ctx, name)
		return has || !known
	}, a.Redescribe)
}

// checkPlannedVolumes says which of the external volumes of a deployment exist, as far as that is known. The query has
// true for those that the node must report from now on.
func (a *Agent) checkPlannedVolumes(ctx context.Context, query map[string]bool) map[string]bool {
	exists, planned := make(map[string]bool), []string{}
	for name, isReported := range query {
		if has, known := a.hasVolume(ctx, name); known {
			exists[name] = has
		}
		if isReported {
			planned = append(planned, name)
		}
	}
	a.external.watch(&a.external.planned, planned)
	return exists
}
