package docker

import (
	"context"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// A hook is one part of preparing or starting a container. Hooks run in the order of their list, which protects data:
// each check comes before the changes that it guards.
type hook func(context.Context) error

// launch has what the hooks of one call of Prepare or Start pass on to later ones.
type launch struct {
	*Controller
	node     Node
	networks map[string]string         // the engine's names, by network id
	want     *engineclient.Container   // the container to create
	have     container.InspectResponse // the container to start
}

// prepareHooks run while the task before this one may still run and write.
func (l *launch) prepareHooks() []hook {
	return []hook{
		l.mayPrepare, // callback: are the disks mounted?
		l.readNode,
		l.checkVolumesAreFree,
		l.checkNodeNetworks,
		l.makeNetworks,
		l.pullImage,
		l.translate, // sets want
		l.makeFiles, // secrets and configs
		l.checkOwnVolumes,
		l.checkExternalVolumes,
		l.beforeCreate, // callback: mounts the replica's volumes
		l.provideProjectMounts,
		l.forwardServiceNames,
		l.createContainer,
		l.provideLateSubpaths,
		l.prepareHosts,
		l.checkDomainPorts,
		l.Readiness.awaitLeader,
	}
}

// startHooks run only for a container that the engine has never started.
func (l *launch) startHooks() []hook {
	return []hook{
		l.endEarlierAttempt,
		l.makeFiles, // they exist, unless the machine was restarted since Prepare
		l.writeHosts,
		l.mayStart,    // callback: is there no other writer? The next hooks change the replica's data.
		l.beforeStart, // callback: fills the replica's volumes
		l.grantRootAccess,
		l.bringEdits,
		l.startContainer, // calls mayStart again
	}
}

// runHooks stops at the first error, and undoes nothing. Every hook may be repeated, so the next attempt begins with
// the first one again. What an ended task leaves behind goes with Discard and Remove.
func runHooks(ctx context.Context, hooks []hook) error {
	for _, h := range hooks {
		if err := h(ctx); err != nil {
			return err
		}
	}
	return nil
}
