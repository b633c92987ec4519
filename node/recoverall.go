package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
)

// recoverAll performs a disaster recovery from a full backup. It makes this machine the only node of the backup's
// cluster, with all its volumes. It checks what it can, stages images and volumes while it reads the backup to its end,
// activates the volumes, and writes the cluster last. So nothing runs before all is in place, and an interrupted run
// leaves a machine that is in no cluster.
//
// It holds n.changing, the lock against init, join and leave, throughout: an agent that started meanwhile would delete
// what is staged.
func (n *Node) recoverAll(ctx context.Context, req backup.RecoverRequest, from *recovery.Source) (
	*backup.Report, error,
) {
	if !from.IsFullBackup() {
		return nil, apierror.BadRequest(recovery.NotBegun + "this backup has only the cluster's state, and no volumes " +
			"or images. Leave out --all to restore that state, or use a backup that 'miniswarm backup --all' wrote")
	}
	n.changing.Lock()
	defer n.changing.Unlock()
	if report := recovery.EarlierReport(n.cfg.StateDir, from.Backup, req.Trial); report != nil {
		if m := n.current(); m == nil || m.awaitCluster(ctx) != nil {
			return nil, apierror.Unavailable("this machine has already restored this backup, but its cluster does not " +
				"run; 'miniswarm doctor' says why")
		}
		return report, nil
	}
	if n.mayHaveMembership() {
		return nil, apierror.Conflict(recovery.NotBegun + "--all needs a machine that is in no cluster, so that it " +
			"replaces no live data. For one volume, use 'miniswarm volume import VOLUME NODE --from-backup FILE'. " +
			"To give up this machine's cluster, or to end a trial, first run 'miniswarm leave --force'")
	}
	engine, err := engineclient.Open(n.cfg.Engine)
	if err != nil {
		return nil, fmt.Errorf(recovery.NotBegun+"%w", err)
	}
	defer engine.Close()
	info, err := engine.Info(ctx)
	if err != nil {
		return nil, apierror.Unavailable(recovery.NotBegun+"the volumes need the Docker Engine: %v; start it", err)
	}
	networks, err := docker.NodeNetworks(ctx, engine)
	if err != nil {
		return nil, fmt.Errorf(recovery.NotBegun+"%w", err)
	}
	origin := fmt.Sprint(from.Backup.ClusterID, " ", from.Backup.Taken.UnixNano())
	volumes, err := volumehost.NewRestore(ctx, engineclient.CopyEngine{Adapter: engine}, origin, req.ReplaceVolumes,
		n.cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf(recovery.NotBegun+"%w", err)
	}
	machine := n.recoveryMachine(&recovery.Survivors{Dial: n.dialSurvivor, Idle: true})
	machine.Description, machine.Networks = placementDescription(info), networks
	plan, err := machine.RestoreAll(ctx, req, from, volumes)
	if err := volumes.Close(context.WithoutCancel(ctx)); err != nil {
		n.cfg.Logger.Warn("cannot delete staged volumes", "err", err, "todo", "nothing: the node tries again later")
	}
	if err != nil {
		return nil, err
	}
	if req.DryRun {
		return &plan.Report, nil
	}
	report, err := n.startRecovered(ctx, machine, plan)
	if err == nil {
		n.current().awaitReady(ctx)
	}
	return report, err
}

// placementDescription returns what constraints can ask of the node that this machine is going to be.
func placementDescription(info system.Info) (d swarm.NodeDescription) {
	d.Hostname, d.Platform = info.Name, swarm.Platform{Architecture: info.Architecture, OS: info.OSType}
	d.Engine.Labels = map[string]string{}
	for _, label := range info.Labels {
		key, value, _ := strings.Cut(label, "=")
		d.Engine.Labels[key] = value
	}
	return d
}
