package engineapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/view"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/transfer/volumearchive"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// These endpoints list, remove, export and import the volumes of all nodes. An entry is one volume on one node, such as
// the current data, a standby copy, or an outdated copy. The cluster knows of volumes from the reports of their nodes.

const (
	// stoppingLimit is how long the removal of a volume waits for replicas that stop, as they do after 'stack rm'.
	stoppingLimit = cluster.WorkerGrace + 20*time.Second
	removalPoll   = 100 * time.Millisecond
	// compareLimit is how long a node may compare a volume with the project's files.
	compareLimit = 10 * time.Second
)

// listVolumes responds with the volumes of all nodes.
func listVolumes(c Manager, w http.ResponseWriter, r *http.Request) error {
	names, ask := r.URL.Query()["name"], r.URL.Query().Get("ask")
	if ask != "" && ask != api.AskDisks && ask != api.AskSizes {
		return apierror.BadRequest("invalid ask %q: use %s or %s", ask, api.AskDisks, api.AskSizes)
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	list := volumelist.Of(snap, time.Now(), names...)
	if ask != "" {
		list.Complete(r.Context(), c.Dial, volumereport.Query{Names: names, Measure: ask == api.AskSizes})
	}
	if restricted(r) { // the options of a share have its password
		for i, v := range list.Volumes {
			list.Volumes[i].Labels, list.Volumes[i].Options = view.HideValues(v.Labels), view.HideValues(v.Options)
		}
	}
	return reply(w, http.StatusOK, list)
}

// asksIfEmpty returns a function that asks a node whether a volume has only what a new one would have. Without a
// response, it has more.
func asksIfEmpty(ctx context.Context, c Manager) func(volumeplace.Place) bool {
	return func(p volumeplace.Place) bool {
		ctx, cancel := context.WithTimeout(ctx, compareLimit)
		defer cancel()
		q := volumereport.Query{Names: []string{p.Volume}, Measure: true, Compare: true}
		hasData := func(v volumereport.Volume) bool { return !v.OnlySeed && (!v.Exact || v.Size > 0) }
		a, err := volumereport.Ask(ctx, c.Dial, p.Node, q)
		return err == nil && !slices.ContainsFunc(a.Volumes, hasData)
	}
}

// removeVolume removes a volume, or copies of it. Deleting many files takes long, so there is no time limit.
func removeVolume(c Manager, w http.ResponseWriter, r *http.Request, req volumelist.RemoveRequest) error {
	ctx := r.Context()
	plan, err := planVolumeRemoval(ctx, c, r.PathValue("name"), req)
	if err != nil {
		return err
	}
	for i, e := range plan.Removed {
		if req.DryRun {
			break
		}
		if err := removeVolumeEntry(ctx, c, e); err != nil && i == 0 {
			return err
		} else if err != nil {
			return reply(w, http.StatusOK, volumelist.RemoveResponse{Removed: plan.Removed[:i], Error: err.Error()})
		}
	}
	return reply(w, http.StatusOK, plan)
}

func planVolumeRemoval(
	ctx context.Context, c Manager, name string, req volumelist.RemoveRequest,
) (volumelist.RemoveResponse, error) {
	choose := func(ask bool) (volumelist.RemoveResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, managerTimeout)
		defer cancel()
		snap, err := c.Read(ctx)
		if err != nil {
			return volumelist.RemoveResponse{}, err
		}
		list := volumelist.Of(snap, time.Now(), name)
		if ask {
			list.Complete(ctx, c.Dial, volumereport.Query{Names: []string{name}, Measure: true})
		}
		return volumelist.Choose(snap, list, name, req)
	}
	waiting, cancel := context.WithTimeout(ctx, stoppingLimit)
	defer cancel()
	_, err := choose(false)
	for errors.Is(err, volumelist.ErrStopping) && retry.Sleep(waiting, removalPoll) {
		_, err = choose(false)
	}
	plan, err := choose(true)
	if errors.Is(err, volumelist.ErrStopping) {
		err = apierror.Conflict("%v", err)
	}
	return plan, err
}

// removeVolumeEntry deletes the data of an entry if its node can be reached, and then what the cluster knows of it.
func removeVolumeEntry(ctx context.Context, c Manager, e volumelist.Entry) (err error) {
	directoryStays := false
	switch nodes := (volumecopy.Client{Dial: c.Dial}); {
	case e.Unreachable():
	case e.State == volumelist.Standby:
		err = nodes.RemoveCopy(ctx, e.NodeID, e.Name)
	case e.State == volumelist.Outdated:
		var gone bool
		gone, err = nodes.RemoveOutdated(ctx, e.NodeID, e.Name)
		directoryStays = e.HostDirectory() != "" && !gone
	default:
		err = nodes.Remove(ctx, e.NodeID, e.Name)
	}
	if volumecopy.CodeOf(err) != "" {
		return apierror.Conflict("cannot remove %s: %v", e, err)
	} else if err != nil {
		return apierror.Unavailable(
			"cannot remove %s: %v; 'miniswarm volume ls' shows whether it is still there", e, err)
	}
	// The data is gone, so the rest must happen even if the client has left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), managerTimeout)
	defer cancel()
	if !e.Unreachable() && e.State != volumelist.Standby {
		err = awaitReportWithout(ctx, c, e)
	}
	if err == nil {
		_, err = c.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			changes, err := volumelist.Forget(snap, e)
			return &cluster.Txn{Time: time.Now(), Changes: changes}, err
		})
	}
	if err != nil && !e.Unreachable() {
		return apierror.Unavailable(
			"%s was deleted, but the cluster may still list it: %v; if it does, run the command again", e, err)
	}
	if err == nil && directoryStays {
		return apierror.Conflict("volume %s was removed from %s, but its directory %s was not deleted, because it may "+
			"have other data or users; check it there, and delete it yourself unless it is shared, as over NFS",
			e.Name, e.Node, e.HostDirectory())
	}
	return err
}

// awaitReportWithout waits until a node's stored report lacks a volume that the node has deleted.
func awaitReportWithout(ctx context.Context, c Manager, e volumelist.Entry) error {
	for {
		snap, err := c.Read(ctx)
		if err != nil {
			return err
		}
		n := snap.Node(e.NodeID)
		if n == nil {
			return nil
		}
		if _, has := n.Volume(e.Name); !has {
			return nil
		}
		if !retry.Sleep(ctx, removalPoll/4) {
			return fmt.Errorf("node %s has not reported that", e.Node)
		}
	}
}

func exportVolume(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Export(c, w, r)
}

func importVolume(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Import(c, w, r)
}

func volumeContents(c Manager, w http.ResponseWriter, r *http.Request) error {
	return volumearchive.Inspect(c, w, r)
}
